// Window functions. The server assigns messages to windows and fires them.
import { type Codec, type Input, json } from "./codec.ts";
import type { Context } from "./context.ts";
import { isJson, type Windows } from "./host.ts";
import { type FunctionOptions, type Handler, register } from "./registry.ts";
import { type State, WindowState } from "./state.ts";
import { synchronous } from "./step.ts";

export interface TimeWindowOptions {
  /** Shifts the windows; calendar windows on the local clock. Weeks that start on Sunday need -24 hours. */
  offsetMs?: number;
  /** Keeps a window until the watermark is this far past its end. A message meanwhile fires it again. */
  allowedLatenessMs?: number;
  /** Also fires the open windows that have changed, at this interval of processing time. */
  fireEarlyMs?: number;
  /** Assigns and fires the windows by the server's clock instead of event time. */
  processingTime?: boolean;
}

/** Consecutive windows of one size, aligned to the Unix epoch. */
export function tumbling(sizeMs: number, options?: TimeWindowOptions): Windows {
  return describe("sliding", sizeMs, sizeMs, options);
}

/** Overlapping windows of one size. A new one starts every slideMs. */
export function sliding(sizeMs: number, slideMs: number, options?: TimeWindowOptions): Windows {
  return describe("sliding", sizeMs, slideMs, options);
}

/** Windows that end when a key has had no message for gapMs. */
export function session(gapMs: number, options?: Omit<TimeWindowOptions, "offsetMs">): Windows {
  return describe("session", gapMs, 0, options);
}

/** The length of a calendar window. A week starts on Monday. */
export type CalendarUnit = NonNullable<Windows["unit"]>;

/** Consecutive windows that start at midnight in an IANA time zone. They follow daylight saving time. */
export function calendar(unit: CalendarUnit, zone: string, options?: TimeWindowOptions): Windows {
  return slidingCalendar(1, unit, zone, options);
}

/** Overlapping windows of `size` units. A new one starts with every unit. */
export function slidingCalendar(size: number, unit: CalendarUnit, zone: string, options?: TimeWindowOptions): Windows {
  const days = { day: 1, week: 7, month: 28, quarter: 28, year: 28 }[unit];
  if (!days) throw new RangeError("the calendar unit must be day, week, month, quarter or year");
  if (typeof zone !== "string") throw new TypeError('calendar windows need a time zone, such as "Europe/Berlin"');
  if (Math.abs(options?.offsetMs ?? 0) >= days * 86_400_000) {
    throw new RangeError(`the offset of these calendar windows must be shorter than ${days * 24} hours`);
  }
  return { ...describe("calendar", size, 1, options), unit, zone };
}

/** Windows that fire every `slide` messages, with up to the last `size` messages. */
export function count(size: number, slide: number = size): Windows {
  return describe("count", size, slide);
}

function describe(kind: Windows["kind"], size: number, slide: number, options: TimeWindowOptions = {}): Windows {
  const { offsetMs = 0, allowedLatenessMs = 0, fireEarlyMs = 0, processingTime = false, ...unknown } = options;
  for (const name in unknown) throw new TypeError(`"${name}" is not an option of windows`);
  for (const [name, n] of Object.entries({ size, slide, offsetMs, allowedLatenessMs, fireEarlyMs })) {
    if (!Number.isSafeInteger(n)) throw new RangeError(`the window's ${name} is ${n}; it must be an integer`);
  }
  if (size < 1 || (kind !== "session" && (slide < 1 || slide > size))) {
    throw new RangeError("a window needs a positive size, and a positive slide of at most that size");
  }
  return { kind, size, slide, offset: offsetMs, lateness: allowedLatenessMs, early: fireEarlyMs, processingTime };
}

export const timings = ["onTime", "early", "late"] as const;

/** One firing of a window. It covers all of the window's messages so far. */
export interface Window {
  /** Unix milliseconds. A count window spans its messages' times. */
  start: number;
  /** Exclusive. */
  end: number;
  timing: (typeof timings)[number];
  /** The local date on which a calendar window starts, such as "2026-03-29". */
  date?: string;
}

