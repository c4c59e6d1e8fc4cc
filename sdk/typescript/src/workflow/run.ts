// One execution of a workflow's code, which turns the events of a journal into commands.
import { rules, useEdition } from "../edition.ts";
import { isOwnChild, messageTo, resultForParent } from "../exact/destination.ts";
import { configMap, type Details, Format, type Host, type Key, type Payload } from "../host.ts";
import { httpBody, httpDetails, pseudoHeader } from "../http.ts";
import { install, trackingCombinators } from "./combinators.ts";
import { Edition1 } from "./edition1.ts";
import { Edition2 } from "./edition2.ts";
import { failureOf, type FetchProblems, markUnknown } from "./failure.ts";
import { Query } from "./handlers.ts";
import type { PromiseHooks } from "./hooks.ts";
import type { Lifecycle, Outcome } from "./lifecycle.ts";
import { Losers } from "./losers.ts";
import { nativeCombinators } from "./promise.ts";
import { type Command, echoFlag, type Event, Flag, Kind, packHead, reportFlag, timed } from "./protocol.ts";
import { type Reader, Reads, unreported } from "./reads.ts";
import { CallError, CancelledError, Continuation, StepResult } from "./result.ts";
import { Step } from "./step.ts";

/** Starts a workflow's code. The host's current message is the input. */
export type Program = (run: Run, host: Host, echoes: boolean) => Promise<unknown>;

const maxFailureLength = 4096;

/** The setting in which a run records its edition, unless that is 1. */
const editionSetting = ":edition";

/** Marks the start of a run whose parent is in the same module, and so restores the types of its result. */
const parentHeader = ":parent";
const fromParent = (details: Details = ["", "", 0, undefined]): Details => [...details, parentHeader, "1"];

/** The run whose code is executing. */
let current: Run | undefined;

export const currentRun = (): Run | undefined => current;

/** Returns the run in which a global function makes its steps. */
export function runFor(api: string, advice: string): Run {
  if (!current) throw new Error(`${api} works only inside a workflow; ${advice} (see weir help fetch)`);
  if (!rules().hasFetch) throw new Error(`${api} needs a run of edition 2, and this one started in edition 1`);
  return current;
}

const combinators = /* @__PURE__ */ trackingCombinators(currentRun);

/**
 * A run lives in memory between events, as pending promises. For each event, its host calls deliver, runs
 * all microtasks until proceed returns false, and calls endTurn. If one throws, the host discards the run.
 *
 * A signal or sleep that has lost a race is dropped at the end of the turn, so that the host keeps later
 * signals and deletes the timer. If the code awaits it again, it continues as a new step.
 *
 * Optional fields here and in related classes use `declare`, so that they cost nothing until they are set.
 */
export class Run {
  now = 0;
  /** When the current event reached the run. Without Flag.Ordered, it is a position among the results. */
  arrival = 0;
  ordered = false;
  turns = 0;
  steps = 0;
  finished = false;
  declare private skipsCallback?: boolean;
  /** The fetches in progress. While there is one, the next event is near. */
  declare fetches?: number;
  declare fetchProblems?: FetchProblems;
  continuation?: Continuation;
  lifecycle!: Lifecycle;
  readonly open = new Map<number, Step>();
  /** The waits whose signals no code has asked for, in order of arrival. They can still be put back. */
  readonly held: Step[] = [];
  declare private edition?: number;
  private results = 0;
  private ownParent = false;
  private readonly settings = new Map<string, string | undefined>();
  declare private watched?: Losers;
  declare reads?: Reads;

  // These describe the current turn.
  private host!: Host;
  declare private query?: Query;
  /** The event, if it has reportFlag. */
  declare private reported?: Event;
  declare private candidates?: Step[];
  declare private expedited?: (() => void)[];
  declare private comparisons?: (() => void)[];
  declare private branchings?: (() => void)[];
  private stepsBefore = 0;
  private wrote = false;

  constructor(
    private readonly type: string,
    private readonly program: Program,
    private readonly command: Command,
    readonly hooks: PromiseHooks,
  ) {}

  get active(): boolean {
    return current === this;
  }

  get canWrite(): boolean {
    return current === this && !this.query;
  }

  get losers(): Losers {
    return (this.watched ??= new Losers(this));
  }

