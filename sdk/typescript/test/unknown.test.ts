import assert from "node:assert/strict";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";

weir.edition(3);

const bank = weir.service("bank");
const headers = { "Idempotency-Key": "order-7" };
const post = (init?: RequestInit) => fetch("http://127.0.0.1:23199/charges", { method: "POST", ...init });
const outcome = (call: Promise<{ status: number }>) => call.then(({ status }) => status, (cause) => (weir.isOutcomeUnknown(new Error("wrapped", { cause })) ? "unknown" : "failed"));
let types = 0;

/** Starts a run that makes a call twice, and returns both outcomes. */
async function twice(call: (wf: weir.Workflow) => Promise<{ status: number }>) {
  const type = `test/twice${types++}`;
  weir.workflow(type, { input: weir.string }, async (wf) => [await outcome(call(wf)), await outcome(call(wf))]);
  const h = new Harness();
  return { h, type, reply: (await h.invoke(type, "k", ""))! };
}

for (const [name, call, second] of [
  ["a request with the same key", (wf: weir.Workflow) => wf.request(bank, { headers }), "unknown"],
  ["a fetch with the same key", () => post({ headers }), "unknown"],
  ["an equal fetch without a key", () => post(), 409],
] as const) {
  test(`after a timeout, a 409 for ${name} is ${second}`, async () => {
    const { h, reply } = await twice(call);
    await h.calls()[0]!.fail("timed out");
    await h.calls()[0]!.respond(409);
    assert.deepEqual(reply.json(), ["unknown", second]);
  });
}

test("a fetch returns the last response only if its outcome is known", async () => {
  const { h, reply } = await twice(() => post());
  const gaveUp = { ":error": "gave up", ":complete": "1" };
  await h.calls()[0]!.respond(429, "", gaveUp);
  await h.calls()[0]!.respond(429, "", { ...gaveUp, ":unknown": "1" });
  assert.deepEqual(reply.json(), [429, "unknown"]);
});

test("an aborted fetch has an unknown outcome, whatever the reason", async () => {
  const { h, reply } = await twice(() => {
    const deadline = new AbortController();
    setTimeout(() => deadline.abort(new TypeError("ETIMEDOUT")), 1000);
    return post({ headers, signal: deadline.signal });
  });
  await h.advance(1000);
  await h.calls()[0]!.respond(409);
  assert.deepEqual(reply.json(), ["unknown", "unknown"]);
});

test("an interrupted request has an unknown outcome, but a refused one does not", async () => {
  const { h, type, reply } = await twice((wf) => wf.request(bank));
  await h.invoke(`${type}#interrupt`, "k", "");
  assert.deepEqual(reply.json(), ["unknown", "failed"]);
});

test("a function's result reports an unknown outcome", async () => {
  const seen: boolean[] = [];
  weir.handle("test/order", { input: weir.string }, (ctx) => bank.call(ctx, { handler: "paid" }));
  weir.handleResult("test/order#paid", {}, (_, result) => void seen.push(result.outcomeUnknown));
  const h = new Harness();
  for (const key of ["a", "b"]) await h.invoke("test/order", key, "");
  await h.calls()[0]!.fail("timed out");
  await h.calls()[0]!.respond(429, "", { ":error": "gave up" });
  assert.deepEqual(seen, [true, false]);
});
