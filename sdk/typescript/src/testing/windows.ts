// A simple model of the server's windows, in which each window has its own copy of its panes.
// test/eventtime.test.ts compares it with the server's results.
import { endOfTime, noWatermark } from "../duration.ts";
import { rules } from "../edition.ts";
import type { Windows } from "../host.ts";
import { timings, type Window } from "../window.ts";
import { Calendar } from "./calendar.ts";
import { markOf } from "./chains.ts";
import { encodeKey, text } from "./formats.ts";
import type { Message } from "./invocation.ts";
import type { Timers } from "./timers.ts";

interface Contents {
  /** The bounds to report. In a count window they are times, not positions. */
  start: number;
  end: number;
  panes: Map<number, string>;
}

/** Runs a handler with the accumulator of a pane, and returns the new accumulator. */
type Invoke = (message: Message, accumulator?: string) => Promise<string | undefined>;

const gcd = (a: number, b: number): number => (b ? gcd(b, a % b) : a);

function union(start: number, end: number, others: Contents[]): Contents {
  return {
    start: Math.min(start, ...others.map((other) => other.start)),
    end: Math.max(end, ...others.map((other) => other.end)),
    panes: new Map(others.flatMap((other) => [...other.panes])),
  };
}

function partsOf({ panes }: Contents): string {
  const sorted = [...panes].sort(([a], [b]) => a - b);
  return `[${sorted.map(([, data]) => data).join()}]`;
}

function toHandler(name: string, message: Message): Message {
  return { ...message, source: undefined, headers: [[":handler", encodeKey(name)], ...(message.headers ?? [])] };
}

/** The windows of one address. */
export class KeyWindows {
  private readonly byEnd = new Map<number, Contents>();
  private readonly calendar?: Calendar;
  /** A session waits for its end, because a message at that time still joins it. */
  private readonly delay: number;
  private count = 0;

  constructor(
    private readonly spec: Windows,
    private readonly owner: string,
    private readonly timers: Timers,
    private readonly queue: Message[],
    private readonly late: Message[],
  ) {
    if (spec.kind === "calendar") this.calendar = new Calendar(spec);
    this.delay = spec.kind === "session" ? 1 : 0;
  }

  /** Handles a message to the default handler, or one of the windows' timers. */
  async receive(message: Message, now: number, invoke: Invoke): Promise<void> {
    const { type, mark } = message;
    if (mark?.obstacle) throw new Error(`${type} cannot add this result of ${mark.from} exactly once: ${mark.obstacle}`);
    if (!message.firing) return this.add({ ...message, mark: undefined }, Boolean(mark), now, invoke);
    const { end, timing } = message.firing;
    const window = this.byEnd.get(end);
    if (!window || (timing === "early" && this.closed(end, message, now))) return;
    const date = this.calendar ? `,"date":"${this.calendar.date(window.start)}"` : "";
    const bounds = `"start":${window.start},"end":${window.end}${date}`;
    const firing = (code: number): Message => {
      const value = encodeKey(`{${bounds},"timing":${code},"parts":${partsOf(window)}}`);
      return { ...message, type: `${type}#fire`, firing: undefined, value, eventTime: window.end - 1 };
    };
    const once = rules().countsFiringsOnce;
    if (this.spec.final && timing === (this.spec.lateness > 0 ? "expiry" : "onTime")) {
      this.queue.push({ ...firing(3), mark: once ? { stage: "final", from: type, hops: 0 } : undefined });
    }
    const next = once ? markOf(type, this.spec, timing) : undefined;
    if (timing !== "expiry") await invoke({ ...firing(timings.indexOf(timing)), mark: next });
    else if (next) await invoke({ ...firing(0), mark: next });
  }

  private due(end: number): number {
    return Math.min(end - 1 + this.delay, endOfTime);
  }

  private closed(end: number, { type }: Message, now: number): boolean {
    if (this.spec.kind === "count") return false;
    return this.spec.processingTime ? end <= now : this.due(end) <= this.timers.watermark(type);
  }