export interface WindowOptions<T, R> extends FunctionOptions<T> {
  windows: Windows;
  /** Receives a window's result, at every early, on-time and late firing. */
  fire?: (ctx: Context, window: Window, result: R) => void | Promise<void>;
  /** Receives a window's result once, when it can no longer change. Its timing is "onTime". Set fire, final or both. */
  final?: (ctx: Context, window: Window, result: R) => void | Promise<void>;
  /** Receives the messages whose windows have expired. By default they are only counted. */
  late?: Handler<T>;
}

/** Folds messages into an accumulator, which is stored as JSON. */
export interface Aggregation<T, A> extends WindowOptions<T, A> {
  initial: () => A;
  /** A JSON codec for the accumulator. The default is json(). */
  accumulator?: Codec<A>;
  /** Returns the accumulator with one more message. */
  add: (ctx: Context, accumulator: A, message: T) => A;
  /** Combines two accumulators. Only sliding and session windows need it. */
  merge?: (earlier: A, later: A) => A;
}

/** Registers a function that aggregates its messages. Register it before the window functions that it sends to. */
export function handleWindow<T, A>(type: string, options: Aggregation<T, A>): void {
  const { windows, initial, add, merge, accumulator = json<A>() } = options;
  if (!initial || !add || (!merge && windows?.slide !== windows?.size)) {
    throw new TypeError(`${type} needs initial and add, and for sliding or session windows also merge`);
  }
  if (!isJson(accumulator.format)) throw new TypeError(`the accumulator of ${type} needs a JSON codec`);
  const { load } = accumulator;
  const state = new WindowState(accumulator, specOf(options));
  const combine = (parts: A[]) =>
    (load ? parts.map((part) => load(part)) : parts).reduce((earlier, later) => synchronous(type, merge!(earlier, later)));
  declare(type, options, state, combine, (ctx, message) => {
    const stored = state.get(ctx);
    state.set(ctx, synchronous(type, add(ctx, stored === undefined ? initial() : stored, message)));
  });
  if (windows.kind === "session") {
    const pair = { input: partsOf<A[]>(state), states: options.states };
    register(`${type}#window-merge`, "internal", pair, (ctx, parts) => state.set(ctx, combine(parts)));
  }
}

/** Like handleWindow, but stores the messages, which must be JSON. fire receives them all, not sorted by time. */
export function handleFullWindow<T>(type: string, options: WindowOptions<T, T[]> & { input: Codec<T> }): void {
  if (!isJson(options.input?.format)) throw new TypeError(`the input of ${type} must be weir.json()`);
  const { load, json: format = options.input.format } = options.input;
  const state = new WindowState({ ...json<T>(), format }, { ...specOf(options), full: true });
  // Decoding each message on arrival keeps a bad one from failing its whole window.
  declare(type, options, state, (parts) => (load ? parts.map(load) : parts), ignore);
}

function specOf<T, R>({ windows, late, final }: WindowOptions<T, R>): Windows {
  return { ...windows, handlesLate: Boolean(late), ...(final && { final: true }) };
}

function ignore(): void {}

/** Decodes a message that contains stored parts, whose numbers follow the state's codec. */
function partsOf<T>({ stored }: State): Input<T> {
  return { read: (host) => host.input(stored.format) as T };
}

function declare<T, P, R>(
  type: string,
  options: WindowOptions<T, R>,
  state: WindowState<P>,
  combine: (parts: P[]) => R,
  add: Handler<T>,
): void {
  const { windows, input, states, fire, final, late = ignore } = options;
  if (!windows || !(fire ?? final)) throw new TypeError(`${type} needs windows and fire or final`);
  const eventTime = options.eventTime || (windows.kind !== "count" && !windows.processingTime);
  register(type, "write", { ...options, eventTime }, add).window = state;
  register(`${type}#late`, "internal", { input, states }, late);
  const firing = partsOf<{ start: number; end: number; timing: 0 | 1 | 2 | 3; date?: string; parts: P[] }>(state);
  register(`${type}#fire`, "internal", { input: firing, states }, (ctx, { start, end, timing, date, parts }) => {
    if (timing === 3 && !final) throw new Error("the window no longer has a final callback");
    const window = { start, end, timing: timings[timing === 3 ? 0 : timing], ...(date && { date }) };
    return (timing === 3 ? final : fire)?.(ctx, window, combine(parts));
  });
}