  enter(): void {
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- the global combinators need it
    current = this;
    useEdition(this.edition);
    install(combinators);
  }

  leave(): void {
    current = undefined;
    useEdition(undefined);
    install(nativeCombinators);
  }

  /** Restores a setting from the journal. */
  remember(name: string, value: string | undefined): void {
    this.settings.set(name, value);
  }

  /** Breaks the reference cycles of a finished run, so that it is freed without a garbage collection. */
  dispose(): void {
    this.lifecycle = this.watched = undefined as never;
  }

  deliver(event: Event, host: Host): void {
    this.host = host;
    this.query &&= undefined;
    this.reported &&= undefined;
    if (event.flags & reportFlag) this.reported = event;
    if (event.kind === Kind.Query) return this.ask(event.text);
    this.now = host.eventTime();
    this.stepsBefore = this.steps;
    this.wrote = false;
    if (this.turns++ === 0) this.ordered = (event.flags & Flag.Ordered) !== 0;
    this.arrival = this.ordered ? event.arrival : ++this.results;
    this.hooks.setArrival(this.arrival);
    if (event.kind === Kind.Start) return this.start(event);
    const step = this.open.get(event.step);
    this.open.delete(event.step);
    if (this.lifecycle.receive(event, step) && step) this.settle(step, event);
  }

  /** A run keeps the edition that it started in, because another one could change the values of its steps. */
  private start({ flags }: Event): void {
    const replayed = (flags & Flag.Replayed) !== 0;
    this.edition = replayed ? Number(this.settings.get(editionSetting) ?? 1) : rules().edition;
    if (!replayed && this.edition > 1) this.command(Kind.Setting, 0, editionSetting, "", String(this.edition));
    useEdition(this.edition);
    this.ownParent = rules().exactJson && pseudoHeader(this.host, parentHeader) !== undefined;
    this.lifecycle = this.ordered && rules().scopesCancellation ? new Edition2(this) : new Edition1(this);
    this.lifecycle.start(this.program(this, this.host, (flags & echoFlag) !== 0));
  }

  private ask(name: string): void {
    this.query = new Query(this);
    void this.query.ask(name, this.lifecycle instanceof Edition2 ? this.lifecycle.handlers.queries.get(name) : undefined);
  }

  private settle(step: Step, { flags, status, text }: Event): void {
    if (flags & Flag.Failed) {
      const response = () => (step.kind === Kind.Request && status > 0 ? this.message("the call to", step.name, status) : undefined);
      const error = flags & Flag.Cancelled ? new CancelledError(text || undefined) : new CallError(status, text, response());
      if (pseudoHeader(this.host, ":unknown") !== undefined) markUnknown(error);
      return step.fail(error);
    }
    if (step.kind === Kind.Sleep) return step.complete(step.holds && false, this.arrival);
    if (step.kind !== Kind.Wait) return step.complete(this.message("the call to", step.name, status), this.arrival);
    step.arrival = this.arrival;
    step.held = this.message("signal", step.name);
    this.held.push(step);
    this.losers.arrived(step);
  }

  /** Returns the content of the current event. `noun` describes it in errors. */
  message(noun: string, name: string, status = 0): StepResult {
    const { host } = this;
    // A Kafka producer must not be able to forge claims.
    const all = host.headers();
    const headers = all.length > 0 && host.source() ? all.filter(([name]) => !name.startsWith(":")) : all;
    return new StepResult(noun, name, status || 200, host.input(Format.Bytes) as Uint8Array, headers, this.reader());
  }

  /** Returns the reader of the current event's value. */
  reader(): Reader {
    if (!this.reported) return unreported;
    return (this.reads ??= new Reads()).readerOf(this.reported, (this.host.input(Format.Bytes) as Uint8Array).length);
  }

  /** Called when all code is blocked. It returns true if it has let some continue. */
  proceed(): boolean {
    const next = this.expedited?.shift();
    next?.();
    return next !== undefined || (this.query ? this.resume() : this.lifecycle.proceed());
  }

  /** Releases one signal, so that a race is decided before its losers get theirs, or continues one race or map. */
  resume(releases = true): boolean {
    const step = releases && this.held.length > 0 && this.held.find((step) => !step.pins && step.demanded());
    if (step) {
      this.release(step);
      return true;
    }
    const next = this.comparisons?.shift() ?? this.branchings?.pop();
    next?.();
    return next !== undefined;
  }

