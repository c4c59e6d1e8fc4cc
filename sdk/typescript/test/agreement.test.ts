// Compares the harness with plain Node.js. TestBuiltInsAgreeWithNode compares the engine with the harness.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import { inSandbox } from "../src/testing/sandbox.ts";
import { asNode, dateTexts, everyEdition } from "./agreement/cases.ts";
import { evaluate } from "./agreement/evaluate.ts";

process.env.TZ = "UTC";
weir.edition(3);

const inHarness = async (code: string, now = 0) => (await new Harness({ now }).invoke("test/evaluate", "k", code))?.text();

test("built-ins have the results of Node.js, or throw", async () => {
  for (const code of [...everyEdition, ...asNode]) {
    assert.match(await evaluate(code), /^\[/);
    assert.equal(await inHarness(code), await evaluate(code));
  }
  assert.equal(await inHarness("RegExp.$1"), "TypeError");
  assert.equal(await evaluate("/(a)/.test('a') && RegExp.$1"), '["a"]');
  assert.equal(await inHarness("'😀'.localeCompare('a')"), "RangeError");
});

test("the engine's date parser agrees with Node.js", async () => {
  const want = dateTexts(100_000).map((text) => [text, Date.parse(text)] as const);
  let different;
  await inSandbox(() => void (different = want.find(([text, time]) => !Object.is(Date.parse(text), time))));
  assert.equal(different, undefined);
});

test("concurrent handlers each have their own clock", async () => {
  const later = "Promise.resolve().then().then(() => Date.now())";
  assert.deepEqual(await Promise.all([inHarness(later, 1), inHarness(later, 2)]), ["[1]", "[2]"]);
});
