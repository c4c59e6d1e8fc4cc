import assert from "node:assert/strict";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";

const text = weir.value("total", weir.string);
const euros = weir.migrate(weir.value("total", weir.int), text, Number);
const cents = weir.migrate(weir.value("cents", weir.int), euros, (n) => n * 100);
weir.handleRead("test/bill#get", { states: [cents] }, weir.replying((ctx) => cents.get(ctx)));
weir.handleRead("test/bill#bad", { states: [cents] }, (ctx) => cents.set(ctx, 0));

test("a chain of migrations converts a value, or keeps it if one fails or a later form exists", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const h = new Harness();
  const stored = (key: string) => h.read("test/bill", key, (ctx) => [text.get(ctx), euros.get(ctx), cents.get(ctx)]);
  for (const key of ["3", "4", "many"]) h.write("test/bill", key, (ctx) => text.set(ctx, key));
  assert.equal((await h.invoke("test/bill#get", "3", ""))?.text(), "300");
  await assert.rejects(h.invoke("test/bill#bad", "3", ""), /read-only/);
  assert.deepEqual(stored("3"), ["3", undefined, undefined]);
  h.write("test/bill", "4", (ctx) => cents.set(ctx, 7));
  for (const key of ["3", "4"]) await h.migrate("test/bill", key);
  await assert.rejects(h.migrate("test/bill", "many"), /migration of state "total:string"/);
  assert.deepEqual(["3", "4", "many"].map((key) => stored(key).join()), [",,300", "4,,7", "many,,"]);
  assert.equal(warn.mock.callCount(), 1);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /"total:string" is not migrated, because "cents" has/);
  h.write("test/bill", "4", (ctx) => cents.clear(ctx));
  assert.equal(stored("4").join(), ",,");
});

test("invalid migrations are refused", () => {
  assert.throws(() => weir.migrate(weir.value("a", weir.json()), weir.value("a", weir.json()), String), /another name/);
  assert.throws(() => weir.migrate(text, cents, String), /chain/);
  assert.throws(() => weir.migrate(weir.value("b", weir.string), euros, String), /chain/);
  assert.throws(() => weir.migrate(weir.list("c", weir.int) as never, cents, String), /lists cannot/);
});

test("a broadcast change reaches all functions after its invocation succeeds", async () => {
  for (const type of ["test/a", "test/b"]) {
    const rules = weir.broadcast("rules", weir.string, weir.int);
    weir.handle(type, { input: weir.int, states: [rules] }, (ctx, n) => {
      if (n === 0) rules.clear(ctx);
      else rules.set(ctx, ctx.key, n);
      if (n < 0) throw new Error("negative");
      ctx.reply([...rules.entries(ctx)].join());
    });
  }
  const h = new Harness();
  assert.equal((await h.invoke("test/a", "x", 1))?.text(), "");
  await assert.rejects(h.invoke("test/a", "y", -1), /negative/);
  assert.equal((await h.invoke("test/b", "z", 0))?.text(), "x,1");
  assert.equal((await h.invoke("test/a", "x", 0))?.text(), "");
});

test("a dropped return value and a call without a handler are explained", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const service = weir.service("pay");
  weir.handle("test/returns", { input: weir.int, states: [] }, (_ctx, n) => Promise.resolve(n) as never);
  weir.handle("test/calls", { input: weir.int, states: [] }, (ctx) => service.call(ctx, {} as never));
  for (const n of [1, 2]) assert.equal(await new Harness().invoke("test/returns", "k", n), undefined);
  assert.match(warn.mock.calls.map((call) => call.arguments).join("\n"), /^test\/returns returned a value.*$/);
  await assert.rejects(new Harness().invoke("test/calls", "k", 1), /service "pay" needs a handler/);
});
