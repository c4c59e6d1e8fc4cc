// One execution of a workflow's code, which turns the events of a journal into commands.
import { rules, useEdition } from "../edition.ts";
import { isOwnChild, messageTo, resultForParent } from "../exact/destination.ts";
import { tenYears } from "../duration.ts";
import { configMap, type Details, Format, type Host, type Key, type Payload } from "../host.ts";
import { httpBody, httpDetails, pseudoHeader } from "../http.ts";
import { IdleSignals } from "./idle.ts";
import { Losers } from "./losers.ts";
import { ignore, nativeCombinators, trackingCombinators } from "./promise.ts";
import { type Command, type Event, Flag, Kind, packHead } from "./protocol.ts";
import { CallError, CancelledError, failureOf, StepResult } from "./result.ts";
import { Step } from "./step.ts";

/** Starts a workflow's code. The host's current message is the input. */
export type Program = (run: Run, host: Host) => Promise<unknown>;

/** The value of wf.continueAsNew, which the workflow returns. */
export class Continuation {
  constructor(/** @internal */ readonly input: Payload) {}
}

const maxFailureLength = 4096;

/** The setting in which a run records its edition, unless that is 1. */
const editionSetting = ":edition";

/** Marks the start of a run whose parent is in the same module, and so restores the types of its result. */
const parentHeader = ":parent";
const fromParent = (details: Details = ["", "", 0, undefined]): Details => [...details, parentHeader, "1"];

/** The run whose code is executing. */
let current: Run | undefined;

const combinators = /* @__PURE__ */ trackingCombinators(
  () => current?.watchLosers(),
  () => current?.raceDecided(),
  (error, inputs) => current?.join(error, inputs),
);

/**
 * A run lives in memory between events, as pending promises. For each event, its host calls deliver, runs
 * all microtasks until proceed returns false, and calls endTurn. If one throws, the host discards the run.
 *
 * A signal or sleep that has lost a race is dropped at the end of the turn, so that the host keeps later
 * signals and deletes the timer. If the code awaits it again, it continues as a new step.
 */
export class Run {
  now = 0;
  finished = false;
  continuation?: Continuation;
  private edition?: number;
  private ownParent = false;
  private cancelled = false;
  /** Whether any code has learned of the cancellation. */
  private noticed = false;
  /** See join. */
  private joins?: (() => void)[];
  /** The first step after the cancellation failed a step, or 0. */
  private compensation = 0;
  private shields = 0;
  private steps = 0;
  private arrivals = 0;
  /** The waits whose signals no code has asked for, in order of arrival. They can still be put back. */
  private held: Step[] = [];
  private readonly open = new Map<number, Step>();
  private readonly settings = new Map<string, string | undefined>();
  private idleSignals?: IdleSignals;
  private losers?: Losers;
  private outcome?: { value: unknown } | { error: unknown };

  // These describe the current turn.
  private host!: Host;
  private candidates: Step[] = [];
  private postponed?: (() => void)[];
  private stepsBefore = 0;
  /** Whether the code is in a shield: it is starting one, or a step of one has caused the turn. */
  private inShield = false;
  /** Whether the code has checked for the cancellation, in this turn or one that led to it. */
  private sparing = false;
  private signal?: string;
  private decided = false;

  constructor(
    private readonly type: string,
    private readonly program: Program,
    private readonly command: Command,
  ) {}

  enter(): void {
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- the global combinators need it
    current = this;
    useEdition(this.edition);
    Object.assign(Promise, combinators);
  }

  leave(): void {
    current = undefined;
    useEdition(undefined);
    Object.assign(Promise, nativeCombinators);
  }

  /** Restores a setting from the journal. */
  remember(name: string, value: string | undefined): void {
    this.settings.set(name, value);
  }

  deliver(event: Event, host: Host): void {
    this.host = host;
    this.now = host.eventTime();
    this.stepsBefore = this.steps;
    this.signal = undefined;
    this.decided = false;
    this.inShield = this.shields > 0 && !!this.open.get(event.step)?.shielded;
    this.sparing = this.cancelled && !!this.open.get(event.step)?.spared;
    if (event.kind === Kind.Result) this.settle(event);
    else if (event.kind === Kind.Cancel) this.cancelled = true;
    else this.start(event);
  }

