// The workflows of both.json, which behave the same in both editions.
import type * as weir from "@weir/sdk";
import { call, emit, trace } from "./common.ts";

const next = async (wf: weir.Workflow, name = "x") => (await wf.signal(name)).text();

const helpers: Record<string, (wf: weir.Workflow) => Promise<string | undefined>> = {
  promise: (wf) =>
    new Promise((resolve, reject) => {
      wf.signal("x").then((s) => resolve(s.text()), reject);
      wf.sleep(300).then(() => resolve(undefined), reject);
    }),
  flag: async (wf) => {
    let value;
    await Promise.race([(async () => void (value = await next(wf)))(), wf.sleep(300)]);
    return value;
  },
  value: (wf) => Promise.race([next(wf), wf.sleep(300)]),
  then: (wf) => Promise.race([wf.signal("x").then((s) => s.text()), wf.sleep(300)]),
  timeout: async (wf) => (await wf.signal("x", { timeout: 300 }))?.text(),
};

trace("helpers", async (wf, style) => {
  const got = [];
  for (let i = 0; i < 5; i++) {
    const value = await helpers[style]!(wf);
    if (value) got.push(value);
    else await wf.sleep(i ? 100 : 6000);
  }
  return got;
});

trace("select", async (wf, style) => {
  const tag = (signal: Promise<weir.StepResult>) => signal.then((s) => s.name + s.text());
  for (;;) {
    const waits = [wf.signal("a"), wf.signal("b")];
    if (style === "early") await wf.sleep(10);
    await call(wf, "work", await Promise.race(waits.map(tag)));
  }
});

trace("store", async (wf) => {
  const items: string[] = [];
  for (let i = 0; i < 4; i++) {
    await Promise.race([wf.signal("x").then((s) => items.push(s.text())), wf.sleep(300)]);
    await wf.sleep(1000);
  }
  return items;
});

trace("second", (wf) => helpers.flag!(wf).then(() => wf.sleep(1000)).then(() => next(wf)));

trace("prefetch", async (wf) => {
  emit(wf, await Promise.race([next(wf)]));
  void next(wf);
  await wf.sleep(10);
  return wf.continueAsNew("");
});

trace("pairs", async (wf, style) => {
  const pair = () => (style === "async" ? Promise.all([next(wf), next(wf)]) : Promise.all([wf.signal("x"), wf.signal("x")]).then((all) => all.map((s) => s.text())));
  return (await Promise.race([pair(), wf.sleep(1000)])) ?? pair();
});

trace("approval", async (wf) => {
  const approved = wf.signal("approved").then(() => "approved");
  const deadline = wf.sleep(4000).then(() => "expired");
  for (;;) {
    const outcome = await Promise.race([deadline, approved, wf.sleep(200)]);
    if (outcome) return outcome;
    await call(wf, "remind");
  }
});

trace("auction", async (wf, style) => {
  const end = new Date(wf.now + 5000);
  const deadline = wf.sleep(end);
  const races: Record<string, () => Promise<unknown>> = {
    plain: () => Promise.race([wf.signal("bid"), deadline]),
    then: () => Promise.any([deadline.then(() => ""), wf.signal("bid").then((s) => s)]),
    async: () => Promise.race([(async () => await deadline)(), (async () => await wf.signal("bid"))()]),
    timeout: () => wf.signal("bid", { timeout: end }),
  };
  const bids = [];
  for (let bid; (bid = await races[style]!()); await call(wf, "check")) bids.push(bid);
  return bids;
});

trace("finishers", async (wf) => {
  const [calls, deadline] = [[call(wf, "a"), call(wf, "b")], wf.sleep(1000)];
  await call(wf, "busy");
  return (await Promise.race([deadline, Promise.all(calls)])) ? "done" : "late";
});

trace("limited", (wf) => wf.map("abcd", async (key, i) => (await call(wf, key)) + i, { concurrency: 2 }));

trace("cart", async (wf) => {
  const items: string[] = [];
  let wake = (): void => undefined;
  void (async () => {
    for (; ; wake()) items.push(await next(wf));
  })();
  while (items.length < 3) await new Promise<void>((resolve) => (wake = resolve));
  return items;
});
