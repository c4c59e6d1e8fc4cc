// The guest of the engine's tests in cmd/weir/internal/tsbuild.
import * as weir from "@weir/sdk";
import { stringify } from "../../src/json.ts";
import "./checks.ts";
import "./values.ts";

const count = weir.value("count", weir.int);

function explode(): never {
  throw new RangeError("boom", { cause: { why: "test" } });
}

const actions: Record<string, (ctx: weir.Context) => unknown> = {
  ok: () => {},
  throw: () => explode(),
  await: (ctx) => Promise.resolve().then(() => ctx.reply("later")),
  caught: () => Promise.reject(new Error("ignored")).catch(() => {}),
  unawaited: () => void Promise.resolve().then(explode),
  hang: () => new Promise(() => {}),
  timeout: () => setTimeout(() => {}),
  random: (ctx) => ctx.reply(Math.random()),
  large: (ctx) => ctx.reply("x".repeat(2 ** 21) + "y"),
  allocate: () => new ArrayBuffer(1 << 30),
  log: () => console.warn("%s has %d", "ann", 3, { a: [1n, "b"], m: new Map([[1, null]]) }),
  cycle: () => {
    const garbage: unknown[] = ["x".repeat(10_000)];
    garbage.push(garbage);
  },
};

weir.handle("test/act", { input: weir.string, states: [count] }, async (ctx, action) => {
  count.set(ctx, (count.get(ctx) ?? 0) + 1);
  ctx.emit("out", ctx.key, action);
  await actions[action]!(ctx);
});

weir.handle("test/int", { input: weir.int, states: [] }, (ctx, n) => ctx.reply(n));
weir.handle("test/string", { input: weir.string, states: [] }, (ctx, text) => ctx.reply(text));
weir.handle("test/echo", { input: weir.json<object>(), states: [] }, (ctx, value) => ctx.reply(value));

// exact also distinguishes the numbers that JSON.stringify does not.
const exact = (value: unknown) => JSON.stringify(value, (_, v: unknown) => (typeof v === "number" ? `${v} ${1 / v}` : v));

weir.handle("test/fast-json", { input: weir.json(), states: [] }, (ctx, value) => ctx.reply([value, exact(value)]));

weir.handle("test/reference-json", { input: weir.string, states: [] }, (ctx, text) => {
  const value: unknown = JSON.parse(text);
  ctx.reply(stringify([value, exact(value)]));
});

import "./numbers.ts";
import "./stored.ts";
