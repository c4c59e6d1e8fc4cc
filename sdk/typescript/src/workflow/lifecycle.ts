import type { Event, Kind } from "./protocol.ts";
import type { Step } from "./step.ts";

/** What the body has returned or thrown. */
export type Outcome = { value: unknown } | { error: unknown };

/** The rules that differ between editions: how a run is cancelled, and when it ends. */
export interface Lifecycle {
  /** Whether a wait that has lost a race stays open for its callbacks. */
  readonly runsAllCallbacks: boolean;
  /** Takes the promise of the body. */
  start(body: Promise<unknown>): void;
  /** Sees each later event first, with the step that it closes. It returns false to keep the result from that step. */
  receive(event: Event, step: Step | undefined): boolean;
  /** Returns the flags of a new step. Flag.Cancelled refuses it, and undefined refuses it without a command. */
  admit(kind: Kind, step: Step | undefined): number | undefined;
  /** Called when code starts or stops waiting for a sleep or signal. */
  touch?(step: Step): void;
  /** Called when all code is blocked. It returns true if it has let some continue. */
  proceed(): boolean;
  /** Returns the outcome if the run ends with this turn. */
  endTurn(): Outcome | undefined;
  /** Replaces the promise of a native Promise.all. */
  wrapAll?(all: Promise<unknown>, inputs: unknown[]): Promise<unknown>;

  // These apply to the calling code.
  cancelled(): boolean;
  /** Whether a cancellation should stop a map that starts now. */
  cancellable(): boolean;
  canMark(): boolean;
  shield<T>(body: () => T | Promise<T>): Promise<T>;
}