  whenBlocked(compare: () => void): void {
    (this.comparisons ??= []).push(compare);
  }

  /** Resolves when the branch that the caller starts next is blocked, with all branches of its own. */
  afterBranch(): Promise<void> {
    return new Promise((resolve) => (this.branchings ??= []).push(resolve));
  }

  /** Releases a signal. The result resolves after all consequences have run. */
  expedite(step: Step): Promise<void> {
    this.release(step);
    return new Promise((resolve) => (this.expedited ??= []).push(resolve));
  }

  /** Lets the code see a held signal. */
  release(step: Step): void {
    if (step.arrival !== this.arrival) this.losers.follow(step);
    step.complete(this.unhold(step), step.arrival);
  }

  private unhold(step: Step): StepResult | undefined {
    const { held } = step;
    if (held) this.held.splice(this.held.indexOf(step), 1);
    step.held &&= undefined;
    return held;
  }

  endTurn(): void {
    if (this.query) return this.query.end();
    const outcome = this.lifecycle.endTurn();
    this.finished = outcome !== undefined;
    while (outcome && this.held.length > 0) this.drop(this.held[0]!);
    this.watched?.endTurn(this.steps > this.stepsBefore, this.wrote);
    if (outcome) this.finish(outcome);
  }

  /** Throws unless the calling code can make steps. */
  checkAccess(): void {
    if (current !== this) throw new Error("wf can only be used by its own run; do not share it or its promises through global variables");
    if (this.query) throw new Error("a query cannot make steps; use an update");
  }

  /** Makes a step, unless the run refuses it. `head` is its kind with any flags, and `step` gets its result. */
  issue(head: number, name: string, key: Key, value: Payload, details?: Details, step?: Step): void {
    this.checkAccess();
    if (typeof key !== "string" && !(key instanceof Uint8Array)) {
      throw new TypeError(`the key or path for ${name} must be a string or a Uint8Array, not ${typeof key}`);
    }
    const kind: Kind = head & 0xff;
    const payload = kind === Kind.Call || kind === Kind.Send ? messageTo(this.host, name, unwrap(value)) : unwrap(value);
    const flags = this.lifecycle.admit(kind, step);
    if (flags === undefined) return;
    const number = this.number(head | (flags << 8), name, key, payload, kind === Kind.Call && isOwnChild(name) ? fromParent(details) : details);
    if (step && !(flags & Flag.Cancelled)) this.open.set((step.number = number), step);
  }

  /** Writes the command of a step, and returns its number. */
  number(head: number, name: string, key: Key, value: Payload, details?: Details): number {
    const kind: Kind = head & 0xff;
    this.command(head, this.steps + 1, name, key, value, details);
    if (kind === Kind.Wait) this.watched?.waitsFor(name, this.steps + 1);
    return ++this.steps;
  }

  /** Makes a call, request or wait, and returns its result. */
  begin(kind: Kind, name: string, key: Key, value: Payload, details?: Details): Promise<StepResult> {
    const step = new Step(this, kind, name);
    this.issue(kind, name, key, value, details, step);
    return (step.tracked ?? step.native) as Promise<StepResult>;
  }

  /** Makes a sleep, or with `holds` a condition. */
  sleep(ms: number, holds?: () => unknown): Promise<unknown> {
    const step = new Step(this, Kind.Sleep, holds ? "condition" : "", this.now + Math.max(ms, 0));
    if (holds) step.holds = holds;
    this.arm(step);
    return step.tracked!;
  }

  /** Makes a step that completes after the events up to an arrival. */
  mark(arrival: number): Step {
    const step = new Step(this, Kind.Sleep, "race", arrival / 1000);
    this.issue(packHead(Kind.Sleep, Flag.Marker), step.name, "", "", timed(arrival), step);
    return step;
  }

  private arm(step: Step): void {
    if (step.due === Infinity) this.issue(packHead(step.kind, Flag.Endless), step.name, "", "", undefined, step);
    else this.issue(step.kind, step.name, "", "", timed(Math.max(step.due - this.now, 0)), step);
  }

  hasOpen(matches: (step: Step) => unknown): boolean {
    for (const step of this.open.values()) if (matches(step)) return true;
    return false;
  }

