// What workflows need to know about native promises. The engine and the test harness each implement it.

/** Edition 2 passes this from code to the async functions and callbacks that it starts. */
export interface Scope {
  readonly shielded: boolean;
  readonly handler?: { running: boolean } | undefined;
}

export interface PromiseHooks {
  /** In a microtask, the scope starts as it was at the await or the call of then. */
  scope(): Scope | undefined;
  setScope(scope: Scope | undefined): void;
  /** Returns the latest arrival of the promises that a settled one has waited for, or else that of its turn. */
  arrivalOf(promise: Promise<unknown>): number;
  /** Sets the arrival of the current turn, or of a promise that is about to settle. */
  setArrival(arrival: number, promise?: Promise<unknown>): void;
  /** Returns the promises that wait for a pending one through await, then, all or allSettled. */
  dependents(promise: Promise<unknown>): Promise<unknown>[];
  /** Counts the calls of resolve functions whose promise was already resolved. */
  lateResolves(): number;
  /** Wraps a call of the native all or allSettled, if the hooks cannot recognize one. */
  joining?<T>(combine: () => T): T;
}

export function inScope<T>(hooks: PromiseHooks, scope: Scope | undefined, body: () => T): T {
  const outer = hooks.scope();
  hooks.setScope(scope);
  try {
    return body();
  } finally {
    hooks.setScope(outer);
  }
}