  /** A run keeps the edition that it started in, because another one could change the values of its steps. */
  private start({ flags }: Event): void {
    const replayed = (flags & Flag.Replayed) !== 0;
    this.edition = replayed ? Number(this.settings.get(editionSetting) ?? 1) : rules().edition;
    if (!replayed && this.edition > 1) this.command(Kind.Setting, 0, editionSetting, "", String(this.edition));
    useEdition(this.edition);
    this.ownParent = rules().exactJson && pseudoHeader(this.host, parentHeader) !== undefined;
    this.program(this, this.host).then((value) => (this.outcome = { value }), (error: unknown) => (this.outcome = { error }));
  }

  /** Lets the code see one more signal, so that a race is decided before its losers get theirs. */
  proceed(): boolean {
    const resume = this.postponed?.shift() ?? (this.joins && !this.calling() ? this.joins.shift() : undefined);
    resume?.();
    if (resume || this.held.length === 0) return resume !== undefined;
    const step = this.outcome && !this.shields ? undefined : this.held.find(({ tracked }) => tracked!.demanded());
    if (step) this.release(step);
    return step !== undefined;
  }

  expedite(step: Step): Promise<void> {
    this.release(step);
    return new Promise((resolve) => (this.postponed ??= []).push(resolve));
  }

  endTurn(): void {
    this.losers?.check((signal) => this.waitsAgain(signal), this.outcome !== undefined);
    for (const step of this.candidates) if ((step.held || this.open.has(step.number)) && !step.wanted()) this.drop(step);
    this.candidates = [];
    if (this.postponing()) this.unpark();
    if (this.signal && !this.outcome && this.steps === this.stepsBefore) (this.idleSignals ??= new IdleSignals()).add(this.signal, this.decided);
    if (this.outcome && !this.compensating(this.outcome)) this.finish(this.outcome);
  }

  /** Returns whether the run is cancelled, and if so spares the caller's later steps. */
  checkCancelled(): boolean {
    if (this.cancelled && !this.sparing && !this.inShield && current === this) {
      this.sparing = this.noticed = true;
      this.command(Kind.Notice, 0, "", "", "");
    }
    return this.cancelled;
  }

  /** Keeps a cancelled Promise.all from rejecting while one of its inputs may be in a call. */
  join(error: unknown, inputs: unknown[]): Promise<void> | undefined {
    if (!this.cancelled || !(error instanceof CancelledError)) return undefined;
    return new Promise<void>((resolve) => {
      (this.joins ??= []).push(resolve);
      void nativeCombinators.allSettled.call(Promise, inputs).then(() => resolve());
    }).then(() => void this.checkCancelled());
  }

  /** Calls the body of a shield. */
  enterShield<T>(body: () => T): T {
    const { inShield } = this;
    this.inShield = true;
    try {
      return body();
    } finally {
      this.inShield = inShield;
    }
  }

  addShield(n: number): void {
    this.shields += n;
    this.inShield &&= this.shields > 0;
    this.command(packHead(Kind.Shield, 0, Math.min(this.shields, 1)), 0, "", "", "");
  }

  /** Makes a step, and returns its number. */
  issue(kind: Kind, name: string, key: Key, value: Payload, details?: Details): number {
    if (current !== this) throw new Error("wf can only be used by its own run; do not share it or its promises through global variables");
    if (typeof key !== "string" && !(key instanceof Uint8Array)) {
      throw new TypeError(`the key or path for ${name} must be a string or a Uint8Array, not ${typeof key}`);
    }
    const payload = kind === Kind.Call || kind === Kind.Send ? messageTo(this.host, name, unwrap(value)) : unwrap(value);
    this.command(kind, this.steps + 1, name, key, payload, kind === Kind.Call && isOwnChild(name) ? fromParent(details) : details);
    if (kind === Kind.Wait) this.idleSignals?.delete(name);
    return ++this.steps;
  }

