import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import { nodeFetch } from "./node-fetch.ts";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";

weir.edition(2);

const url = "http://127.0.0.1:23199/v1";
const keptFetch = fetch;
const delay = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
let types = 0;

async function start(body: (wf: weir.Workflow) => unknown, nodeApis = false) {
  const type = `test/fetch${types++}`;
  weir.workflow(type, { input: weir.string }, body);
  const h = new Harness({ nodeApis });
  const reply = (await h.invoke(type, "k", ""))!;
  return { h, reply, call: h.calls()[0]!, run: () => h.workflow(type, "k"), send: (handler: string) => h.invoke(`${type}#${handler}`, "k", "") };
}

async function readParts(response: Promise<Response>): Promise<string[]> {
  const parts = [];
  try {
    for await (const part of (await response).body!.pipeThrough(new TextDecoderStream()).tee()[0]) parts.push(part);
  } catch (error) {
    parts.push((error as Error).name);
  }
  return parts;
}

for (const nodeApis of [false, true]) {
  test(`a fetch is a call whose headers may differ in a replay (nodeApis: ${nodeApis})`, async () => {
    let telemetry = 0;
    const { call, reply } = await start(async () => {
      const response = await keptFetch(`${url}#top`, { method: "put", body: "é", headers: { "X-Count": String(telemetry++) } });
      return [response.status, [...response.headers], await response.json()];
    }, nodeApis);
    assert.deepEqual([call.method, call.path, call.body.text()], ["PUT", url, "é"]);
    assert.deepEqual(call.headers, { "content-type": "text/plain;charset=UTF-8", "x-count": "0" });
    await call.respond(402, { a: 1 }, { B: "c" });
    assert.deepEqual(reply.json(), [402, [["b", "c"]], { a: 1 }]);
  });
}

test("a stream ends, breaks, is aborted or is cancelled", async () => {
  for (const [ending, ...last] of [["end"], ["break", "TypeError"], ["signal.stop", "AbortError"], ["cancel", "CancelledError"]]) {
    const { h, call, reply, send } = await start((wf) => {
      const stop = new AbortController();
      wf.onSignal("stop", () => stop.abort());
      return readParts(fetch(url, { signal: stop.signal }));
    });
    await call.part("a");
    await call.part("b");
    await (ending === "end" ? call.end() : ending === "break" ? call.fail("reset") : send(ending!));
    assert.deepEqual([reply.json(), h.calls()], [["a", "b", ...last], []]);
  }
});

test("a read that loses a race keeps its part, and the run's end aborts the stream", async () => {
  const { h, call, reply, send } = await start(async (wf) => {
    const reader = (await fetch(url)).body!.pipeThrough(new TextDecoderStream()).getReader();
    await reader.read();
    const read = reader.read();
    await Promise.race([read, wf.sleep(10)]);
    await wf.signal("go");
    return [(await read).value, (await reader.read()).value];
  });
  await call.part("a");
  await h.advance(10);
  await call.part("b");
  await call.part("c");
  await send("signal.go");
  assert.deepEqual([reply.json(), h.calls()], [["b", "c"], []]);
});

test("a wrapped failure or a timeout fails the run", async () => {
  const body = () => fetch(url, { signal: AbortSignal.timeout(10) }).catch((cause: unknown) => Promise.reject(new Error("wrapped", { cause })));
  const [failed, late] = [await start(body), await start(body)];
  await failed.call.fail("refused");
  await late.h.advance(10);
  assert.deepEqual([failed.run().status, failed.run().error, late.run().status, late.h.calls()], ["failed", "refused", "failed", []]);
});

test("a CallError has the last response", async () => {
  const service = weir.service("bank");
  const { call, reply } = await start((wf) => wf.request(service).catch((error: weir.CallError) => error.response?.text()));
  await call.respond(429, "slow down", { ":error": "gave up" });
  assert.equal(reply.text(), "slow down");
});

test("timers fire in order, and do not delay the end", async () => {
  const { h, reply } = await start(async () => {
    const seen: string[] = [];
    setInterval((text: string) => seen.push(text), 10, "tick");
    setTimeout(() => seen.push("once"), 15);
    clearTimeout(setTimeout(() => seen.push("cleared"), 5));
    await delay(25);
    return seen;
  });
  await h.advance(25);
  assert.deepEqual(reply.json(), ["tick", "once", "tick"]);
});

