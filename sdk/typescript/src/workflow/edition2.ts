// Conditions, cancellation and the ending from edition 2 on; see docs/internals/workflow-protocol.md.
import { rules } from "../edition.ts";
import { failureOf } from "./failure.ts";
import { Handlers } from "./handlers.ts";
import { inScope, type Scope } from "./hooks.ts";
import type { Lifecycle, Outcome } from "./lifecycle.ts";
import { type Event, Flag, Kind } from "./protocol.ts";
import { CallError, CancelledError, Continuation } from "./result.ts";
import type { Run } from "./run.ts";
import type { Step } from "./step.ts";
import { EarlyTimers } from "./timers-edition2.ts";

const recordedRefusals = 100;
/** After this many refused steps, the code is in a loop that ignores errors. */
const maxRefusals = 10_000;
/** Such a loop continues in another turn after this many, so that it does not exceed the time limit. */
const refusalsPerTurn = 250;

const unshielded: Scope = { shielded: false };

const staleInput = "wf.continueAsNew got its input while a handler was running, so it may lack that handler's changes; pass a function that returns it: wf.continueAsNew(() => state)";

const waitsForTimer = "cannot continue without a timer that was cleared; to reach catch and finally blocks, use wf.sleep";

function warnOfStuckCode(reason: string): void {
  console.warn(`[weir:workflow-cancellation] the cancelled run was ended, because its code ${reason}`);
}

const isTimer = ({ role }: Step) => role === "setTimeout" || role === "setInterval";

/** Fails a compensation that returns the response to a refused request or fetch, which nothing else would read. */
function checkResponse(result: unknown): void {
  const { ok, status = 0 } = (result ?? {}) as { ok?: boolean; status?: number };
  if (ok === false && status >= 400) throw new CallError(status, `the service responded with status ${status}`);
}

/** A run stops when it is cancelled or its body fails. From then on, only shields can make steps. */
export class Edition2 implements Lifecycle {
  readonly runsAllCallbacks = true;
  declare private outcome?: Outcome;
  private ended = false;
  /** The unshielded steps that were open when the run stopped, the oldest last. */
  declare private stopped?: Record<"calls" | "waits" | "sleeps", Step[]>;
  declare private error?: CancelledError;
  private refusals = 0;
  declare private refusedSteps?: number;
  /** Whether a send or emit was refused. */
  private lostOutput = false;
  declare private earlyTimers?: EarlyTimers;
  /** Whether a cancellation has cleared a timer. Code that awaits its callback never continues. */
  declare private clearedTimer?: boolean;
  /** Counts the running shields. It is replaced when the run abandons them. */
  private shields = { running: 0 };
  declare private conditions?: Set<Step>;
  declare private compensations?: { undo?: () => unknown }[];
  declare private registered?: Handlers;
  private body!: Promise<unknown>;

  constructor(private readonly run: Run) {}

  get handlers(): Handlers {
    return (this.registered ??= new Handlers(this.run, (error) => {
      if (!(this.stopped && failureOf(error, this.run) instanceof CancelledError)) this.fail(error);
    }));
  }

  start(body: Promise<unknown>): void {
    this.body = body;
    body.then((value) => this.succeed(value), (error: unknown) => this.fail(error));
  }

  receive(event: Event, step: Step | undefined): boolean {
    if (step && event.flags & Flag.Cancelled) this.noteCleared(step); // by an interrupt
    if (event.kind === Kind.Cancel) this.stop();
    else if (!step) this.registered?.handle(event);
    return true;
  }

  admit(kind: Kind, step: Step | undefined): number | undefined {
    const scope = step?.scope ?? this.run.hooks.scope() ?? unshielded;
    if (step) step.scope = scope;
    if (step?.holds) (this.conditions ??= new Set()).add(step);
    if (scope.shielded) return Flag.Shielded;
    if (!this.stopped) return 0;
    this.lostOutput ||= kind >= Kind.Send;
    if (++this.refusals > maxRefusals) step?.tracked?.close();
    else if (step) this.refuse(step);
    return this.refusals <= recordedRefusals ? Flag.Cancelled : undefined;
  }

  proceed(): boolean {
    if (this.run.resume()) return true;
    this.run.dropLosers();
    if (this.conditions && this.meetCondition(this.conditions)) return true;
    return this.stopped ? this.cancelNext() || this.fireTimer() || this.advanceEnding() : this.outcome !== undefined && this.advanceEnding();
  }