  private async add(message: Message, isResult: boolean, now: number, invoke: Invoke): Promise<void> {
    const { kind, size, lateness, processingTime, full } = this.spec;
    const time = processingTime ? now : message.eventTime;
    const at = kind === "count" ? this.count : time;
    const isLive = (end: number) => !this.closed(end + lateness, message, now);
    const sessions = kind === "session" ? [...this.byEnd.values()] : [];
    const merged = sessions.filter(({ start, end }) => isLive(end) && start <= at + size && at <= end);
    const assigned = [...this.assign(at, time, merged)];
    const windows = assigned.filter(([end]) => isLive(end));
    // The result of another window must be in time for all of its windows.
    const partly = kind === "session" ? !processingTime && !isLive(at) && !merged.some(({ start }) => start <= at) : windows.length < assigned.length;
    if (!windows[0] || (isResult && partly)) {
      if (rules().keepsLateRecords && !this.spec.handlesLate) this.late.push(message);
      return void (await invoke(toHandler("late", message)));
    }

    const pane = this.pane(at, merged);
    let data = await invoke(message, windows[0][1].panes.get(pane));
    if (full) data = (data ? `${data},` : "") + text(message.value!);
    this.count++;
    for (const { end } of merged) this.byEnd.delete(end);
    for (const [end, window] of windows) {
      window.panes.set(pane, data!);
      this.byEnd.set(end, window);
      if (kind !== "count" || end === this.count) this.schedule(end, message, now);
    }
    if (merged.length > 1 && !full) {
      const [{ type, key }, session] = [message, windows[0][1]];
      data = await invoke(toHandler("window-merge", { type, key, eventTime: at, value: encodeKey(partsOf(session)) }));
      session.panes = new Map([[pane, data!]]);
    }
  }

  /** Returns the pane that a message updates. An aggregating session has one. */
  private pane(at: number, sessions: Contents[]): number {
    const { size, slide, offset, full } = this.spec;
    const pane = this.calendar?.pane(at) ?? Math.floor((at - offset) / gcd(size, slide));
    const [earlier, later] = sessions.sort((a, b) => a.start - b.start);
    const joined = later && Math.floor(later.start / size) === pane ? later : earlier;
    return joined && !full ? [...joined.panes.keys()][0]! : pane;
  }

  private *assign(at: number, time: number, merged: Contents[]): Iterable<[end: number, Contents]> {
    const { kind, size, slide, offset } = this.spec;
    if (kind === "session") {
      const session = union(at, at + size, merged);
      yield [session.end, session];
      return;
    }
    if (this.calendar) {
      const pane = this.calendar.pane(at);
      for (let last = pane; last < pane + size; last++) {
        const [start, end] = [this.calendar.start(last + 1 - size), this.calendar.start(last + 1)];
        const skippedDay = end === this.calendar.start(last);
        if (!skippedDay) yield [end, union(start, end, [this.byEnd.get(end) ?? []].flat())];
      }
      return;
    }
    const someEnd = kind === "count" ? 0 : offset + size;
    for (let end = someEnd + (Math.floor((at - someEnd) / slide) + 1) * slide; end <= at + size; end += slide) {
      const existing = [this.byEnd.get(end) ?? []].flat();
      yield [end, kind === "count" ? union(time, time + 1, existing) : union(end - size, end, existing)];
    }
  }

  private schedule(end: number, cause: Message, now: number): void {
    const [{ kind, early, lateness, processingTime, final }, { type, key }] = [this.spec, cause];
    const set = (timing: Window["timing"] | "expiry", due: number, watermarkOf?: string) => {
      const sender = { type, key: text(key) };
      const message = { type, key, sender, value: null, eventTime: due - this.delay, firing: { end, timing } };
      this.timers.set({ due, watermarkOf, owner: this.owner, token: `\0${timing} ${end}`, message });
    };
    const closed = this.closed(end, cause, now);
    if (kind === "count") set("onTime", noWatermark, type); // due before any watermark advances
    else if (processingTime) set("onTime", end);
    else set(closed ? "late" : "onTime", this.due(end), type);
    if (lateness > 0 && (final || rules().countsFiringsOnce)) set("expiry", this.due(end + lateness), type);
    if (early > 0 && !closed) set("early", (Math.floor(now / early) + 1) * early);
  }
}
