import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import "./workflows/main.ts";
import { call, trace } from "./workflows/traces.ts";

// It reports each message as an effect, and holds its reply for the script.
weir.handle("trace/fn", { input: weir.string }, (ctx, value) => {
  ctx.emit("out", ctx.key, value);
  ctx.hold("reply");
});
weir.handle("trace/fn#finish", { input: weir.json<[number, string]>() }, (ctx, [status, body]) => ctx.complete("reply", body, { status }));

async function act(h: Harness, type: string, action: string): Promise<unknown> {
  const [verb, first = "", second = "", ...rest] = action.split(" ");
  if (verb === "start") return h.invoke(type, "run", first);
  if (verb === "signal") return h.signal(type, "run", first, second);
  if (verb === "advance") return h.advance(Number(first));
  if (verb === "set") return h.setConfig("mode", first);
  if (verb === "versions") return;
  if (verb !== "reply" && verb !== "fail") return h.invoke(`${type}#${verb}`, "run", "");
  const request = h.calls().find(({ path }) => path === first);
  if (!request) return h.invoke("trace/fn#finish", first, [Number(second), rest.join(" ")]);
  return verb === "fail" ? request.fail(rest.join(" ")) : request.respond(Number(second), rest.join(" "));
}

async function describeStatus(h: Harness, type: string): Promise<string> {
  const { status, result } = h.workflow(type, "run");
  return `${status} ${status === "failed" ? (await h.invoke(type, "run", ""))!.status : (result?.text() ?? "")}`;
}

const traces = ["../../testdata/workflow-traces/traces.json", "workflows/traces.json"].flatMap((file) => {
  return JSON.parse(readFileSync(new URL(file, import.meta.url), "utf8")) as { name: string; workflow: string; script: string[][] }[];
});

// The harness runs real children, and has no deployments.
for (const { name, workflow, script } of traces.filter((t) => t.workflow !== "trace/parent" && t.name !== "a run keeps its version")) {
  await test(`trace: ${name}`, async (t) => {
    const h = new Harness();
    const effects: string[] = [];
    t.mock.method(console, "log", () => effects.push("log"));
    t.mock.method(console, "warn", () => undefined);
    for (const [action = "", ...want] of script) {
      const before = { records: h.records("out").length, calls: h.calls(), status: await describeStatus(h, workflow) };
      await (want.includes("paused") ? assert.rejects(act(h, workflow, action), /is paused/) : act(h, workflow, action));
      for (const { key, value } of h.records("out").slice(before.records)) effects.push(`${key ? `call ${key}` : "emit"} ${value!.text()}`);
      for (const c of h.calls()) if (!before.calls.includes(c)) effects.push(`request ${c.method} ${c.path} ${c.body.text()}`);
      const status = await describeStatus(h, workflow);
      if (status !== before.status && status !== "running ") effects.push(status);
      const got = effects.splice(0).map((effect, i) => (want[i]?.endsWith("*") ? `${effect.slice(0, want[i].length - 1)}*` : effect.trim()));
      assert.deepEqual(got, want.map((effect) => effect.replace(/^send/, "call")), action);
    }
  });
}

await test("cancelling a parent compensates its child", async () => {
  const h = new Harness();
  const reply = await h.invoke("trace/parent", "run", "");
  for (const action of ["reply reserve 200", "cancel", "advance 10"]) await act(h, "trace/parent", action);
  assert.deepEqual(h.workflow("trace/parent", "run").waitingFor, [{ step: 1, kind: "child", name: "trace/saga" }]);
  assert.ok(reply!.held);
  await act(h, "trace/parent", "reply release 200");
  assert.deepEqual([reply!.status, h.workflow("trace/saga", "child").status], [409, "cancelled"]);
});

await test("a mistake pauses the run with advice", async () => {
  const advice = { foreign: /deadlock/, rejection: /unhandled rejection.*a bug/, unawaited: /add await/, continuation: /must return/, key: /not number/, sleep: /NaN/, state: /no state/ };
  for (const [name, pattern] of Object.entries(advice)) await assert.rejects(new Harness().invoke("trace/mistake", "run", name), pattern);
});

