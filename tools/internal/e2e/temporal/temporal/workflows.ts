import * as wf from "@temporalio/workflow";
import type { Input } from "../driver.ts";
import type { activities } from "./system.ts";

const options = { startToCloseTimeout: 600_000, retry: { maximumAttempts: 3, initialInterval: 50 } };
// A saga has to know whether its cancelled activity took effect.
const { call } = wf.proxyActivities<typeof activities>({ ...options, cancellationType: "WAIT_CANCELLATION_COMPLETED" });
const withDefaults = wf.proxyActivities<typeof activities>(options);
const { echo } = wf.proxyLocalActivities<typeof activities>(options);

const range = (n: number): number[] => [...Array(n).keys()];

function onSignal(name: string, handler: (value: number) => unknown): void {
  wf.setHandler(wf.defineSignal<[number]>(name), async (value) => void (await handler(value)));
}

/** Appends a signal's values to the returned array. */
function inbox(name: string, values: number[] = []): number[] {
  onSignal(name, (value) => values.push(value));
  return values;
}

async function next(values: number[]): Promise<number> {
  await wf.condition(() => values.length > 0);
  return values.shift()!;
}

/** Runs two items at a time, starts none after an error, and waits for those in progress. */
async function pool<T>(count: number, work: (n: number) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  const errors: unknown[] = [];
  const items = range(count).values();
  const worker = async () => {
    for (const n of items) if (errors.length === 0) results[n] = await work(n);
  };
  await Promise.all(range(2).map(() => worker().catch((error) => errors.push(error))));
  if (errors.length > 0) throw errors[0];
  return results;
}

// Requests and timers

export const sequence = async ({ id }: Input) => (await call(id, "a")) + (await call(id, "b"));

export const fallback = ({ id }: Input) => call(id, "a").catch(() => call(id, "b"));

export async function parallel({ id }: Input) {
  const results = await Promise.allSettled(["a", "b", "c"].map((name) => call(id, name)));
  return results.map((r) => (r.status === "fulfilled" ? r.value : r.status));
}

export const failFast = ({ id }: Input) => Promise.all([call(id, "a"), call(id, "b")]);

export async function hedge({ id, tick }: Input) {
  const first = call(id, "a");
  return (await Promise.race([first, wf.sleep(tick)])) ?? Promise.any([first, call(id, "b")]);
}

export async function poll({ id, tick }: Input) {
  for (let n = 0; ; n++) {
    try {
      await call(id, `poll${n}`);
      return n;
    } catch {
      await wf.sleep(tick);
    }
  }
}

export const refund = ({ id }: Input) => withDefaults.call(id, "refund");

// Compensation

export async function saga({ id }: Input) {
  const booked: string[] = [];
  try {
    for (const part of ["car", "hotel", "flight"]) {
      await call(id, part);
      booked.unshift(part);
    }
    return "booked";
  } catch (error) {
    await wf.CancellationScope.nonCancellable(async () => {
      for (const part of booked) await call(id, `undo-${part}`).catch(() => wf.log.warn("compensation failed"));
    });
    throw error;
  }
}

export async function shielded({ id }: Input) {
  await wf.CancellationScope.nonCancellable(async () => {
    await call(id, "debit");
    await call(id, "credit");
  });
  return call(id, "notify");
}

export async function cleanup({ id }: Input) {
  try {
    await call(id, "open");
    return await next(inbox("done"));
  } finally {
    await wf.CancellationScope.nonCancellable(() => call(id, "close"));
  }
}

export async function lock({ id, tick }: Input) {
  try {
    return (await Promise.race([call(id, "acquire"), wf.sleep(tick)])) ? await call(id, "work") : "timeout";
  } finally {
    await wf.CancellationScope.nonCancellable(() => call(id, "release"));
  }
}

// Signals

export async function approval({ id, tick }: Input) {
  const approvals = inbox("approve");
  await call(id, "ask");
  if (!(await wf.condition(() => approvals.length > 0, tick))) return "expired";
  await call(id, `pay${approvals[0]}`);
  return approvals[0];
}

export async function reminder({ id, tick }: Input) {
  const approvals = inbox("approve");
  const outcome = wf.condition(() => approvals.length > 0, 2 * tick).then((ok) => (ok ? "approved" : "expired"));
  if (!(await Promise.race([outcome, wf.sleep(tick)]))) await call(id, "remind");
  return outcome;
}

export async function auction({ id, tick }: Input) {
  const bids: number[] = [];
  let open = true;
  onSignal("bid", (bid) => open && bids.push(bid));
  void wf.sleep(tick).then(() => (open = false));
  for (let n = 0; ; n++) {
    await wf.condition(() => n < bids.length || !open);
    if (n === bids.length) return bids;
    await call(id, `check${bids[n]}`);
  }
}

