// Promises that know whether any code still waits for them. A native promise that has lost a race
// looks like any other, so it would consume a signal that the workflow never sees.

/** What a promise gets its result from: other promises, or a step. */
export interface Producer {
  /** Called if the result may have become wanted or unwanted. */
  reconsider(): void;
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

  constructor(
    readonly native: Promise<T>,
    /** Undefined after close. */
    private producers: Producer[] | undefined,
  ) {}

  // await calls this too, because the object is not a native promise.
  then<A = T, B = never>(
    fulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const derived = new Tracked(this.native.then(fulfilled, rejected), [this]);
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

/**
 * Returns combinators that track their inputs, and otherwise leave the work to the native ones. An async
 * function cannot be tracked. `loserFinished` is called if one returns a value after it has lost a race.
 */
export function trackingCombinators(loserFinished: () => void): Combinators {
  const wrap = (combinator: Combinator): Combinator =>
    function (iterable) {
      const inputs = [...iterable];
      const tracked = inputs.filter((input) => input instanceof Tracked);
      const racing = combinator === race || combinator === any;
      if (tracked.length === 0 && !racing) return combinator.call(this, inputs);
      const combined = combinator.call(this, inputs.map((input) => (input instanceof Tracked ? input.native : input)));
      let decided = false;
      const decide = () => {
        decided = true;
        result.reconsider();
        result.close();
        return combined;
      };
      const result = new Tracked(combined.then(decide, decide), tracked);
      for (const input of inputs) {
        if (input instanceof Tracked) input.feed(result);
        else if (racing && input instanceof Promise) input.then((value) => decided && value !== undefined && loserFinished(), ignore);
      }
      return result;
    };
  return { all: wrap(all), allSettled: wrap(allSettled), any: wrap(any), race: wrap(race) };
}
