// A simple model of the server's windows, in which each window has its own copy of its panes.
// test/eventtime.test.ts compares it with the server's results.
import { endOfTime, noWatermark } from "../duration.ts";
import type { Windows } from "../host.ts";
import { timings, type Window } from "../window.ts";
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

function toHandler(name: string, message: Message): Message {
  return { ...message, source: undefined, headers: [[":handler", encodeKey(name)], ...(message.headers ?? [])] };
}

/** The windows of one address. */
export class KeyWindows {
  private readonly byEnd = new Map<number, Contents>();
  private count = 0;

  constructor(
    private readonly spec: Windows,
    private readonly owner: string,
    private readonly timers: Timers,
  ) {}

  /** Handles a message to the default handler, or one of the windows' timers. */
  async receive(message: Message, now: number, invoke: Invoke): Promise<void> {
    if (!message.firing) return this.add(message, now, invoke);
    const { end, timing } = message.firing;
    const window = this.byEnd.get(end);
    if (!window || (timing === "early" && this.closed(end, message, now))) return;
    const parts = [...window.panes].sort(([a], [b]) => a - b).map(([, data]) => data);
    const bounds = `"start":${window.start},"end":${window.end}`;
    const value = encodeKey(`{${bounds},"timing":${timings.indexOf(timing)},"parts":[${parts.join()}]}`);
    await invoke(toHandler("fire", { ...message, value, eventTime: window.end - 1 }));
  }

  private closed(end: number, { type }: Message, now: number): boolean {
    if (this.spec.kind === "count") return false;
    return this.spec.processingTime ? end <= now : Math.min(end - 1, endOfTime) <= this.timers.watermark(type);
  }

  private async add(message: Message, now: number, invoke: Invoke): Promise<void> {
    const { kind, size, slide, offset, lateness, processingTime, full } = this.spec;
    const time = processingTime ? now : message.eventTime;
    const at = kind === "count" ? this.count : time;
    const isLive = (end: number) => !this.closed(end + lateness, message, now);
    const sessions = kind === "session" ? [...this.byEnd.values()] : [];
    const merged = sessions.filter(({ start, end }) => isLive(end) && start <= at + size && at <= end);
    const windows = [...this.assign(at, time, merged)].filter(([end]) => isLive(end));
    if (!windows[0]) return void (await invoke(toHandler("late", message)));

    const pane = Math.floor((at - offset) / gcd(size, slide));
    let data = await invoke(message, windows[0][1].panes.get(pane));
    if (full) data = (data ? `${data},` : "") + text(message.value!);
    this.count++;
    for (const { end } of merged) this.byEnd.delete(end);
    for (const [end, window] of windows) {
      window.panes.set(pane, data!);
      this.byEnd.set(end, window);
      if (kind !== "count" || end === this.count) this.schedule(end, message, now);
    }
  }

  private *assign(at: number, time: number, merged: Contents[]): Iterable<[end: number, Contents]> {
    const { kind, size, slide, offset } = this.spec;
    if (kind === "session") {
      const session = union(at, at + size, merged);
      yield [session.end, session];
      return;
    }
    const someEnd = kind === "count" ? 0 : offset + size;
    for (let end = someEnd + (Math.floor((at - someEnd) / slide) + 1) * slide; end <= at + size; end += slide) {
      const existing = [this.byEnd.get(end) ?? []].flat();
      yield [end, kind === "count" ? union(time, time + 1, existing) : union(end - size, end, existing)];
    }
  }

  private schedule(end: number, cause: Message, now: number): void {
    const [{ kind, early, processingTime }, { type, key }] = [this.spec, cause];
    const set = (timing: Window["timing"], due: number, watermarkOf?: string) => {
      const sender = { type, key: text(key) };
      const message = { type, key, sender, value: null, eventTime: due, firing: { end, timing } };
      this.timers.set({ due, watermarkOf, owner: this.owner, token: `\0${timing} ${end}`, message });
    };
    const closed = this.closed(end, cause, now);
    if (kind === "count") set("onTime", noWatermark, type); // due before any watermark advances
    else if (processingTime) set("onTime", end);
    else set(closed ? "late" : "onTime", Math.min(end - 1, endOfTime), type);
    if (early > 0 && !closed) set("early", (Math.floor(now / early) + 1) * early);
  }
}