await test("a replay finds a global variable", async () => {
  let calls = 0;
  trace("global", (wf) => wf.sleep(0).then(() => call(wf, String(calls++))));
  await assert.rejects(new Harness().invoke("trace/global", "run", ""), /diverged at step 2: .*"0".*"1"/);
});

await test("a signal that goes to a losing async function is reported", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  const play = async (input: string) => {
    const h = new Harness();
    for (const action of [`start ${input}`, "advance 1000", "signal item 1", "advance 1000"]) await act(h, "trace/loser", action);
  };
  await play("await");
  await play("race");
  await assert.rejects(play("forget"), /signal "item" went to an async function/);
  assert.equal(warn.mock.callCount(), 0);
  await play("return");
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /signal "item" went to an async function/);
});

await test("concurrent harnesses keep their own clocks, and restore the globals", async () => {
  trace("clock", (wf) => wf.sleep(0).then(() => Date.now()));
  const globals = () => [Date, Date.now, Math.random, Reflect.get(Promise, "race"), process.listeners("unhandledRejection")];
  const before = globals();
  const replies = await Promise.all([1, 2].map((now) => new Harness({ now, nodeApis: now === 1 }).invoke("trace/clock", "run", "")));
  assert.deepEqual(replies.map((reply) => reply!.text()), ["1", "2"]);
  assert.deepEqual(globals(), before);
});

await test("a reference to Math.random from before the run replays", async () => {
  const { random } = Math;
  trace("library", () => random());
  assert.equal((await new Harness().invoke("trace/library", "run", ""))!.status, 200);
});

await test("a run that calls itself pauses", async () => {
  trace("self", (wf) => wf.call("trace/self", wf.key));
  await assert.rejects(new Harness().invoke("trace/self", "run", ""), /its own result/);
});

await test("a cancelled run first learns which children succeeded", async () => {
  trace("stubborn", (wf) => wf.shield(() => wf.sleep(10)).then(() => "done"));
  trace("children", (wf) => Promise.race([wf.sleep(1000), wf.call("trace/either", "a"), wf.call("trace/stubborn", "b")]));
  const h = new Harness();
  for (const action of ["start", "cancel", "advance 10"]) await act(h, "trace/children", action);
  assert.equal(await describeStatus(h, "trace/children"), "completed done");
});

await test("continuing with a signal in a callback is reported", async (t) => {
  trace("mapped", (wf) => [wf.signal("a").then(Boolean), wf.sleep(10).then(() => wf.continueAsNew(""))][1]);
  const [h, warn] = [new Harness(), t.mock.method(console, "warn", () => undefined)];
  for (const action of ["start", "signal a", "advance 10"]) await act(h, "trace/mapped", action);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /does not carry over/);
});

await test("a select loop pauses instead of continuing without its last signal", async () => {
  trace("select", async (wf, style) => {
    const wait = style === "then" ? () => wf.signal("a").then(Boolean) : async () => Boolean(await wf.signal("a"));
    await Promise.race([wait()]);
    const next = wait();
    await wf.sleep(10);
    if (style === "drain") await Promise.race([next]);
    return wf.continueAsNew("");
  });
  const play = async (style: string) => {
    const h = new Harness();
    for (const action of [`start ${style}`, "signal a", "signal a", "advance 10"]) await act(h, "trace/select", action);
  };
  for (const style of ["then", "async"]) await assert.rejects(play(style), /does not carry over/);
  await play("drain");
});

await test("a run keeps the event time of its start", async () => {
  const times: number[] = [];
  weir.handle("trace/event-time", { input: weir.string }, (ctx) => void times.push(ctx.eventTime));
  trace("timed", async (wf) => {
    await wf.signal("a");
    wf.send("trace/event-time", "k", "");
    await wf.call("trace/event-time", "k", "");
    return wf.continueAsNew("");
  });
  const h = new Harness();
  await h.invoke("trace/timed", "run", "", { eventTime: 77 });
  for (const action of ["start", "signal a", "advance 10", "signal a"]) await act(h, "trace/timed", action);
  assert.deepEqual(times, [77, 77, 77, 77]);
});
