import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import { z } from "zod";
import "./guest/values.ts";

let functions = 0;

async function run(handler: (ctx: weir.Context) => unknown, h = new Harness()): Promise<void> {
  const type = `test/f${++functions}`;
  weir.handle(type, { input: weir.string }, async (ctx) => void (await handler(ctx)));
  await h.invoke(type, "k", "");
}

test("the engine's checks of values pass in any time zone", async () => {
  process.env.TZ = "Asia/Tokyo";
  const reply = await new Harness().invoke("test/values", "k", "");
  assert.equal(new Date(0).getHours(), 9);
  delete process.env.TZ;
  assert.equal(reply?.text(), "passed=a+b");
  assert.match(reply.headers["content-type"]!, /^application\/x-www-form-urlencoded/);
});

test("a schema is checked on write", async () => {
  const write = <T>(codec: weir.Codec<T>, value: T) => {
    const state = weir.list(`s${functions}`, codec);
    return run((ctx) => state.push(ctx, value));
  };
  await assert.rejects(write(weir.json(z.int().min(0)), -1), /does not match its schema/);
  await assert.rejects(write(weir.richJson(z.set(z.int())), new Set([0.5])), /does not match its schema/);
  await assert.rejects(write(weir.json(z.date()), new Date(0)), /does not match its schema/);
  await assert.rejects(write(weir.json(z.set(z.int())), new Set([1])), /cannot represent a Set/);
  await assert.rejects(write(weir.json(z.number().transform((n) => n * 100)), 1), /changes the value on every read/);
  await write(weir.json(z.object({ a: z.coerce.date(), b: z.string().trim() })), { b: " x", a: new Date(0) });
  await write(weir.richJson(z.map(z.bigint(), z.date())), new Map([[1n, new Date(0)]]));
});

test("richJson reads its golden file", async () => {
  let received: unknown;
  weir.handle("test/golden", { input: weir.richJson() }, (_ctx, value) => void (received = value));
  await new Harness().invoke("test/golden", "k", readFileSync(new URL("../../testdata/rich-v1.json", import.meta.url), "utf8"));
  assert.deepEqual(received, [new Map([[1n, new Set([new Date(5)])]]), -Infinity, undefined, Uint8Array.of(7), { $weir: "Set" }, { ["__proto__"]: 1 }]);
});

test("richJson decodes messages and refuses malformed ones", async () => {
  const input = weir.richJson();
  const received: unknown[] = [];
  weir.handle("test/rich", { input }, (_ctx, value) => void received.push(value));
  const values = ["text", null, 2n ** 70n, { at: new Date(1), seen: new Map([[{ a: NaN }, new Set([undefined])]]) }];
  for (const value of values) await new Harness().invoke("test/rich", "k", input.encode(value));
  assert.deepEqual(received, values);
  for (const $weir of ["Map", "Set", "Date", "BigInt", "Number", "Uint8Array", "Object", "Other"]) {
    await assert.rejects(new Harness().invoke("test/rich", "k", { $weir, value: "" }), weir.InvalidMessageError);
  }
});

test("localeCompare agrees with ICU on Latin text", async () => {
  const chars = [..."aAeEáàăâǎåäőãżçęāÉÖøłđħæœßØŁĐĦÆŒðÐþÞıŋ‘’‚“”„«»‹›‐–—¡¿·•§¶†‰°©®±÷×−¢£¥€₹₩", ...Array.from({ length: 95 }, (_, i) => String.fromCharCode(32 + i))];
  const words = chars.flatMap((first) => ["", ...chars.slice(0, 20)].map((second) => first + second));
  const want = words.toSorted(new Intl.Collator("en").compare);
  await run(() => words.sort((a, b) => a.localeCompare(b, "en")));
  assert.deepEqual(words, want);
});

test("a handler has only the APIs of the sandbox", async () => {
  await assert.rejects(new Harness().invoke("test/apis", "k", "subtle"), /does not support the hash MD5/);
  await assert.rejects(new Harness().invoke("test/apis", "k", "Intl"), /functions have no Intl.PluralRules/);
  const kept = new Intl.PluralRules();
  for (const use of [
    () => Buffer.from("a"),
    () => setTimeout(() => {}),
    () => process.env.HOME,
    () => new AbortController(),
    () => new Headers(),
    () => new TextDecoder("latin1"),
    () => performance.mark("a"),
    () => console.groupEnd(),
    () => kept.select(1),
  ]) {
    await assert.rejects(run(use), /is not (defined|supported|a function)|have no Intl/);
    await run(use, new Harness({ nodeApis: true }));
  }
  await run(() => assert.equal(process.env.NODE_ENV, "production"));
});

test("a test keeps Node.js while a handler is suspended", async () => {
  const sample = async (want: string) => {
    for (let i = 0; i < 5; i++) assert.equal(await Promise.resolve(typeof Buffer), want);
  };
  await Promise.all([run(() => sample("undefined")), sample("function")]);
});