  /** Makes a step, and returns its result. */
  begin(kind: Kind, name: string, key: Key, value: Payload, details?: Details): Promise<StepResult | undefined> {
    const step = new Step(this, kind, name, this.now + (details?.[2] ?? 0));
    step.shielded = this.inShield;
    this.arm(step, this.issue(kind, name, key, value, details));
    return step.tracked ?? step.native;
  }

  setting(name: string): string | undefined {
    if (!this.settings.has(name)) {
      const value = this.host.mapGet(configMap, name, Format.String) as string | undefined;
      this.command(packHead(Kind.Setting, value === undefined ? Flag.Failed : 0), 0, name, "", value ?? "");
      this.remember(name, value);
    }
    return this.settings.get(name);
  }

  reconsider(step: Step): void {
    this.candidates.push(step);
    step.shielded ||= this.inShield;
    if (step.number !== 0 || !step.wanted()) return;
    const remaining = Math.max(step.due - this.now, 0);
    if (step.kind === Kind.Sleep && remaining === 0) {
      step.arrival = ++this.arrivals;
      step.tracked!.close();
      step.resolve(undefined);
    } else {
      this.arm(step, this.issue(step.kind, step.name, "", "", ["", "", remaining, undefined]));
    }
  }

  raceDecided(): void {
    this.decided = true;
    (this.signal ? (this.idleSignals ??= new IdleSignals()) : this.idleSignals)?.raceDecided(this.signal);
  }

  watchLosers(): Losers {
    return (this.losers ??= new Losers(() => (this.steps === this.stepsBefore ? this.signal : undefined)));
  }

  private arm(step: Step, number: number): void {
    step.spared = this.sparing;
    this.open.set((step.number = number), step);
  }

  private calling(): boolean {
    return [...this.open.values()].some(({ kind }) => kind < Kind.Sleep);
  }

  /** Whether this turn has started a wait for the signal, or a new generation that could start one. */
  private waitsAgain(signal: string): boolean {
    if (this.outcome) return this.continuation !== undefined;
    return [...this.open.values()].some(({ number, kind, name }) => number > this.stepsBefore && kind === Kind.Wait && name === signal);
  }

  private settle({ step: number, flags, status, text }: Event): void {
    const step = this.open.get(number);
    if (!step) return;
    this.open.delete(number);
    if (step.kind >= Kind.Sleep && !(flags & Flag.Failed) && this.outsideShield(step)) return this.park(step);
    step.arrival = ++this.arrivals;
    if (this.cancelled && flags & Flag.Cancelled && !this.compensation) {
      this.compensation = this.steps + 1;
      this.noticed = true;
      if (step.kind >= Kind.Sleep && [...this.open.values()].some(({ kind, spared }) => kind < Kind.Sleep && !spared)) {
        console.warn("a wait was cancelled during a call; await that call before compensating, for example with Promise.all");
      }
    }
    if (step.kind !== Kind.Wait || flags & Flag.Failed) step.tracked?.close();
    if (flags & Flag.Failed) {
      step.native.catch(ignore); // the code may await it later, or never
      return step.reject(flags & Flag.Cancelled ? new CancelledError(text || undefined) : new CallError(status, text));
    }
    if (step.kind === Kind.Sleep) return step.resolve(undefined);
    const { host } = this;
    // A Kafka producer must not be able to forge claims.
    const headers = host.source() ? host.headers().filter(([name]) => !name.startsWith(":")) : host.headers();
    const subject = `${step.kind === Kind.Wait ? "signal" : "the call to"} ${step.name}`;
    const result = new StepResult(subject, status || 200, host.input(Format.Bytes) as Uint8Array, headers);
    if (step.kind !== Kind.Wait) return step.resolve(result);
    step.held = result;
    this.held.push(step);
  }

  /** Whether a shield postpones a cancellation. */
  private postponing(): boolean {
    return this.cancelled && !this.compensation && this.shields > 0;
  }

