import assert from "node:assert/strict";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import { z } from "zod";
import { kept } from "./exact/main.ts";

test("a module has one known edition", () => {
  weir.edition(2);
  assert.throws(() => weir.edition(1), /already declares edition 2/);
  assert.throws(() => weir.edition(4 as 2), /editions 1 to 3/);
});

test("state and messages keep their values", async () => {
  const h = new Harness();
  assert.equal((await h.invoke("test/state", "k", ""))?.text(), '{"at":"1970-01-01T00:00:00.000Z","n":1180591620717411303424,"point":{"x":1}}');
  await h.invoke("test/send", "k", "");
  assert.deepEqual(h.records("out").map(({ value }) => value?.text()), kept.map(() => "same"));
  const text = '{"id":1790000000000000001,"rate":1.123456789012345678,"tag":{"$weir":"undefined"}}';
  assert.equal((await h.invoke("test/echo", "k", text))?.text(), `[${text}]`);
  await assert.rejects(h.invoke("test/echo", "k", Uint8Array.of(34, 255, 34)), /invalid UTF-8/);
});

test("a schema gets long numbers, or the error has the fix", async () => {
  const input = weir.json(z.union([z.object({ id: z.coerce.bigint(), n: z.number() }), z.null()]));
  weir.handle("test/schema", { input }, (ctx, value) => ctx.reply(value));
  const h = new Harness();
  const reply = await h.invoke("test/schema", "k", '{"id":1790000000000000001,"n":0.10000000000000001,"unused":1e999}');
  assert.deepEqual(reply?.json(), { id: 1790000000000000001n, n: 0.1 });
  await assert.rejects(h.invoke("test/schema", "k", '{"id":1,"n":1790000000000000001}'), /at \$\.n.*z\.coerce\.bigint/);
});

test("maps and lists keep values, with or without a schema", () => {
  const dates = weir.list("dates", weir.json(z.date()));
  const sets = weir.map("sets", weir.string, weir.json<Set<bigint>>());
  weir.handle("test/collections", { input: weir.bytes }, () => {});
  const read = new Harness().read("test/collections", "k", (ctx) => {
    dates.push(ctx, new Date(1));
    sets.set(ctx, "a", new Set([1n]));
    return [...dates.values(ctx), ...sets.entries(ctx)];
  });
  assert.deepEqual(read, [new Date(1), ["a", new Set([1n])]]);
});

test("windows keep accumulators and messages", async () => {
  const fired: unknown[] = [];
  const options = { input: weir.json<Date>(), windows: weir.count(1), fire: (_ctx: unknown, _window: unknown, result: unknown) => void fired.push(result) };
  weir.handleWindow("test/set", { ...options, initial: () => new Set<Date>(), add: (_ctx, all, date) => all.add(date) });
  weir.handleFullWindow("test/full", options);
  weir.handle("test/feed", { input: weir.string }, (ctx, target) => ctx.send(target, "k", new Date(3)));
  for (const target of ["test/set", "test/full"]) await new Harness().invoke("test/feed", "k", target);
  assert.deepEqual(fired, [new Set([new Date(3)]), [new Date(3)]]);
});

test("a workflow keeps inputs, replies and signals, and returns standard JSON", async () => {
  weir.workflow("test/flow", { input: weir.json<Date>() }, async (wf, input) => {
    if (input.getTime() === 1) return wf.continueAsNew(new Date(2));
    const reply = await wf.call("test/echo", "k", { input, signal: await wf.signal("go") });
    assert.deepEqual(reply.json(), [{ input: new Date(2), signal: [3n] }]);
    return reply;
  });
  weir.handle("test/start", { input: weir.bytes }, (ctx) => {
    ctx.send("test/flow", "r", new Date(1));
    ctx.sendAfter(1, "test/flow#signal.go", "r", [3n]);
  });
  const h = new Harness();
  await h.invoke("test/start", "k", "");
  await h.advance(1);
  assert.equal(h.workflow("test/flow", "r").result?.text(), '[{"input":"1970-01-01T00:00:00.002Z","signal":[3]}]');
});

test("a parent gets the exact result of its child", async () => {
  weir.workflow("test/child", { input: weir.int }, (wf, left) => (left > 0 ? wf.continueAsNew(left - 1) : new Date(4)));
  weir.workflow("test/parent", { input: weir.int }, async (wf, left) => (await wf.call("test/child", wf.key, left)).json<Date>().getTime());
  for (const left of [0, 1]) assert.equal((await new Harness().invoke("test/parent", "k", left))?.text(), "4");
});

test("a copy keeps a long decimal", async () => {
  assert.equal((await new Harness().invoke("test/copy", "k", '{"n":33.3333333333333333}'))?.text(), '[{"n":33.3333333333333333},"33.33"]');
});

test("a schema changes a long number only if it asks for the digits", async () => {
  const [id, rate] = ["1790000000000000001", "0.12345678901234567891"];
  const cases: [z.ZodType, string, string?][] = [
    [z.number().catch(0), id],
    [z.number().optional().catch(undefined), rate],
    [z.coerce.number(), id],
    [z.coerce.number().catch(0), rate],
    [z.array(z.number()).catch([]), `[1,${rate}]`],
    [z.object({ a: z.number(), b: z.number() }).nullable().catch(null), `{"a":${id},"b":${rate}}`],
    [z.object({ a: z.coerce.number(), b: z.bigint() }).transform(({ a }) => a), `{"a":${id},"b":${id}}`],
    [z.number().catch(0), "3.3333333333333333", "3.3333333333333335"],
    [z.number().catch(0), "1000000000000000000", "1000000000000000000"],
    [z.coerce.string().transform(Number), id, "1790000000000000000"],
    [z.coerce.string().transform(Number), rate, "0.12345678901234568"],
    [z.coerce.bigint().transform((n) => Number(n % 4n)), id, "1"],
    [z.object({ a: z.unknown() }).transform(({ a }) => [a]), `{"a":${rate}}`, `[${rate}]`],
  ];
  for (const [i, [n, text, want]] of cases.entries()) {
    const input = weir.json(z.object({ n, random: z.number().default(Math.random) }));
    weir.handle(`test/long${i}`, { input }, (ctx, value) => ctx.reply([value.n]));
    const reply = new Harness().invoke(`test/long${i}`, "k", `{"n":${text},"unused":${id}}`);
    if (want) assert.equal((await reply)?.text(), `[${want}]`);
    else await assert.rejects(reply, /changes .* at \$\.n.*transform\(Number\)/, `case ${i}`);
  }
});

test("a schema must rebuild an instance", async () => {
  class Price {
    constructor(readonly cents: number) {}
  }
  const fields = z.object({ cents: z.number() });
  for (const [i, price] of [fields.transform(({ cents }) => new Price(cents)), fields, z.any(), z.custom<Price>()].entries()) {
    const codec = weir.json<unknown>(z.array(price));
    const state = weir.value(`prices${i}`, codec);
    weir.handle(`test/take${i}`, { input: weir.nullable(codec) }, () => {});
    weir.handle(`test/give${i}`, { input: weir.string }, (ctx, to) => (to ? ctx.send(to, "k", [new Price(1)]) : state.set(ctx, [new Price(1)])));
    for (const to of ["", `test/take${i}`]) {
      const done = new Harness().invoke(`test/give${i}`, "k", to);
      await (i === 0 ? done : assert.rejects(done, /does not rebuild an object of class Price at \$\[0\]/));
    }
  }
});
