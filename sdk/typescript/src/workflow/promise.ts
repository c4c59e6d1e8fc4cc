// Promises that know whether any code still waits for them. A native promise that has lost a race
// looks like any other, so it would consume a signal that the workflow never sees.
import type { Step } from "./step.ts";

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
  /** Only for the result of a combinator: whether it needs all of its producers. */
  joins?: boolean;

  constructor(
    readonly native: Promise<T>,
    /** Undefined after close. */
    private producers: Producer[] | undefined,
    /** Undefined if a combinator lies in between. */
    readonly source?: Step,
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
  demanded(byCallbacks: boolean): boolean {
    if (byCallbacks && this.hasCallback) return true;
    return this.consumers?.some((consumer) => consumer.wanted(byCallbacks) && !consumer.lacksInput()) ?? false;
  }

  /** Returns the held signals that it waits for, unless it also needs a sleep or signal that is incomplete. */
  heldSignals(): Step[] {
    if (this.source) return this.source.held ? [this.source] : [];
    if (!this.producers || this.joins === false || this.lacksInput()) return [];
    return this.producers.flatMap((producer) => (producer as Tracked<unknown>).heldSignals());
  }

  private lacksInput(): boolean {
    return !!this.joins && this.producers!.findLastIndex((producer) => (producer as Tracked<unknown>).source?.arrival === 0) >= 0;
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

export type Combinator = (this: unknown, inputs: Iterable<unknown>) => Promise<unknown>;
export type Combinators = Record<"all" | "allSettled" | "any" | "race", Combinator>;

const { all, allSettled, any, race } = Promise as Combinators;

export const nativeCombinators: Combinators = { all, allSettled, any, race };

export const nativeOf = (input: unknown): unknown => (input instanceof Tracked ? input.native : input);