test("a cancellation does not complete a delay or wait for timers, and warns of the promise that it rejects", async (t) => {
  const warn = t.mock.method(console, "warn");
  const { h, run, send } = await start(async (wf) => {
    wf.compensate(() => wf.emit("out", "compensated", ""));
    await wf.shield(() => AbortSignal.timeout(1000));
    await Promise.all([
      delay(1000).then(() => wf.shield(() => wf.emit("out", "fired", ""))),
      wf.signal("never").catch(() => delay(1)).catch((error: Error) => wf.shield(() => wf.emit("out", error.name, ""))),
    ]);
  });
  await send("cancel");
  assert.deepEqual([run().status, h.records("out").map(({ key }) => key), warn.mock.callCount()], ["cancelled", ["CancelledError", "compensated"], 1]);
  assert.match(String(warn.mock.calls[0]!.arguments[0]), /early-timer.*rejected the promise/);
});

test("a compensation that returns a refusal has failed", async (t) => {
  t.mock.method(console, "warn", () => undefined);
  for (const [status, error] of [[200, "sold out"], [402, "sold out; a compensation failed: the service responded with status 402"]] as const) {
    const { call, run } = await start((wf) => {
      wf.compensate(() => fetch(url));
      throw new weir.TerminalError(409, "sold out");
    });
    await call.respond(status, "");
    assert.equal(run().error, error);
  }
});

test("a cancellation during a delay runs catch and finally", async () => {
  const rejecting = () => new Promise((_, reject) => setTimeout(reject, 1000));
  const retrying = () => new Promise<void>((resolve) => setTimeout(() => resolve(), 1000)).then(() => fetch(url));
  for (const wait of [() => delay(1000), rejecting, retrying]) {
    const { h, run, send } = await start(async (wf) => {
      const note = (text: string) => wf.shield(() => wf.emit("out", text, ""));
      setTimeout(() => void note("later timer"), 2000);
      wf.compensate(() => note("compensated"));
      try {
        await wait();
      } catch (error) {
        await note((error as Error).name);
        throw error;
      } finally {
        await note("finally");
      }
    });
    await send("cancel");
    assert.deepEqual([run().status, h.records("out").map(({ key }) => key), h.calls()], ["cancelled", ["CancelledError", "finally", "compensated"], []]);
  }
});

test("a timer that fires early neither completes, fails nor pauses a cancelled run", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  for (const ending of [() => "done", () => Promise.reject(new weir.TerminalError(408, "late"))]) {
    const { run, send } = await start(async () => {
      setTimeout(() => assert.fail("watchdog"), 5);
      await new Promise<void>((resolve) => setTimeout(() => resolve(), 10));
      return ending();
    });
    await send("cancel");
    assert.equal(run().status, "cancelled");
  }
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /early-timer/);
});

test("a client's error fails the run only if it has the status of a response", async () => {
  async function outcome(fields: object) {
    const { call, run } = await start(() => fetch(url).then(() => Promise.reject(Object.assign(new Error("busy"), fields))));
    await call.respond(429, "");
    return [run().status, run().error];
  }
  for (const fields of [{ status: 429 }, { lastError: { statusCode: 429, message: "busy" } }, { response: { status: 429 } }]) {
    assert.deepEqual(await outcome(fields), ["failed", "fetch got status 429: busy"]);
  }
  for (const fields of [{}, { status: 404 }]) await assert.rejects(outcome(fields), /busy/);
});

test("an abort fails the run, also before the request, unless its reason is a bug", async () => {
  const early = await start(() => Promise.reject(new Error("wrapped", { cause: AbortSignal.abort().reason })));
  const abort = (reason: unknown) => start(() => fetch(url, { signal: AbortSignal.abort(reason) }));
  assert.deepEqual([early.run().status, (await abort("stop")).run().error], ["failed", "fetch was aborted: stop"]);
  await assert.rejects(abort(new TypeError("bug")), /bug/);
});

test("an oversized body fails with the limit", async () => {
  for (const body of ["x".repeat(9e6), new Uint8Array((8 << 20) + 1)]) {
    const { run } = await start(() => fetch(url, { method: "POST", body }));
    assert.match(String(run().error), /limit of 8 MiB/);
  }
});

test("a function cannot fetch or set timers, and no code can connect", async () => {
  weir.handle("test/function", { input: weir.string }, async (_, api) => void (await (api === "fetch" ? keptFetch(url) : delay(1))));
  for (const api of ["fetch", "setTimeout"]) await assert.rejects(new Harness().invoke("test/function", "k", api), new RegExp(`${api} works only inside a workflow`));
  await assert.rejects(start(() => Promise.resolve().then(() => connect(23199, "127.0.0.1")).catch(String)), /tried to open a connection/);
  await assert.rejects(start(() => nodeFetch(url, { method: "POST", body: "a" }).catch(String)), /import @weir\/sdk\/testing before/);
});
