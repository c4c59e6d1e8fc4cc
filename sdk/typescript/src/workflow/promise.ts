// Promises that know whether any code still waits for them. A native promise that has lost a race
// looks like any other, so it would consume a signal that the workflow never sees.
import type { Losers } from "./losers.ts";

/** What a promise gets its result from: other promises, or a step. */
export interface Producer {
  /** Called if the result may have become wanted or unwanted. */
  reconsider(): void;
}

/** The step of a sleep or signal. */
export interface Source extends Producer {
  /** Empty for a sleep. */
  readonly name: string;
  /** The position of its result among the run's results, or 0 if it has none. */
  readonly arrival: number;
  /** A signal that has arrived, but that no code can see yet. */
  readonly held?: unknown;
  /** Resolves the step with that signal. The result resolves after all consequences have run. */
  expedite(): Promise<void>;
}

/** The promise of a sleep or signal, or one that is derived from it with then or a combinator. */
export class Tracked<T> implements Promise<T>, Producer {
  static readonly [Symbol.species] = Promise; // for finally
  declare readonly catch: Promise<T>["catch"];
  declare readonly finally: Promise<T>["finally"];
  declare readonly [Symbol.toStringTag]: string;

  /** The promises that are derived from this one. It is undefined until there is one. */
  private consumers: Tracked<unknown>[] | undefined;
  private hasCallback = false;
  /** Whether it needs all of its producers. */
  joins = false;

  constructor(
    readonly native: Promise<T>,
    /** Undefined after close. */
    private producers: Producer[] | undefined,
    /** Undefined if a combinator lies in between. */
    readonly source?: Source,
  ) {}

  // await calls this too, because the object is not a native promise.
  then<A = T, B = never>(
    fulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const derived = new Tracked(this.native.then(fulfilled, rejected), [this], this.source);
    this.hasCallback = true;
    this.feed(derived);
    return derived;
  }

  feed(consumer: Tracked<unknown>): void {
    if (!this.producers) return;
    this.prune();
    (this.consumers ??= []).push(consumer);
    this.reconsider();
  }

  /**
   * Returns false if the result would only reach combinators that have already settled. If `byCallbacks`
   * is true, a callback on the way there counts as a use.
   */
  wanted(byCallbacks: boolean): boolean {
    if (!this.producers) return false;
    if (!this.consumers || (byCallbacks && this.hasCallback)) return true;
    return this.consumers.findLast((consumer) => consumer.wanted(byCallbacks)) !== undefined;
  }

  /** Returns true if the result would reach code now, and not only a Promise.all that lacks another result. */
  demanded(): boolean {
    const missing = (producer: Producer) => producer instanceof Tracked && producer.source?.arrival === 0;
    return this.consumers?.some((consumer) => consumer.wanted(false) && !(consumer.joins && consumer.producers!.findLast(missing))) ?? false;
  }

  /** Whether it is the result of a callback that has got a signal, and nothing has asked for it so far. */
  get unread(): boolean {
    return !this.consumers && !!this.producers && !!this.source?.name && !this.source.held;
  }

  reconsider(): void {
    if (this.producers) for (const producer of this.producers) producer.reconsider();
  }

  /** Marks the promise as settled. It also breaks the reference cycles, which saves garbage collections. */
  close(): void {
    this.producers = this.consumers = undefined;
  }

  /** Keeps the list short for a promise that takes part in one race after another. */
  private prune(): void {
    while (this.consumers?.length && !this.consumers.at(-1)!.producers) this.consumers.pop();
  }
}

Object.setPrototypeOf(Tracked.prototype, Promise.prototype);

export const ignore = (): void => undefined;

type Combinator = (this: unknown, inputs: Iterable<unknown>) => Promise<unknown>;
type Combinators = Record<"all" | "allSettled" | "any" | "race", Combinator>;

const { all, allSettled, any, race } = Promise as Combinators;

export const nativeCombinators: Combinators = { all, allSettled, any, race };

/** Returns the input of a race whose result arrived first, if any has arrived. */
function earliest(inputs: Tracked<unknown>[]): Tracked<unknown> | undefined {
  const [first, ...later] = inputs.filter(({ source }) => source?.arrival).sort((a, b) => a.source!.arrival - b.source!.arrival);
  for (const { unread, source } of later) {
    if (unread) console.warn(`a then callback has taken signal "${source!.name}", and its promise loses a race; await it, or race wf.signal itself`);
  }
  first?.native.catch(ignore); // the race may start later
  return first;
}

/**
 * Returns combinators that track their inputs, and otherwise leave the work to the native ones. An async
 * function cannot be tracked. Races of such functions go through `losers`. A Promise.all that has failed
 * rejects after the promise that `join` returns, if any.
 */
export function trackingCombinators(
  losers: () => Losers | undefined,
  raceDecided: () => void,
  join: (error: unknown, inputs: unknown[]) => Promise<void> | undefined,
): Combinators {
  const wrap = (combinator: Combinator): Combinator =>
    function (iterable) {
      const inputs = [...iterable];
      const tracked = inputs.filter((input) => input instanceof Tracked);
      const racing = combinator === race || combinator === any;
      if (tracked.length === 0 && !racing) return combinator.call(this, inputs);
      const first = racing ? earliest(tracked) : undefined;
      const natives = (first ? [first, ...inputs.filter((input) => input !== first)] : inputs).map((input) => (input instanceof Tracked ? input.native : input));
      const combine = () => combinator.call(this, natives);
      const start = () => (first?.source!.held ? first.source.expedite().then(combine) : combine());
      const untracked = racing ? inputs.filter((input): input is Promise<unknown> => input instanceof Promise && !(input instanceof Tracked)) : [];
      const combined = (untracked.length > 0 ? losers()?.race(untracked, start) : undefined) ?? start();
      const decide = () => {
        if (racing) raceDecided();
        result.reconsider();
        result.close();
        return combined;
      };
      const result = new Tracked(combined.then(decide, decide), tracked);
      result.joins = !racing;
      for (const input of tracked) input.feed(result);
      return result;
    };
  const joiningAll: Combinator = function (inputs) {
    const result = all.call(this, inputs);
    return result.catch((error: unknown) => join(error, [...inputs])?.then(() => result) ?? result);
  };
  return { all: wrap(joiningAll), allSettled: wrap(allSettled), any: wrap(any), race: wrap(race) };
}