  private outsideShield(step: Step): boolean {
    return this.postponing() && !step.spared && !step.shielded && [...this.open.values()].some(({ shielded }) => shielded);
  }

  /**
   * Keeps a sleep or signal from completing because of another branch's shield. It replaces the step with an
   * endless sleep, which the cancellation then fails.
   */
  private park(step: Step): void {
    if (step.kind === Kind.Wait) this.command(Kind.Drop, step.number, step.name, "", "");
    step.parked = true;
    this.arm(step, this.issue(Kind.Sleep, "", "", "", ["", "", tenYears, undefined]));
  }

  /** Restores the parked steps that a shield may now depend on. */
  private unpark(): void {
    for (const step of [...this.open.values()].filter((step) => step.parked && !this.outsideShield(step))) {
      this.drop(step);
      this.arm(step, this.issue(step.kind, step.name, "", "", ["", "", 0, undefined]));
    }
  }

  private release(step: Step): void {
    this.signal = step.name;
    step.tracked!.close();
    step.resolve(this.unhold(step));
  }

  private unhold(step: Step): StepResult | undefined {
    const { held } = step;
    if (held) this.held.splice(this.held.indexOf(step), 1);
    step.held = undefined;
    return held;
  }

  /** Closes a step, and puts back its signal if it holds one. */
  private drop(step: Step): void {
    this.open.delete(step.number);
    this.command(Kind.Drop, step.number, this.unhold(step) ? step.name : "", "", "");
    step.number = step.arrival = 0;
    step.parked = false;
  }

  /**
   * Whether async functions must continue although the body has returned. Later sleeps and waits do not count,
   * because a loop that ignores errors would never end.
   */
  private compensating({ error }: { error?: unknown; value?: unknown }): boolean {
    if (error !== undefined && !failureOf(error)) return false; // a bug must fail the turn that has it
    const { shields, compensation, open } = this;
    return shields > 0 || (this.noticed && [...open.values()].some(({ number, kind, spared }) => kind < Kind.Sleep || (!spared && number < (compensation || Infinity))));
  }

  private finish(outcome: NonNullable<Run["outcome"]>): void {
    this.finished = true;
    while (this.held.length > 0) this.drop(this.held[0]!);
    if (this.continuation) this.idleSignals?.report();
    if (this.noticed && this.open.size > 0) {
      console.warn("the cancelled run ended while an async function was waiting; if that function compensates, use wf.shield");
    }
    if ("error" in outcome) {
      const failure = failureOf(outcome.error);
      if (!failure) throw outcome.error;
      const status = failure.status >= 400 && failure.status < 600 ? failure.status : 500;
      const head = packHead(Kind.Fail, failure instanceof CancelledError ? Flag.Cancelled : 0, status);
      return this.command(head, 0, "", "", "", [failure.message.slice(0, maxFailureLength), "", 0, undefined]);
    }
    const { value = "" } = outcome as { value?: Payload };
    if (value instanceof Continuation) return this.command(Kind.Continue, 0, "", "", messageTo(this.host, this.type, unwrap(value.input)));
    if (this.continuation) throw new Error("the workflow must return the value of wf.continueAsNew");
    const type = value instanceof StepResult ? value.header("content-type") : typeof value === "string" && value && "text/plain; charset=utf-8";
    const body = httpBody(unwrap(value));
    this.command(Kind.Return, 0, "", "", this.ownParent ? resultForParent(body) : body, httpDetails("", "", unwrap(value), type ? { "content-type": type } : []));
  }
}

function unwrap(value: Payload): Payload {
  return value instanceof StepResult ? value.payload : value;
}

/**
 * Handles the reason of a rejected promise that nothing awaits. A bug pauses the run. A failed step does
 * not, because the code may await the promise after other steps.
 */
export function reportUnhandled(error: unknown): void {
  const failure = failureOf(error);
  if (!failure) throw new Error(`unhandled rejection in a workflow: ${String(error)}; await the promise or catch its error`, { cause: error });
  if (!(failure instanceof CancelledError)) console.warn(`a promise that the workflow has not awaited yet was rejected: ${String(failure)}`);
}
