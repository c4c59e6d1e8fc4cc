// The module's edition. sdk/abi/edition.go lists the same differences for the server.

/** The differences between editions. Code tests these instead of comparing numbers. */
export interface Rules {
  readonly edition: number;
  /** A value that JSON would change is kept exactly or fails. */
  readonly exactJson: boolean;
  /** Chained windows count the repeated firings of a window once. */
  readonly countsFiringsOnce: boolean;
  /** The records that a window drops as late are kept for recovery. */
  readonly keepsLateRecords: boolean;
  /** A function can stream a response and cancel a service call. */
  readonly extendsCalls: boolean;
  /** A cancelled workflow run can make steps only in a shield. */
  readonly scopesCancellation: boolean;
  /** Each call of a child workflow starts a new run. */
  readonly restartsChildren: boolean;
  /** A cancellation clears a workflow's timers, and never calls them early. */
  readonly clearsTimers: boolean;
  /** A signal stays with the code that received it, even if that has lost a race. */
  readonly keepsSeenSignals: boolean;
  /** A run that continues as new must take its input after its running handlers have finished. */
  readonly continuesAfterHandlers: boolean;
  /** A workflow can use the global fetch and timers. */
  readonly hasFetch: boolean;
  /** A read-only handler can reply with a list. */
  readonly followsLists: boolean;
  /** Each request of a workflow has a new Idempotency-Key, unless the code sets one. */
  readonly keepsOwnKeys: boolean;
  /** A fetch with an unknown outcome fails even if its last attempt got a response. */
  readonly strictOutcomes: boolean;
  /** Dates, sorting and the toLocale methods have the results of Node.js, or throw. */
  readonly matchesNode: boolean;
}

let declared: number | undefined;
let expected: Rules | undefined;
let inUse: Rules | undefined;
let ofRun: Rules | undefined;

/** The engine sets changed, to follow the rules in its own code. */
export const observer: { changed?: (rules: Rules) => void } = {};

/**
 * Declares the edition that the module is written for; see `weir help editions`. The default is 1. Call it
 * at the top level. It applies to the whole module, including earlier declarations and imported files.
 */
export function edition(n: 1 | 2 | 3): void {
  const refuse = (reason: string) => new Error(`weir.edition(${JSON.stringify(n)}): ${reason}`);
  if (n !== 1 && n !== 2 && n !== 3) throw refuse("this SDK has editions 1 to 3; use one of them, or update the SDK");
  if (declared && declared !== n) throw refuse(`the module already declares edition ${declared}; remove one declaration`);
  if (inUse && inUse.edition !== n) {
    throw refuse(`code has already run in edition ${inUse.edition}; move the call to the top of the first file that is imported`);
  }
  if (observer.changed && matchesNode() !== rulesOf(n).matchesNode) {
    throw refuse("the build must know the edition before imports run; declare it once, with a number and without a condition");
  }
  declared = n;
  expectEdition(n);
}

/** Sets the edition of the built-ins, which imported packages can call before the declaration. */
export function expectEdition(n: number): void {
  expected = rulesOf(n);
  observer.changed?.(expected);
}

/** Unlike rules, this does not fix the edition. */
export const matchesNode = () => (ofRun ?? inUse ?? expected)?.matchesNode ?? false;

export const isDeclared = () => declared !== undefined;

function rulesOf(n: number): Rules {
  return {
    edition: n, exactJson: n >= 2, countsFiringsOnce: n >= 2, keepsLateRecords: n >= 2, scopesCancellation: n >= 2, restartsChildren: n >= 2, hasFetch: n >= 2, followsLists: n >= 2, extendsCalls: n >= 2,
    keepsOwnKeys: n >= 3, strictOutcomes: n >= 3, clearsTimers: n >= 3, keepsSeenSignals: n >= 3, continuesAfterHandlers: n >= 3, matchesNode: n >= 3,
  };
}

/** Returns the rules of the running code. The first call fixes the edition, so declarations must not call it. */
export function rules(): Rules {
  if (!inUse) {
    inUse = rulesOf(declared ?? 1);
    observer.changed?.(inUse);
  }
  return ofRun ?? inUse;
}

/** Applies the edition of a workflow run, or with undefined that of the module again. */
export function useEdition(n: number | undefined): void {
  if (n === undefined ? !ofRun : n === rules().edition) return;
  ofRun = n === undefined ? undefined : rulesOf(n);
  observer.changed?.(rules());
}
