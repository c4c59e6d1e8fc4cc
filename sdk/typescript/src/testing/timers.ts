// Timers and watermarks in the harness.
import { endOfTime, noWatermark } from "../duration.ts";
import { type Definition, definitions } from "../registry.ts";
import { lagOf } from "./chains.ts";
import type { Message } from "./invocation.ts";
import { compareRanks, plainTimer, type Rank } from "./ordered.ts";

/** A timer, or a message that waits for the watermark of an ordered function. */
export interface Timer {
  due: number;
  rank?: Rank;
  /** The function whose watermark fires the timer. Without it, the clock does. */
  watermarkOf?: string;
  owner: string;
  token: string;
  message: Message;
}

export class Timers {
  /** Ordered by due time and rank, and then by creation. */
  private pending: Timer[] = [];
  private readonly watermarks = new Map<string, number>();
  /** The watermark of the input, which those of the functions catch up with. */
  private target = noWatermark;
  /** By "UPSTREAM DOWNSTREAM"; see chain. */
  private readonly lags = new Map<string, number>();

  set(timer: Timer): void {
    if (timer.token) this.cancel(timer.owner, timer.token);
    this.pending.push(timer);
    this.pending.sort((a, b) => a.due - b.due || compareRanks(a.rank ?? plainTimer, b.rank ?? plainTimer));
  }

  hasWaitingMessage(owner: string): boolean {
    return this.pending.some((timer) => timer.owner === owner && timer.message.turn === "waited");
  }

  cancel(owner: string, token: string): void {
    this.pending = this.pending.filter((timer) => timer.owner !== owner || timer.token !== token);
  }

  watermark(type: string): number {
    return this.watermarks.get(type) ?? noWatermark;
  }

  /** Keeps the watermark of a window function behind that of one whose results wait for its allowed lateness. */
  chain(from: string, to: string, lag: number): void {
    this.lags.set(`${from} ${to}`, lag);
  }

  advanceWatermark(time: number): void {
    this.target = Math.max(this.target, time);
  }

  /** Removes the first processing-time timer that is due at that time. */
  nextByClock(now: number): Timer | undefined {
    return this.take((timer) => !timer.watermarkOf && timer.due <= now);
  }

  /** Advances the functions' watermarks, upstream first, until it can remove a due timer. */
  nextByWatermark(): Timer | undefined {
    const { order, cyclic } = eventTimeOrder();
    for (;;) {
      const timer = this.take(({ watermarkOf, due }) => !!watermarkOf && due <= this.watermark(watermarkOf));
      if (timer) return timer;
      const reached = this.watermark(order[0] ?? "");
      if (this.advanceOne(order, reached)) continue;
      const first = cyclic ? this.pending.find(({ watermarkOf, due }) => watermarkOf && due > reached) : undefined;
      if (!this.advanceOne(order, Math.min(this.target, first?.due ?? Infinity))) return undefined;
    }
  }

  /** Advances the first function that is behind a limit, and reports whether there is one. */
  private advanceOne(order: string[], limit: number): boolean {
    for (const [index, type] of order.entries()) {
      for (const from of order.slice(0, index)) {
        const spec = definitions.get(from)!.window?.windows;
        const lag = spec?.final && spec.lateness > 0 ? lagOf(spec) : this.lags.get(`${from} ${type}`);
        if (lag && this.watermark(from) < endOfTime) limit = Math.min(limit, this.watermark(from) - lag);
      }
      if (this.watermark(type) < limit) {
        this.watermarks.set(type, limit);
        return true;
      }
      // A session fires 1 ms after the event time of its results, which must not be late.
      const firings = this.pending.filter(({ watermarkOf, message }) => watermarkOf === type && message.firing);
      if (firings[0]?.message.eventTime === limit) limit--;
    }
    return false;
  }

  private take(isDue: (timer: Timer) => boolean): Timer | undefined {
    const index = this.pending.findIndex(isDue);
    return index < 0 ? undefined : this.pending.splice(index, 1)[0];
  }
}

function eventTimeOrder(): { order: string[]; cyclic: boolean } {
  const [order, seen] = [[] as string[], new Set<string>()];
  let cyclic = false;
  const visit = ({ type, eventTime }: Definition) => {
    cyclic ||= seen.has(type) && !order.includes(type);
    if (!eventTime || seen.has(type)) return;
    seen.add(type);
    for (const other of definitions.values()) if (eventTime.after.includes(other.type)) visit(other);
    order.push(type);
  };
  definitions.forEach(visit);
  return { order, cyclic };
}