  endTurn(): Outcome | undefined {
    if (!this.ended) return undefined;
    if (this.registered?.running) console.warn("[weir:unfinished-handler] the run ended while a handler was running; first await wf.condition(() => wf.handlersFinished)");
    if (this.run.open.size > 0 && this.run.hasOpen((step) => this.occupiesBranch(step))) {
      console.warn("[weir:unfinished-branch] the run ended while an async function was at work, so its later steps did not run; await its promise");
    }
    return this.outcome;
  }

  cancelled(): boolean {
    return this.stopped !== undefined;
  }

  cancellable(): boolean {
    return !this.run.hooks.scope()?.shielded;
  }

  canMark(): boolean {
    return !this.stopped || !this.cancellable();
  }

  async shield<T>(body: () => T | Promise<T>): Promise<T> {
    const { shields, run: { hooks } } = this;
    shields.running++;
    try {
      return await inScope(hooks, { shielded: true, handler: hooks.scope()?.handler }, body);
    } finally {
      shields.running--;
    }
  }

  condition(holds: () => unknown, ms: number): Promise<boolean> {
    const { run } = this;
    const wait = () => run.sleep(ms, holds) as Promise<boolean>;
    const met = holds();
    if (met instanceof Promise) throw new TypeError("the function of wf.condition must not be async; it can only read variables");
    if (!met) return wait();
    if (this.registered?.lastTurn !== run.turns || !this.canMark()) return Promise.resolve(true);
    // A new handler may have queued signals, which can change the answer.
    const recheck = () => !!holds() || wait();
    return run.mark(run.now * 1000 + 999).native.then(recheck, recheck);
  }

  compensate(undo: () => unknown): () => void {
    const compensation: { undo?: () => unknown } = { undo };
    (this.compensations ??= []).push(compensation);
    return () => (compensation.undo = undefined);
  }

  private refuse(step: Step): void {
    const { run } = this;
    const fail = () => this.cancel(step);
    this.refusedSteps = (this.refusedSteps ?? 0) + 1;
    if (this.refusedSteps % refusalsPerTurn !== 0) return fail();
    void inScope(run.hooks, { shielded: true }, () => run.mark(run.arrival)).native.then(fail, fail);
  }

  private cancel(step: Step): void {
    if (step.fireEarly) (this.earlyTimers ??= new EarlyTimers()).add(step);
    step.fail(this.cancellation());
  }

  private noteCleared(step: Step): void {
    if (isTimer(step) && rules().clearsTimers) this.clearedTimer = true;
  }

  /** Steps share one error, because thousands can fail in one turn, and a stack trace is expensive. */
  private cancellation(): CancelledError {
    return (this.error ??= new CancelledError());
  }

  private succeed(value: unknown): void {
    const continues = value instanceof Continuation;
    if (continues ? this.stopped : this.lostOutput || this.earlyTimers?.fired) return this.fail(new CancelledError());
    if (continues && typeof value.input !== "function" && this.registered?.running) this.run.whenBlocked(() => this.checkInput());
    this.outcome ??= { value };
  }

  /** Reports an input that a handler can still outdate. It runs when all code is blocked, because a handler ends a few microtasks after its last line. */
  private checkInput(): void {
    if (!this.registered!.running || !("value" in this.outcome!)) return;
    if (rules().continuesAfterHandlers) throw new Error(staleInput);
    console.warn(`[weir:unfinished-handler] ${staleInput}`);
  }

  /** The first failure counts, but a bug in a run that has not stopped fails its turn. */
  private fail(error: unknown): void {
    if (this.earlyTimers?.fired) error = this.cancellation();
    if (this.stopped && !failureOf(error, this.run)) {
      console.warn(`[weir:workflow-cancellation] the cancelled run ended with another error: ${String(error)}`);
      error = this.cancellation();
    }
    if (!this.outcome || "value" in this.outcome || !failureOf(error, this.run)) this.outcome = { error };
  }

  private occupiesBranch({ kind, scope, native, role }: Step): boolean {
    return !role && (kind < Kind.Sleep || scope!.shielded) && this.run.hooks.dependents(native).length > 0 && !this.run.losers.hasLost(native, this.body);
  }

  private stop(): void {
    const { calls, waits, sleeps } = (this.stopped = { calls: [] as Step[], waits: [] as Step[], sleeps: [] as Step[] });
    for (const step of [...this.run.open.values()].reverse()) {
      if (!step.scope!.shielded) (step.kind < Kind.Sleep && !step.role ? calls : step.name ? waits : sleeps).push(step);
    }
  }