export async function subscription({ id, tick }: Input) {
  let active = true;
  let charges = 0;
  onSignal("unsubscribe", () => (active = false));
  await wf.condition(() => !active, tick);
  while (active) {
    await call(id, `charge${++charges}`);
    await wf.sleep(tick);
  }
  return charges;
}

export async function receiveWithin({ id, tick }: Input) {
  const values = inbox("x");
  for (let n = 0; n < 2; ) {
    if (await wf.condition(() => n < values.length, tick)) n++;
    else await call(id, "work");
  }
  return values.slice(0, 2);
}
export { receiveWithin as receiveRace, receiveWithin as receiveFlag, receiveWithin as receiveValue };

export async function firstSignal({ id }: Input) {
  let first: string | undefined;
  for (const name of ["yes", "no"]) onSignal(name, () => (first ??= name));
  await call(id, "prepare");
  await wf.condition(() => first !== undefined);
  return first;
}

export async function debounce({ id, tick }: Input) {
  const edits = inbox("edit");
  let edit = await next(edits);
  while (await wf.condition(() => edits.length > 0, tick)) edit = edits.shift()!;
  await call(id, `save${edit}`);
  return edit;
}

export async function listener() {
  const items = inbox("add");
  await wf.condition(() => items.length >= 2);
  return items;
}

// Handlers

export async function cart({ id }: Input) {
  const items = inbox("add");
  wf.setHandler(wf.defineQuery<number[]>("items"), () => items);
  await wf.condition(() => items.length >= 2);
  await call(id, "order");
  return items;
}

export async function account() {
  let balance = 4;
  wf.setHandler(wf.defineUpdate<number, [number]>("take"), (amount) => (balance -= amount), {
    validator(amount) {
      if (amount > balance) throw new Error("insufficient funds");
    },
  });
  await next(inbox("close"));
  return balance;
}

export async function mutex({ id }: Input) {
  let total = 0;
  let locked = false;
  wf.setHandler(wf.defineUpdate<number, [number]>("add"), async (value) => {
    while (locked) await wf.condition(() => !locked);
    locked = true;
    try {
      await call(id, `add${value}`);
      return (total += value);
    } finally {
      locked = false;
    }
  });
  await next(inbox("close"));
  await wf.condition(wf.allHandlersFinished);
  return total;
}

export async function handlers({ id }: Input) {
  const done: number[] = [];
  onSignal("job", async (job) => {
    await call(id, `job${job}`);
    done.push(job);
  });
  await next(inbox("close"));
  await wf.condition(wf.allHandlersFinished);
  return done;
}

export async function unfinished({ id }: Input) {
  wf.setHandler(wf.defineUpdate<number>("job"), async () => (await call(id, "job")).length);
  await next(inbox("close"));
  return 0;
}

export async function impureQuery() {
  let n = 0;
  wf.setHandler(wf.defineQuery<number>("next"), () => ++n);
  await next(inbox("close"));
  return n;
}

// Continue-as-new, batches and children

export async function continued(input: Input, unread: number[] = []) {
  if (input.n >= 6) return input.n;
  const value = await next(inbox("add", unread));
  await call(input.id, `add${value}`);
  if (wf.CancellationScope.current().consideredCancelled) throw new wf.CancelledFailure("cancelled");
  return wf.continueAsNew({ ...input, n: input.n + value }, unread);
}

export async function pages(input: Input) {
  if (input.n === 3) return input.n;
  await call(input.id, `page${input.n}`);
  return wf.continueAsNew({ ...input, n: input.n + 1 });
}

export const limited = ({ id }: Input) => pool(4, (n) => call(id, `item${n}`));

export async function invoice({ id, n }: Input) {
  await call(id, `bill${n}`);
  return n;
}

export const batch = (input: Input) => pool(5, (n) => wf.executeChild(invoice, { args: [{ ...input, n }] }));

export async function billing(input: Input) {
  const results: unknown[] = [];
  const workflowId = `${input.id}-invoice`;
  for (const n of [1, 2, 3]) results.push(await wf.executeChild(invoice, { workflowId, args: [{ ...input, n }] }).catch(() => "unpaid"));
  return results;
}

export const childSaga = (input: Input) => wf.executeChild(saga, { args: [input] });

export async function orphan(input: Input) {
  await wf.startChild(sequence, { args: [input] });
  await next(inbox("close"));
  return 0;
}

export const fanOut = async () => (await Promise.all(range(1000).map((n) => echo(n)))).reduce((a, b) => a + b);
