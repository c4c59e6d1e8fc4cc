import assert from "node:assert/strict";
import { test } from "node:test";
import { Harness } from "@weir/sdk/testing";
import "../job/main.ts";
import type { LotView } from "../job/model.ts";

const as = (sub: string) => ({ claims: { sub } });
const statusOf = async (h: Harness) => ((await h.invoke("auction/lot#view", "vase", ""))?.json() as LotView).status;

async function soldToBob(): Promise<Harness> {
  const h = new Harness();
  await h.invoke("auction/lot#sell", "vase", { title: "Vase", price: 10, minutes: 1 }, as("ann"));
  await h.produce("auction/lot#phone-bid", "vase", { bidder: { id: "cy", name: "Cy" }, amount: 10 });
  await assert.rejects(h.invoke("auction/lot#bid", "vase", "10", as("bob")), { status: 409 });
  await assert.rejects(h.invoke("auction/lot#bid", "vase", "20", as("ann")), { status: 403 });
  await h.invoke("auction/lot#bid", "vase", "20", as("bob"));
  await h.advance(60_000);
  assert.equal(await statusOf(h), "sold");
  return h;
}

await test("the winner has a day to pay", async () => {
  const h = await soldToBob();
  await h.advance(24 * 3_600_000);
  assert.equal(await statusOf(h), "unpaid");
});

for (const [outcome, responses] of Object.entries({
  declined: { "/charges": 402 },
  refunded: { "/charges": 204, "/shipments": 402, "/refunds": 204 },
})) {
  await test(`a payment is ${outcome}`, async () => {
    const h = await soldToBob();
    await h.invoke("auction/payment#signal.pay", "vase:bob", "", as("bob"));
    for (const [path, status] of Object.entries(responses)) {
      const [call] = h.calls();
      assert.equal(call.path, path);
      await call.respond(status);
    }
    assert.equal(await statusOf(h), outcome);
  });
}
