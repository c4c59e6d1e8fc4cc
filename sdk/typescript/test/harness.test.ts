import assert from "node:assert/strict";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import "./guest/main.ts";
import "./zod/main.ts";

const total = weir.value("total", weir.int, { ttlMs: 100 });
const idle = weir.value("idle", weir.int, { idleTtlMs: 100 });
const names = weir.map("names", weir.string, weir.int, { idleTtlMs: 100 });
const recent = weir.list("recent", weir.string, { ttlMs: 100 });

let functions = 0;

/** Registers a handler under a new function type. */
function register(handler: weir.Handler<string | null> = () => {}): string {
  const type = `test/f${++functions}`;
  weir.handle(type, { input: weir.nullable(weir.string), states: [total, idle, names, recent] }, handler);
  return type;
}

const output = (h: Harness) => h.records("out").map((record) => record.value?.text());

test("the checks of the engine also pass in Node.js", async () => {
  assert.equal((await new Harness().invoke("test/checks", "key", ""))?.text(), "passed");
});

test("a failed invocation changes nothing", async () => {
  const h = new Harness();
  const f = register((ctx, text) => {
    recent.push(ctx, text!);
    ctx.emit("out", "", text);
    if (text === "bad") ctx.send("test/missing", "k", "");
  });
  await h.invoke(f, "k", "good");
  await assert.rejects(h.invoke(f, "k", "bad"), /test\/missing is not registered/);
  await assert.rejects(h.invoke("test/act", "k", "throw"), /boom/);
  assert.deepEqual([h.read(f, "k", (ctx) => [...recent.values(ctx)]), output(h)], [["good"], ["good"]]);
});

test("invalid input is rejected before the handler", async () => {
  const h = new Harness();
  await assert.rejects(h.invoke("test/visit", "k", { page: 1 }), weir.InvalidMessageError);
  await assert.rejects(h.produce("test/int", "k", null), /weir.nullable/);
});

test("state expires after its last write or use", async () => {
  const h = new Harness();
  const f = register((ctx) => {
    for (const [name] of names.entries(ctx, { prefix: "a" })) recent.push(ctx, name);
  });
  const read = () =>
    h.read(f, "k", (ctx) => [total.get(ctx), idle.get(ctx), [...names.entries(ctx)], recent.get(ctx, 0)]);
  h.write(f, "k", (ctx) => {
    total.set(ctx, 1);
    idle.set(ctx, 2);
    names.set(ctx, "ann", 3);
    names.set(ctx, "bob", 4);
    recent.push(ctx, "old");
  });
  await h.advance(60);
  await h.invoke(f, "k", "");
  await h.advance(60);
  assert.deepEqual(read(), [undefined, 2, [["ann", 3]], "ann"]);
  await h.advance(60);
  assert.deepEqual(read(), [undefined, undefined, [], undefined]);
});

test("timers fire in order unless their key replaces or cancels them", async () => {
  const h = new Harness({ now: 0 });
  const sink = register((ctx) => ctx.emit("out", "", `${ctx.sender?.key} at ${ctx.now}`));
  const f = register((ctx, delay) => (delay ? ctx.sendAfter(+delay, sink, "k", "", { token: "t" }) : ctx.cancel("t")));
  for (const key of ["a", "b", "c"]) await h.invoke(f, key, 10);
  await h.invoke(f, "a", 30);
  await h.invoke(f, "b", "");
  await h.advance(29);
  assert.deepEqual(output(h), ["c at 10"]);
  await h.advance(1);
  assert.deepEqual(output(h), ["c at 10", "a at 30"]);
});

test("records keep their metadata", async () => {
  const h = new Harness();
  const f = register((ctx, value) => {
    ctx.emit("out", ctx.origin, value, { topic: ctx.source?.topic, headers: ctx.headers, timestamp: ctx.eventTime });
  });
  await h.produce(f, "k", null, { topic: "in", eventTime: 5, headers: { h: "a" } });
  const { key, value, topic, headers, timestamp } = h.records("out")[0]!;
  assert.deepEqual([key, value, topic, headers, timestamp], ["ingress", null, "in", [["h", Uint8Array.of(97)]], 5]);
});

test("overlapping calls are refused", async () => {
  const h = new Harness();
  const f = register();
  await assert.rejects(Promise.all([h.invoke(f, "k", ""), h.invoke(f, "k", "")]), /await it first/);
});

test("maps are counted and cleared, and lists are read by range", async () => {
  const f = register((ctx) => {
    for (const name of "abcde") {
      names.set(ctx, name, 1);
      recent.push(ctx, name);
    }
    const size = names.size(ctx);
    names.clear(ctx);
    recent.drop(ctx, 1);
    ctx.emit("out", "", [size, names.size(ctx), ...recent.values(ctx, { from: 1, to: 3 })].join());
  });
  const h = new Harness();
  await h.invoke(f, "k", "");
  assert.deepEqual(output(h), ["5,0,c,d"]);
});
