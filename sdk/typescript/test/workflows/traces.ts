// The workflows of sdk/testdata/workflow-traces/README.md.
import * as weir from "@weir/sdk";
import { call, emit, svc, trace } from "./common.ts";

const mode = weir.config("mode", "none");

trace("sequence", async (wf, input) => {
  const response = await wf.request(svc, { path: "/charge", body: await call(wf, "a", input) });
  await wf.sleep(1000);
  wf.send("trace/fn", "b", response.bytes);
  return response.status;
});

trace("all", async (wf) => (await Promise.all(["a", "b", "c"].map((key) => wf.call("trace/fn", key)))).map((r) => r.text()).join(""));

trace("race", async (wf) => {
  const [a, b] = [call(wf, "a"), call(wf, "b")];
  emit(wf, await Promise.race([a, b]));
  return (await a) + (await b);
});

trace("branches", async (wf) => (await Promise.all(["a", "b"].map(async (key) => call(wf, `${key}2`, await call(wf, key))))).join(""));

trace("collect", async (wf, input) => {
  for (;;) {
    const value = (await Promise.race([wf.signal("item"), wf.sleep(1000)]))?.text() ?? "tick";
    if (value === "end") return input;
    if (value === "next") return wf.continueAsNew(`${input}+`);
    emit(wf, value);
  }
});

trace("either", async (wf) => {
  let values = "";
  for (let i = 0; i < 3; i++) values += (await Promise.race([wf.signal("a"), wf.signal("b")])).text();
  return values;
});

trace("reawait", async (wf) => {
  const signal = wf.signal("go");
  await Promise.race([signal, wf.sleep(1000)]);
  await call(wf, "a");
  return signal;
});

trace("deadline", async (wf) => {
  const deadline = wf.sleep(1000);
  for (let item; (item = await Promise.race([wf.signal("item"), deadline])); ) await call(wf, "a", item.text());
  return "late";
});

trace("saga", async (wf) => {
  try {
    await call(wf, "reserve");
    await Promise.race([wf.signal("go"), wf.sleep(1000)]);
    await call(wf, "charge");
    return "paid";
  } catch (error) {
    await wf.sleep(10);
    await call(wf, "release");
    throw error;
  }
});

trace("cleanup", async (wf) => {
  console.log("trace-log");
  try {
    await wf.call("trace/fn", "a").catch(() => undefined);
    return await call(wf, "b");
  } finally {
    emit(wf, "cleanup");
  }
});

trace("stable", async (wf) => {
  const start = Date.now();
  emit(wf, mode.get(wf));
  await call(wf, "a", [Math.random(), crypto.randomUUID(), performance.now(), Date()].join());
  emit(wf, mode.get(wf));
  await call(wf, "b", String(new Date().getTime() - start));
  return "ok";
});

trace("parent", (wf, input) => wf.call("trace/saga", "child", input));

for (const version of [1, 2]) trace("versions", (wf) => call(wf, "a").then(() => `v${version}`), version);

trace("broken", (wf, input) => {
  emit(wf, "before");
  if (input === "terminal") throw new weir.TerminalError(422, "refused");
  if (mode.get(wf) !== "fixed") throw new Error("a bug");
  return "ok";
});

const undo = (wf: weir.Workflow) => wf.sleep(10).then(() => call(wf, "undo"));

const checked = (wf: weir.Workflow) => call(wf, "a").then(() => (wf.cancelled ? undo(wf) : ""));

trace("checked", checked);

trace("joined", (wf) => Promise.allSettled([call(wf, "a"), wf.signal("go")]).then(() => undo(wf)));

trace("shielded", (wf) => wf.shield(() => undo(wf)).then(() => wf.signal("go")));

trace("parallel", (wf) => {
  const branch = async (key: string) => {
    try {
      await wf.sleep(1000);
    } finally {
      await call(wf, key);
      emit(wf, key);
    }
  };
  return Promise.all(["a", "b"].map(branch));
});

trace("busy", async (wf) => {
  const a = call(wf, "a");
  await Promise.race([wf.signal("go"), wf.sleep(1000)]).catch(() => emit(wf, "cancelled"));
  return a;
});

trace("early", async (wf, input) => {
  for (;;) {
    const waits = [wf.signal("a"), wf.signal("b")];
    await call(wf, "x");
    if (input) return wf.continueAsNew("");
    emit(wf, (await Promise.race(waits)).text());
  }
});

trace("beside", async (wf) => {
  const shield = wf.shield(() => undo(wf));
  await wf.signal("go");
  emit(wf, "shipped");
  return shield;
});

trace("adopted", (wf) => {
  const signal = wf.signal("go");
  return wf.shield(() => wf.sleep(10).then(() => signal));
});

trace("polling", async (wf) => {
  const loop = (async () => {
    for (;;) await call(wf, "a");
  })();
  await Promise.allSettled([wf.signal("go")]);
  emit(wf, "stopped");
  await loop;
});

trace("late", async (wf) => {
  const both = [wf.signal("go"), wf.sleep(10)];
  await call(wf, "a");
  return (await Promise.race(both)) ? "signal" : "timeout";
});

trace("watched", (wf) => {
  const both = [checked(wf), call(wf, "b").then(() => wf.signal("go"))] as const;
  return Promise.allSettled(both).then(() => both[1]);
});

trace("abort", (wf) => Promise.all([call(wf, "a").then(() => Promise.reject(new weir.CancelledError())), call(wf, "b")]).catch(() => undo(wf)));
