import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { networkInterfaces } from "node:os";
import { test } from "node:test";
import { play } from "./driver.ts";
import { different, same } from "./patterns.ts";
import { Service } from "./service.ts";
import { startTemporal } from "./temporal/system.ts";
import { startWeir } from "./weir/system.ts";

const seed = process.env.SEED || "1";
const orders = Number(process.env.ORDERS || 4);
const only = new RegExp(process.env.ONLY ?? "");

const eventsOf = (trace: string): string[] => trace.split(" ").filter((word) => /^\w/.test(word));

/** Shuffles the events, and inserts each extra one with a probability of a half. */
function shuffle(events: string[], extras: string[], label: string): string[] {
  let n = 0;
  const random = (limit: number) => createHash("sha256").update(`${seed} ${label} ${n++}`).digest().readUInt32BE() % limit;
  const order: string[] = [];
  for (const event of [...events, ...extras.filter(() => random(2))]) order.splice(random(order.length + 1), 0, event);
  return order;
}

test(`Weir and Temporal, seed ${seed}`, { concurrency: 8 }, async (t) => {
  assert.deepEqual(Object.keys(networkInterfaces()), ["lo"], "Temporal must have only loopback; run make test-temporal");
  const service = new Service();
  t.after(() => service.close());
  const weir = await startWeir();
  t.after(weir.stop);
  const temporal = await startTemporal();
  t.after(temporal.stop);

  const tests: Promise<void>[] = [];
  const compare = (pattern: string, events: string[], want?: { weir: string; temporal: string }) => {
    if (!only.test(pattern)) return;
    tests.push(
      t.test(`${pattern}: ${events.join(" ")}`, async () => {
        const [ours, theirs] = await Promise.all([weir, temporal].map((system) => play(system, service, pattern, events)));
        assert.deepEqual({ weir: ours, temporal: theirs }, want ?? { weir: theirs, temporal: theirs });
      }),
    );
  };
  for (const { pattern, ...want } of different) compare(pattern, eventsOf(want.weir), want);
  for (const [pattern, [trace, extras]] of Object.entries(same)) {
    compare(pattern, eventsOf(trace), { weir: trace, temporal: trace });
    for (let i = 0; i < orders && extras; i++) compare(pattern, shuffle(eventsOf(trace), eventsOf(extras), `${pattern} ${i}`));
  }
  assert.ok(tests.length > 0, `no pattern matches ${only}`);
  await Promise.all(tests);
});