  reconsider(step: Step): void {
    (this.candidates ??= []).push(step);
    this.lifecycle?.touch?.(step); // undefined if a global variable has kept the promise of a finished run
    if (step.number !== 0 || !step.wanted()) return;
    if (step.kind === Kind.Sleep && step.due <= this.now) step.complete(step.holds && !!step.holds(), this.ordered ? step.due * 1000 : ++this.results);
    else this.arm(step);
  }

  dropLosers(): void {
    const { candidates } = this;
    this.candidates &&= undefined;
    if (candidates) for (const step of candidates) if ((step.held || this.open.has(step.number)) && !step.wanted()) this.dropLoser(step);
  }

  private dropLoser(step: Step): void {
    if (!this.skipsCallback && step.kind === Kind.Wait && step.tracked!.wanted(true)) { // only in edition 1
      this.skipsCallback = true;
      console.warn(`[weir:skipped-callback] signal "${step.name}" lost a race, so its then callback runs only if you await it again; in edition 2, it always runs`);
    }
    this.drop(step);
  }

  /** Closes a step, and puts back its signal if it holds one. */
  drop(step: Step, flags = 0): void {
    this.open.delete(step.number);
    if (step.held) this.losers.putBack(step);
    this.write(packHead(Kind.Drop, flags), step.number, this.unhold(step) ? step.name : "");
    step.number = step.arrival = 0;
  }

  setting(name: string): string | undefined {
    if (this.settings.has(name)) return this.settings.get(name);
    const value = this.host.mapGet(configMap, name, Format.String) as string | undefined;
    if (this.query) return value;
    this.command(packHead(Kind.Setting, value === undefined ? Flag.Failed : 0), 0, name, "", value ?? "");
    this.remember(name, value);
    return value;
  }

  /** Writes a command that is not a step. */
  write(head: number, step = 0, name = "", value: Payload = "", details?: Details): void {
    this.command(head, step, name, "", value, details);
    this.wrote = true;
  }

  /** Writes the result of the run, of a query, or of the update with this arrival. */
  writeValue(kind: Kind, result: unknown = "", update = 0): void {
    const value = unwrap(result as Payload);
    const type = result instanceof StepResult ? result.header("content-type") : typeof result === "string" && result && "text/plain; charset=utf-8";
    const details = httpDetails("", "", value, type ? { "content-type": type } : []);
    details[2] = update;
    this.write(kind, 0, "", kind === Kind.Return && this.ownParent ? resultForParent(httpBody(value)) : httpBody(value), details);
  }

  writeFailure(kind: Kind, failure: CallError, update = 0): void {
    const status = failure.status >= 400 && failure.status < 600 ? failure.status : 500;
    const flags = kind === Kind.Answer ? Flag.Failed : failure instanceof CancelledError ? Flag.Cancelled : 0;
    this.write(packHead(kind, flags, status), 0, "", "", [failure.message.slice(0, maxFailureLength), "", update, undefined]);
  }

  private finish(outcome: Outcome): void {
    if ("error" in outcome) {
      const failure = failureOf(outcome.error, this);
      if (!failure) throw outcome.error;
      return this.writeFailure(Kind.Fail, failure);
    }
    const { value } = outcome;
    if (value instanceof Continuation) {
      const input = typeof value.input === "function" ? (value.input as () => Payload)() : value.input;
      return this.write(Kind.Continue, 0, "", messageTo(this.host, this.type, unwrap(input)));
    }
    if (this.continuation) throw new Error("the workflow must return the value of wf.continueAsNew");
    this.writeValue(Kind.Return, value);
  }
}

function unwrap(value: Payload): Payload {
  return value instanceof StepResult ? value.payload : value;
}

/**
 * Handles the reason of a rejected promise that nothing awaits. A bug pauses the run. A failed step does
 * not, because the code may await the promise after other steps.
 */
export function reportUnhandled(error: unknown, run: Run): void {
  const failure = failureOf(error, run);
  if (!failure) throw new Error(`unhandled rejection in a workflow: ${String(error)}; await the promise or catch its error`, { cause: error });
  if (!(failure instanceof CancelledError)) console.warn(`a promise that the workflow has not awaited yet was rejected: ${String(failure)}`);
}
