// Follows the async functions and callbacks that have lost a race. They keep running, so one may take a
// signal that the workflow never sees. That raises a warning.
import { rules } from "../edition.ts";
import { reclaim } from "./losers-edition2.ts";
import type { Run } from "./run.ts";
import type { Step } from "./step.ts";

/** A promise that has been passed to a race. */
export interface Contender {
  /** Its undecided races. */
  readonly races: Set<Promise<unknown>>;
  won: boolean;
}

/** A signal after which the run made no step. */
export interface Taken {
  readonly wait: Step;
  /** Those that depend on it. */
  readonly contenders: Contender[];
  /** Its turn made no command at all, so the host can take it out of the journal. */
  inert?: boolean;
  /** Its turn resolved a promise for the second time, as the loser of a hand-made race does. */
  resolvedLate?: boolean;
  /** How a contender has finished. One without a result has probably stored the signal. */
  use?: "stored" | "returned";
}

const isLoser = ({ races, won }: Contender) => races.size === 0 && !won;

export class Losers {
  declare private contenders?: WeakMap<Promise<unknown>, Contender>;
  /** By arrival. */
  private readonly taken = new Map<number, Taken>();
  /** The signals that the code reads through the contenders of races. */
  declare private raced?: Set<string>;

  // These describe the current turn.
  declare private fresh?: Taken;
  private lateResolves = 0;
  /** The first new wait for each name. */
  declare private awaited?: Map<string, number>;

  constructor(private readonly run: Run) {}

  enter(promise: Promise<unknown>, race: Promise<unknown>): Contender {
    const contender = (this.contenders ??= new WeakMap()).get(promise) ?? { races: new Set(), won: false };
    this.contenders.set(promise, contender);
    contender.races.add(race);
    return contender;
  }

  settled(contender: Contender, arrival: number, result: unknown): void {
    const taken = this.taken.get(arrival);
    if (!taken) return;
    taken.contenders.push(contender);
    taken.use = result === undefined ? "stored" : "returned";
    (this.raced ??= new Set()).add(taken.wait.name);
  }

  arrived(wait: Step): void {
    this.lateResolves = this.run.hooks.lateResolves();
    this.taken.set(wait.arrival, (this.fresh = { wait, contenders: [] }));
    this.follow(wait);
  }

  /** Notes the contenders that wait for a held signal. */
  follow(wait: Step): void {
    if (this.contenders) this.taken.get(wait.arrival)?.contenders.push(...this.contendersOf(this.downstream(wait.native)));
  }

  putBack(wait: Step): void {
    this.taken.delete(wait.arrival);
  }

  waitsFor(name: string, step: number): void {
    if (this.taken.size > 0 && !this.awaited?.has(name)) (this.awaited ??= new Map()).set(name, step);
  }

  /** Whether the host may yet be asked to take back any signal, or the one with this arrival. */
  mayReclaim(arrival?: number): boolean {
    return !rules().keepsSeenSignals && (arrival === undefined ? this.taken.size > 0 : this.taken.has(arrival));
  }

  /** Whether a pending promise leads to the loser of a race, and not to the body. */
  hasLost(promise: Promise<unknown>, body: Promise<unknown>): boolean {
    if (!this.contenders) return false;
    const promises = this.downstream(promise);
    return !promises.has(body) && this.contendersOf(promises).some(isLoser);
  }

  /** Reports the signals of losers if the run waits for their names again, or has finished. */
  endTurn(madeStep: boolean, madeCommand: boolean): void {
    const { fresh, awaited, run } = this;
    this.fresh = this.awaited = undefined;
    if (fresh && (madeStep || run.finished)) {
      this.taken.delete(run.arrival);
    } else if (fresh) {
      fresh.inert = !madeCommand;
      fresh.resolvedLate = run.hooks.lateResolves() !== this.lateResolves;
    }
    if (!awaited && !run.finished) return;
    for (const [arrival, taken] of this.taken) {
      if (!run.finished && !awaited!.has(taken.wait.name)) continue;
      if (this.isUnread(taken)) this.report(taken, run.open.get(awaited?.get(taken.wait.name) ?? 0));
      else if (taken.wait.held) continue;
      this.taken.delete(arrival);
    }
  }

  private isUnread({ wait, contenders, resolvedLate, inert }: Taken): boolean {
    if (resolvedLate || contenders.some(isLoser)) return true;
    // A select loop has started its next wait, but continues as new before the race.
    return !!inert && !!this.run.continuation && contenders.length === 0 && !!this.raced?.has(wait.name);
  }

  private report(taken: Taken, next: Step | undefined): void {
    const { wait, use, contenders } = taken;
    if (rules().keepsSeenSignals ? use === "stored" : reclaim(this.run, taken, next, !!use && !!next && this.contendersOf(this.downstream(next.native)).length > 0)) return;
    if (contenders.some(({ won }) => won)) return;
    console.warn(`[weir:unread-signal] signal "${wait.name}" went to a promise that had lost a race; await that promise again, or race wf.signal itself`);
  }

  private contendersOf(promises: Set<Promise<unknown>>): Contender[] {
    return [...promises].flatMap((promise) => this.contenders!.get(promise) ?? []);
  }

  /** Returns a promise and all that wait for it. */
  private downstream(first: Promise<unknown>): Set<Promise<unknown>> {
    const promises = new Set([first]);
    for (const promise of promises) {
      for (const next of this.run.hooks.dependents(promise)) promises.add(next);
      for (const race of this.contenders!.get(promise)?.races ?? []) promises.add(race);
    }
    return promises;
  }
}
