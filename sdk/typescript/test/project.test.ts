import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";

const inputs = "../../cmd/weir/testdata/inputs";
const text = { input: weir.string };

weir.edition(3);
weir.handle("t/log", text, (ctx, value) => ctx.emit("out", ctx.key, value));
weir.handle("t/log#named", text, (ctx, value) => ctx.emit("out", ctx.key, `named ${value}`));
weir.handle("t/tick", text, (ctx, value) => ctx.emit("ticks", ctx.key, value));
weir.handle("t/time", text, (ctx) => ctx.emit("out", ctx.key, String(ctx.eventTime)));
weir.flatMapStep("t/split", text, (line) => line.split(" "));
weir.workflow("t/flow", text, async (wf, value) => {
  await wf.sleep(1);
  wf.emit("out", wf.key, value);
});

test("the harness follows the topics and schedules of module.yaml", async () => {
  const h = new Harness();
  await assert.rejects(h.produceTo("lines", "bob", "a"), /load/);
  assert.throws(() => h.load(`${inputs}/want.txt`), /want.txt:/);
  assert.throws(() => h.load(`${inputs}/unset.yaml`), /UNSET_FILTER is not set/);
  h.load(`${inputs}/module.yaml`);
  await assert.rejects(h.produceTo("foreign", "ann", "1"), /no ingress/);
  await h.produceTo("orders-eu", "ann", "1");
  await h.produceTo("lines", "bob", "a b");
  await h.produceTo("paid", "k", '{"paid":false,"by":"al","at":1}');
  await h.produceTo("paid", "k", '{"paid":true,"by":"cy","at":1700000000000}');
  for (const value of ['{"paid":true,"at":1700000000000}', null]) await assert.rejects(h.produceTo("paid", "k", value), /invalid record for ingress second/);
  await h.produceTo("tagged", "k", "", { headers: { user: "dee" } });
  await h.advance(3_600_000);
  await h.advance(3 * 3_600_000);
  assert.equal(h.records("out").map((r) => `${r.key}: ${r.value?.text()}\n`).join(""), readFileSync(`${inputs}/want.txt`, "utf8"));
  assert.equal(h.records("ticks").length, 4 * 360);
});
