// The workflows of traces.json, which covers what only JavaScript has.
import * as weir from "@weir/sdk";
import "./both.ts";
import { call, emit, trace } from "./common.ts";
import "./traces.ts";

const text = (result: weir.StepResult) => result.text();

const races: Record<string, (wf: weir.Workflow) => Promise<string | undefined>> = {
  then: (wf) => Promise.race([wf.signal("item").then(text).finally(String), wf.sleep(1000)]),
  nested: (wf) => Promise.any([Promise.all([wf.signal("item")]).then(([item]) => item.text()), wf.sleep(1000)]),
  pair: (wf) => Promise.race([Promise.all([wf.signal("item"), wf.signal("item")]).then((items) => items.map(text).join("")), wf.sleep(1000)]),
  async: (wf) => Promise.race([(async () => text(await wf.signal("item")))(), wf.sleep(1000)]),
};

trace("remind", async (wf, race) => {
  for (;;) {
    const item = await races[race]!(wf);
    if (item) return item;
    await call(wf, "remind");
  }
});

trace("order", async (wf) => {
  const [signal, timer] = [wf.signal("go"), wf.sleep(1000).then(() => "late")];
  await call(wf, "a");
  return Promise.race([signal.then(text), timer]);
});

trace("quorum", async (wf) => ({ votes: await Promise.all([wf.signal("vote"), wf.signal("vote")]) }));

trace("any", (wf) => Promise.any([wf.call("trace/fn", "a"), call(wf, "b")]));

trace("settled", async (wf) => {
  const results = await Promise.allSettled([wf.call("trace/fn", "a"), wf.call("trace/fn", "b")]);
  return results.map((r) => (r.status === "fulfilled" ? r.value.text() : (r.reason as weir.CallError).status)).join();
});

trace("later", async (wf) => {
  const b = call(wf, "b");
  void wf.call("trace/fn", "c");
  await call(wf, "a");
  return b.catch(() => "caught");
});

trace("callback", async (wf) => {
  await Promise.race([call(wf, "a"), wf.sleep(1000).then(() => emit(wf, "timer"))]);
  return wf.signal("end");
});

const count = weir.value("count", weir.int);

const mistakes: Record<string, (wf: weir.Workflow) => unknown> = {
  foreign: (wf) => Promise.race([wf.signal("never"), Promise.resolve()]).then(() => new Promise(String)),
  rejection: (wf) => [Promise.reject(new TypeError("a bug")), wf.sleep(1)][1],
  unawaited: (wf) => ({ total: wf.call("trace/fn", "a") }),
  continuation: (wf) => void wf.continueAsNew(""),
  key: (wf) => wf.call("trace/fn", 5 as never),
  sleep: (wf) => wf.sleep(NaN),
  edition: (wf) => wf.onSignal("a", String),
  concurrency: (wf) => wf.map([], String, { concurrency: 0 }),
  keyless: (wf) => wf.child("trace/fn"),
  state: (wf) => count.get(wf as never),
};

trace("mistake", (wf, name) => mistakes[name]!(wf));

trace("random", async (wf) => {
  const draw = () => [Math.random(), Math.random(), crypto.randomUUID(), crypto.randomUUID()];
  const first = draw();
  await wf.sleep(new Date(wf.now + 5));
  return new Set([...first, ...draw()]).size;
});

weir.workflow("trace/typed", { input: weir.int }, (_, n) => n + 1);

// These two are for cmd/weir/internal/tsbuild.
trace("bytes", () => crypto.getRandomValues(new Uint8Array(8)));

trace("large", async (wf, size) => {
  const data = new Uint8Array(Number(size));
  await Promise.race([wf.signal("end"), wf.sleep(1000)]);
  return data.length;
});

trace("loser", async (wf, input) => {
  const next = async () => (await wf.signal("item")).text();
  const first = next();
  await Promise.race([first, wf.sleep(1000)]);
  await wf.sleep(1000);
  if (input === "await") emit(wf, await first);
  if (input === "race") emit(wf, await Promise.race([first]));
  return input === "return" ? "" : next();
});