  /** Completes one condition, so that its code runs before another can make it false again. */
  private meetCondition(conditions: Set<Step>): boolean {
    for (const step of conditions) {
      if (!this.run.open.has(step.number)) conditions.delete(step);
      else if (this.check(step)) return true;
    }
    return false;
  }

  private check(condition: Step): boolean {
    try {
      if (!condition.holds!()) return false;
      this.run.drop(condition);
      condition.complete(true, this.run.arrival);
    } catch (error) {
      this.run.drop(condition);
      condition.fail(error);
    }
    return true;
  }

  /** Fails one step of a stopped run. Sleeps outlast the calls, because they may be their timeouts. */
  private cancelNext(): boolean {
    const step = this.oldest(this.stopped!.waits) ?? (this.awaitsCall() ? undefined : this.oldest(this.stopped!.sleeps));
    if (!step) return false;
    this.run.drop(step, Flag.Cancelled);
    this.noteCleared(step);
    this.cancel(step);
    return true;
  }

  /** Edition 2 fires the next timer if nothing else can advance the body or a shield. */
  private fireTimer(): boolean {
    return !!this.earlyTimers && (!this.outcome || this.shields.running > 0) && !this.expectsEvent() && this.earlyTimers.fireNext(this.run.hooks);
  }

  private expectsEvent(): boolean {
    return this.run.hasOpen((step) => this.shields.running > 0 || !isTimer(step));
  }

  /** Whether a handler can finish without further input, or before a continue-as-new, with a signal. */
  private awaitsHandler(continues: boolean): boolean {
    const signals = continues && rules().continuesAfterHandlers;
    return this.run.hasOpen(({ kind, due, scope, role }) => (kind !== Kind.Wait || signals) && due !== Infinity && role !== "setInterval" && scope!.handler?.running);
  }

  private oldest(steps: Step[]): Step | undefined {
    while (steps.length > 0 && !this.run.open.has(steps.at(-1)!.number)) steps.pop();
    return steps.at(-1);
  }

  private awaitsCall(): boolean {
    const { calls } = this.stopped!;
    const { open, losers } = this.run;
    return !!this.oldest(calls) && calls.findLastIndex((call) => open.has(call.number) && !losers.hasLost(call.native, this.body)) >= 0;
  }

  /** Takes the next step toward the end. It returns false if the run has to wait, or has ended. */
  private advanceEnding(): boolean {
    const { run } = this;
    if (!this.outcome) {
      if (this.refusals <= maxRefusals && this.expectsEvent()) return false;
      warnOfStuckCode(this.clearedTimer ? waitsForTimer : "ignores the CancelledError or waits for something other than a step");
      this.outcome = { error: new CancelledError() };
    }
    const continues = "value" in this.outcome && this.outcome.value instanceof Continuation;
    if (this.stopped && continues) this.outcome = { error: this.cancellation() };
    if ("error" in this.outcome && !failureOf(this.outcome.error, this.run)) throw this.outcome.error;
    const failed = "error" in this.outcome;
    if (continues && !failed && rules().continuesAfterHandlers && this.registered?.running && !this.awaitsHandler(true)) {
      this.registered.reopen(); // only a message may free that handler
      return false;
    }
    this.registered?.close(failed);
    if (failed && !this.stopped) {
      this.stop();
      run.write(Kind.Stop);
      return true;
    }
    if (this.shields.running > 0 && this.clearedTimer && run.open.size === 0 && !this.registered?.listens) {
      warnOfStuckCode(`in a shield ${waitsForTimer}`);
      this.shields = { running: 0 };
    }
    if (this.shields.running > 0 || (this.stopped ? this.awaitsCall() : this.registered && this.awaitsHandler(continues))) return false;
    if (failed) for (let call; (call = this.oldest(this.stopped!.calls)); ) run.drop(call);
    const compensation = failed ? this.compensations?.pop() : undefined;
    if (compensation?.undo) this.shield(compensation.undo).then(checkResponse).catch((error: unknown) => this.compensationFailed(error));
    this.ended = !compensation;
    return !this.ended;
  }

  private compensationFailed(error: unknown): void {
    const [first, failure] = [failureOf((this.outcome as { error: unknown }).error, this.run), failureOf(error, this.run)];
    if (!first || !failure) {
      this.outcome = { error };
      return;
    }
    const text = `a compensation failed: ${failure.message}`;
    console.warn(`[weir:compensation-failed] ${text}`);
    const message = `${first.message}; ${text}`;
    this.outcome = { error: first instanceof CancelledError ? new CancelledError(message) : new CallError(first.status, message) };
  }
}
