import assert from "node:assert/strict";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import { z } from "zod";
import type { Host } from "../src/host.ts";
import { callResult } from "../src/service.ts";
import { StepResult } from "../src/workflow/result.ts";

const text = '{"id":1790000000000000001,"rate":1.123456789012345678,"qty":2}';
const bytes = new TextEncoder().encode(text);
let functions = 0;

async function received(input: weir.Codec<unknown>, windowed = false): Promise<unknown> {
  const type = `test/f${++functions}`;
  let value: unknown;
  if (windowed) weir.handleFullWindow(type, { input, windows: weir.count(1), fire: (_ctx, _window, all) => void (value = all[0]) });
  else weir.handle(type, { input }, (_ctx, message) => void (value = message));
  await new Harness().produce(type, "k", text);
  return value;
}

const response = { input: () => bytes, source() {}, headers: () => [[":status", new TextEncoder().encode("200")]] } as unknown as Host;
const paths: Record<string, (schema: weir.Schema<unknown>) => unknown> = {
  json: (schema) => received(weir.json(schema)),
  richJson: (schema) => received(weir.richJson(schema)),
  "a full window": (schema) => received(weir.json(schema), true),
  "a service's response": (schema) => callResult.read(response, false).json(schema),
  "a step's result": (schema) => new StepResult("step", "a", 200, bytes, []).json(schema),
};

for (const [name, read] of Object.entries(paths)) {
  test(`${name} keeps long numbers or warns`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {}).mock;
    const exact = weir.exact(z.object({ id: z.coerce.bigint(), rate: z.coerce.string(), qty: z.number() }));
    assert.deepEqual(await read(exact), { id: 1790000000000000001n, rate: "1.123456789012345678", qty: 2 });
    assert.equal(warn.callCount(), 0);
    assert.deepEqual(await read(z.object({ id: z.number(), qty: z.number() })), { id: 1.79e18, qty: 2 });
    assert.match(String(warn.calls[0]?.arguments[0]), /1790000000000000001 at "id" is rounded/);
  });
}

test("exact state refuses a number that would read back as a string", async () => {
  const total = weir.value("total", weir.json(weir.exact(z.number())));
  weir.handle("test/total", { input: weir.int }, (ctx, bits) => total.set(ctx, 2 ** bits));
  await new Harness().invoke("test/total", "k", 52);
  await assert.rejects(new Harness().invoke("test/total", "k", 60), /does not match its schema/);
});

test("edition 1 reads a reply from edition 2 in its own form", (t) => {
  const warn = t.mock.method(console, "warn", () => {}).mock;
  const reply = (value: string) => new StepResult("step", "a", 200, new TextEncoder().encode(JSON.stringify({ $weir: "Message", value })), []);
  const at = "1970-01-01T00:00:00.005Z";
  const date = `{"$weir":"Date","value":"${at}"}`;
  const list = `[${date},{"$weir":"undefined"},{"$weir":"Uint8Array","value":[7]},1000000000000000000]`;
  assert.deepEqual(reply(list).json(), [at, null, { 0: 7 }, 1e18]);
  assert.equal(reply(`[${date},${text}]`).text(), `["${at}",${text}]`);
  assert.equal(warn.callCount(), 0);
});
