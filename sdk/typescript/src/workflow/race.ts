// Promise.race and Promise.any, won by the earliest arrival.
import { inScope, type Scope } from "./hooks.ts";
import type { Contender } from "./losers.ts";
import { Tracked } from "./promise.ts";
import { Kind } from "./protocol.ts";
import type { Run } from "./run.ts";
import type { Step } from "./step.ts";

interface Entrant {
  /** Undefined for a plain sleep or wait, which is dropped if it loses. */
  contender: Contender | undefined;
  /** The signals that would complete it. If it loses, they can still be put back. */
  held: Step[] | undefined;
  /** Infinity while it is incomplete. */
  arrival: number;
  failed: boolean;
  value: unknown;
}

/**
 * An input that the current event completes wins at once. Inputs that completed earlier are compared when
 * all code is blocked, because each then or await delays a result by a microtask.
 */
export class Race {
  readonly promise: Promise<unknown>;
  private resolve!: (value: unknown) => void;
  private reject!: (error: unknown) => void;
  /** Undefined after the decision. */
  private entrants: Entrant[] | undefined;
  private readonly firstTurn: number;
  private readonly scope: Scope | undefined;
  declare private failures?: number;
  declare private scheduled?: boolean;
  declare private marker?: Step;

  constructor(
    private readonly run: Run,
    inputs: unknown[],
    private readonly skipsFailures: boolean,
  ) {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    this.firstTurn = run.turns;
    this.scope = run.hooks.scope();
    this.entrants = inputs.map((input) => this.enter(input));
  }

  private enter(input: unknown): Entrant {
    const tracked = input instanceof Tracked ? input : undefined;
    const native: Promise<unknown> = tracked?.native ?? Promise.resolve(input);
    const contender = tracked && tracked === tracked.source?.tracked ? undefined : this.run.losers.enter(native, this.promise);
    const entrant: Entrant = { contender, held: undefined, arrival: Infinity, failed: false, value: undefined };
    const held = this.run.held.length > 0 ? tracked?.heldSignals() : undefined;
    if (held?.length) {
      for (const step of held) step.pins = (step.pins ?? 0) + 1;
      entrant.held = held;
      entrant.arrival = held.reduce((latest, { arrival }) => Math.max(latest, arrival), 0);
      this.schedule();
    }
    native.then((value) => this.settled(entrant, native, value, false), (error: unknown) => this.settled(entrant, native, error, true));
    return entrant;
  }

  private settled(entrant: Entrant, native: Promise<unknown>, value: unknown, failed: boolean): void {
    const { run, entrants } = this;
    const arrival = run.hooks.arrivalOf(native);
    if (entrant.contender) run.losers.settled(entrant.contender, arrival, value);
    if (!entrants) return;
    unpin(entrant);
    entrant.value = value;
    entrant.failed = failed;
    if (failed && this.skipsFailures) {
      this.failures = (this.failures ?? 0) + 1;
      if (this.failures < entrants.length) return;
      entrant.value = new AggregateError(entrants.map(({ value }) => value), "All promises were rejected");
    }
    entrant.arrival = arrival;
    if (run.turns > this.firstTurn && arrival >= run.arrival) this.decide(entrant);
    else this.schedule();
  }

  private schedule(): void {
    if (!this.scheduled) this.run.whenBlocked(() => inScope(this.run.hooks, this.scope, () => this.compare()));
    this.scheduled = true;
  }

  private compare(): void {
    const { run, entrants, marker } = this;
    this.scheduled = false;
    if (!entrants || (marker && run.open.has(marker.number))) return;
    const first = entrants.reduce((a, b) => (b.arrival < a.arrival ? b : a));
    if (first.arrival === Infinity) return;
    if (!marker && this.mayBeOvertaken(first)) {
      const passed = () => this.schedule();
      this.marker = run.mark(first.arrival);
      this.marker.native.then(passed, passed);
    } else if (first.held) {
      for (const step of unpin(first)) if (step.held) run.release(step);
      this.schedule();
    } else {
      this.decide(first);
    }
  }

  /**
   * Whether the host may hold an earlier signal for another entrant. A signal that may be reclaimed counts as
   * undelivered, because the run must make the same commands without it.
   */
  private mayBeOvertaken(first: Entrant): boolean {
    const { run } = this;
    const undecided = (other: Entrant) => other !== first && (other.arrival === Infinity || (other.contender && run.losers.mayReclaim(other.arrival)));
    return run.lifecycle.canMark() && this.entrants!.some(undecided) && (run.losers.mayReclaim() || run.hasOpen(({ kind }) => kind === Kind.Wait));
  }

  private decide({ contender, arrival, failed, value }: Entrant): void {
    const { run, marker } = this;
    if (contender) contender.won = true;
    for (const entrant of this.entrants!) {
      entrant.contender?.races.delete(this.promise);
      unpin(entrant);
    }
    this.entrants = undefined;
    if (marker && run.open.has(marker.number)) run.drop(marker);
    run.hooks.setArrival(arrival, this.promise);
    (failed ? this.reject : this.resolve)(value);
  }
}

/** Returns the signals that an entrant has kept held. It is incomplete until they have reached it. */
function unpin(entrant: Entrant): Step[] {
  const { held = [] } = entrant;
  for (const step of held) step.pins!--;
  entrant.held = undefined;
  entrant.arrival = Infinity;
  return held;
}
