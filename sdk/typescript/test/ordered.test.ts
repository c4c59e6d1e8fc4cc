// Checks that the harness orders messages as the server does.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import "../../../cmd/weir/testdata/ordered/main.ts";

async function outputOf(h: Harness, action: () => Promise<unknown>): Promise<string[]> {
  const before = h.records("out").length;
  await action();
  return Array.from(h.records("out").slice(before), (record) => record.value!.text());
}

await test("the conformance script", async () => {
  const h = new Harness();
  const route = { steps: ["test/split", "test/parse"], targets: ["test/item"] };
  const script = readFileSync(new URL("../../../cmd/weir/testdata/ordered/script.txt", import.meta.url), "utf8");
  for (const line of script.trim().split("\n")) {
    const [record = "", ...want] = line.split(" | ");
    const run = () => h.runSteps(route, "", record);
    assert.deepEqual(await outputOf(h, record.includes("refused") ? () => assert.rejects(run, /late message/) : run), want);
  }
  const want = ["timer:80:x 75/74", "ring-x 80/80", "timer:95:y 90/89", "ring-y 95/253402300799999"];
  assert.deepEqual(await outputOf(h, () => h.endInput()), want);
});

const positions = [
  ["b", 0, 0],
  ["a", 10, 0],
  ["a", 2, 10],
  ["a", 2, 9],
] as const;

async function orderThrough(type: string, prefix = ""): Promise<string[]> {
  const h = new Harness();
  for (const [i, [topic, partition, offset]] of positions.entries()) {
    await h.produce(type, "k", `${prefix}${i}`, { eventTime: 5, topic, partition, offset });
  }
  return (await outputOf(h, () => h.advanceWatermark(5))).map((line) => line.split(" ")[0]!);
}

await test("ties follow topic, partition and offset, except behind a function with state", async () => {
  assert.deepEqual(await orderThrough("test/item"), ["3", "2", "1", "0"]);
  assert.deepEqual(await orderThrough("test/relay", "item "), ["3", "2", "1", "0"]);
  weir.handle("own/stateful", { input: weir.string, states: [weir.value("n", weir.int)] }, (ctx, text) => ctx.send("test/item", "k", text));
  assert.deepEqual(await orderThrough("own/stateful"), ["0", "1", "2", "3"]);
});

await test("ties keep the order of their records through the service calls of a stateless function", async () => {
  const api = weir.service("api");
  weir.handle("own/lookup", { input: weir.string, states: [] }, (ctx, text) => api.call(ctx, { path: `/${text}`, handler: "done" }));
  weir.handleResult("own/lookup#done", { states: [] }, (ctx, result) => ctx.send("test/item", "k", result.text()));
  const h = new Harness();
  for (const offset of [0, 1]) await h.produce("own/lookup", "k", offset, { eventTime: 5, offset });
  for (const call of h.calls().reverse()) await call.respond(200, call.path);
  assert.deepEqual(await outputOf(h, () => h.advanceWatermark(5)), ["/0 5/4", "/1 5/4"]);
});

await test("requests and delayed messages are delivered at once", async () => {
  weir.handle("own/delay", { input: weir.string }, (ctx, text) => ctx.sendAfter(1, "test/item", "k", text));
  const h = new Harness();
  assert.deepEqual(await outputOf(h, () => h.invoke("test/item", "k", "request")), ["request at once"]);
  await h.produce("own/delay", "k", "delayed");
  assert.deepEqual(await outputOf(h, () => h.advance(1)), ["delayed at once"]);
});

await test("handlers cannot declare different priorities", () => {
  weir.handle("own/twice#a", { ordered: { priority: ["a"] } }, () => {});
  assert.throws(() => weir.handle("own/twice#b", { ordered: { priority: ["b"] } }, () => {}), /different values for ordered.priority/);
});
