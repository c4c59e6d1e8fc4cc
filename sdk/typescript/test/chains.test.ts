import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";

weir.edition(2);

const input = weir.json<number>();
const merge = (a: number, b: number): number => a + b;
const sum = { input, initial: () => 0, add: (_: unknown, total: number, n: number) => total + n, merge };
for (const kind of ["tumbling", "session"] as const) {
  const windows = weir[kind](10, { allowedLatenessMs: 50, fireEarlyMs: 5 });
  weir.handleWindow(`t/${kind}`, { ...sum, windows, fire: (ctx, _, n) => ctx.send("t/relay", ctx.key, n) });
}
weir.handleWindow("t/ontime", {
  ...sum,
  windows: weir.tumbling(10, { allowedLatenessMs: 50, fireEarlyMs: 5 }),
  fire(ctx, window, n) {
    if (window.timing === "onTime") ctx.send("t/relay", ctx.key, n);
  },
});
const to = (target: string) => (ctx: weir.Context, _: unknown, n: number) => ctx.send(target, ctx.key, n);
const [early, late] = [weir.tumbling(10, { fireEarlyMs: 5 }), weir.tumbling(10, { allowedLatenessMs: 50, fireEarlyMs: 5 })];
weir.handleWindow("t/early", { ...sum, windows: early, fire: to("t/difference") });
weir.handleWindow("t/shown", { ...sum, windows: late, fire: to("t/count") });
weir.handleWindow("t/stored", { ...sum, windows: late, fire: to("t/store") });
weir.handleWindow("t/flowing", { ...sum, windows: early, fire: (ctx, _, n) => ctx.send("t/flow", String(n % 10), n) });
weir.handleWindow("t/repeating", { ...sum, windows: early, fire: (ctx, _, n) => ctx.send("t/changed", String(Math.floor(n / 10)), n) });
const last = weir.value("last", weir.int);
weir.handle("t/changed", { input }, (ctx, n) => {
  if (!last.get(ctx) && n > 4) ctx.send("t/total", "1", n);
  last.set(ctx, n);
});
weir.handle("t/difference", { input }, (ctx, n) => {
  ctx.send("t/total", "0", n - (last.get(ctx) ?? 0));
  last.set(ctx, n);
});
weir.handle("t/count", { input }, (ctx) => {
  last.set(ctx, (last.get(ctx) ?? 0) + 1);
  ctx.emit("out", ctx.key, last.get(ctx)!);
});
weir.handle("t/store", { input }, (ctx, n) => {
  last.set(ctx, n);
  ctx.send("t/relay", ctx.key, n);
});
weir.workflow("t/flow", { input }, (wf, n) => wf.send("t/total", "0", n));
weir.handle("t/relay", { input }, (ctx, n) => {
  if (n < 100) ctx.send(ctx.key === "last" ? "t/last" : "t/total", String(n % 2), n);
});
weir.handleWindow("t/total", { ...sum, windows: weir.tumbling(100), fire: (ctx, _, n) => ctx.emit("out", ctx.key, n) });
weir.handleWindow("t/final", {
  ...sum,
  windows: weir.tumbling(10, { allowedLatenessMs: 80, fireEarlyMs: 5 }),
  final: (ctx, _, n) => ctx.send("t/store", "last", n),
});
weir.handleWindow("t/last", { ...sum, windows: weir.tumbling(100), final: (ctx, _, n) => ctx.emit("out", ctx.key, n) });

test("chained windows add only the last firing, and late records are kept", async () => {
  const h = new Harness();
  const script = readFileSync(new URL("../../window/testdata/chains.txt", import.meta.url), "utf8");
  for (const line of script.match(/^\w.*/gm)!) {
    const [command = "", ...want] = line.split(" | ");
    const [step = "", at, value = ""] = command.split(" ");
    const [records, late] = [h.records("out").length, h.lateRecords().length];
    const run = async (): Promise<void> => {
      if (step === "advance") await h.advance(Number(at));
      else if (step === "watermark") await h.advanceWatermark(Number(at));
      else await h.produce(step, "k", value, { eventTime: Number(at) });
    };
    if (want.at(-1) === "refused") await assert.rejects(run, /t\/(total cannot add|flow cannot start with) this result of t\//, want.pop());
    else await run();
    const fired = h.records("out").map((r) => `${r.key} ${r.value!.text()}`);
    const kept = h.lateRecords().map((r) => `late ${r.value!.text()}`);
    assert.deepEqual([...fired.slice(records), ...kept.slice(late)], want, command);
  }
});
