// Checks that the harness has the server's results for steps, event-time timers and windows.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import "../../../cmd/weir/testdata/eventtime/main.ts";

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8").trim();

async function outputOf(h: Harness, action: () => Promise<unknown>): Promise<string[]> {
  const before = h.records("out").length;
  await action();
  return Array.from(h.records("out").slice(before), (record) => record.value!.text());
}

await test("the conformance script", async () => {
  const h = new Harness();
  h.setConfig("prefix", "k");
  const route = { steps: ["test/lower", "test/split", "test/filter", "test/parse"], targets: ["test/sum"] };
  for (const line of read("../../../cmd/weir/testdata/eventtime/script.txt").split("\n")) {
    const [record = "", ...want] = line.split(" | ");
    const run = () => h.runSteps(route, "", record);
    assert.deepEqual(await outputOf(h, record.includes("malformed") ? () => assert.rejects(run, /1970/) : run), want);
  }
  const want = ["sum kb 110-120 110", "ring 124 253402300799999 true", "all 200 1"];
  assert.deepEqual(await outputOf(h, () => h.endInput()), want);
});

await test("mistakes are named", async () => {
  weir.handle("bad/timer", { input: weir.int }, (ctx, n) => ctx.sendAt(n, ctx.type, ctx.key, n));
  weir.mapStep("bad/async", { input: weir.int }, (n) => Promise.resolve(n));
  await assert.rejects(new Harness().invoke("bad/timer", "k", 1), /add eventTime: true/);
  await assert.rejects(new Harness().runSteps({ steps: ["bad/async"] }, "k", 1), /remove async/);
  assert.throws(() => weir.tumbling(0.5), /size is 0.5/);
  assert.throws(() => weir.sliding(5, 10), /at most that size/);
});

function parseWindows(spec: string): weir.Windows {
  const { kind, size, slide, offset, lateness, early, processingTime, unit, zone } = JSON.parse(spec) as weir.Windows;
  const options = { offsetMs: offset, allowedLatenessMs: lateness, fireEarlyMs: early, processingTime };
  if (unit && zone) return weir.slidingCalendar(size, unit, zone, options);
  if (kind === "count") return weir.count(size, slide);
  return kind === "session" ? weir.session(size, options) : weir.sliding(size, slide, options);
}

const zero = new Harness().now;

async function play(h: Harness, type: string, step: string): Promise<void> {
  const [verb, time = "", value = ""] = step.split(" ");
  if (verb === "watermark") return h.advanceWatermark(zero + +time);
  if (verb === "advance") return h.advance(+time);
  if (verb === "end") return h.endInput();
  await assert.rejects(h.produce(type, "k", "not a number", { eventTime: zero + +time }));
  await h.produce(type, "k", value, { eventTime: zero + +time });
}

await test("the window vectors", async () => {
  const vectors = read("../../window/testdata/vectors.txt").split("\n\nwindows ").slice(1);
  assert.ok(vectors.length > 0);
  const merge = (a: number, b: number) => a + b;
  const late = (ctx: weir.Context, n: number) => ctx.emit("out", "", `late ${n}`);
  const fire = (ctx: weir.Context, { start, end, timing, date }: weir.Window, sum: number) => {
    const fields = [start - zero, end - zero, ["onTime", "early", "late"].indexOf(timing), sum, date];
    ctx.emit("out", "", `fire ${fields.join(" ").trim()}`);
  };
  for (const [i, vector] of vectors.entries()) {
    const [spec = "", ...lines] = vector.split("\n");
    const common = { input: weir.json<number>(), windows: parseWindows(spec), late };
    weir.handleWindow(`sum/w${i}`, { ...common, initial: () => 0, add: (_ctx, sum, n) => sum + n, merge, fire });
    weir.handleFullWindow(`full/w${i}`, { ...common, fire: (ctx, w, all) => fire(ctx, w, all.reduce(merge)) });
    for (const type of [`sum/w${i}`, `full/w${i}`]) {
      const h = new Harness();
      for (const line of lines) {
        const [step = "", ...want] = line.split(" | ");
        const got = await outputOf(h, () => play(h, type, step));
        assert.deepEqual([spec, step, got.sort()], [spec, step, want]);
      }
    }
  }
});

await test("a session waits for its end and holds the next window", async () => {
  const common = {
    input: weir.string,
    initial: () => "",
    add: (_ctx: weir.Context, all: string, text: string) => all + text,
    merge: (a: string, b: string) => `(${a}+${b})`,
  };
  const [first, next] = [weir.session(10), weir.tumbling(10)];
  weir.handleWindow("chain/s", { ...common, windows: first, fire: (ctx, _, all) => ctx.send("chain/t", "k", all) });
  weir.handleWindow("chain/t", { ...common, windows: next, fire: (ctx, _, all) => ctx.emit("out", "", all) });
  const h = new Harness();
  for (const [text, time] of Object.entries({ a: 0, b: 20, c: 10, d: 30 })) {
    await h.produce("chain/s", "k", text, { eventTime: zero + time });
  }
  assert.deepEqual(await outputOf(h, () => h.advanceWatermark(zero + 39)), []);
  assert.deepEqual(await outputOf(h, () => h.advanceWatermark(zero + 40)), ["(ac+b)d"]);
});

await test("the harness refuses the time zones that the server does", async () => {
  for (const [i, zone] of ["Europe/BERLIN", "asia/kolkata", "PST", "+01:00", "Mars/Olympus"].entries()) {
    weir.handleFullWindow(`zone/z${i}`, { input: weir.json(), windows: weir.calendar("day", zone), fire: () => {} });
    await assert.rejects(new Harness().produce(`zone/z${i}`, "k", "1"), /time zone/);
  }
});
