// A model of the server's state machine for one run, sdk/workflow. The shared traces test both.
import { rules } from "../edition.ts";
import { dropAborts, Flag, Kind } from "../workflow/protocol.ts";
import { Edition1Cancellation } from "./cancel-edition1.ts";
import type { Command, JournalEvent } from "./execution.ts";
import { isEnd, isStep, type Journal } from "./journal.ts";
import { type Caller, cancellation, eventOf, isCall, isDecided, isHandler, type OpenStep, OpenSteps, type Queued, type Result, type Started } from "./open-steps.ts";
import { Streams } from "./streams.ts";

export type RunStatus = "pending" | "running" | "paused" | "completed" | "failed" | "cancelled";

/** Carries out the effects of one run. */
export interface RunHost {
  now(): number;
  newJournal(): Journal;
  /** Throws if a command is invalid. */
  check(command: Command): void;
  /** Starts a call, request, send or emit. */
  apply(command: Command, resolve: Caller): Started;
  /** Returns a function that stops the timer. */
  setTimer(name: string, delay: number, fire: () => void): () => void;
  /** Arranges for a call of Machine.turn. */
  wake(): void;
}

/** The server's default for workflows.maxSteps. */
const maxSteps = () => (rules().hasFetch ? 50_000 : 10_000);
/** How long the calls of a stopped run can still finish, in milliseconds. */
const gracePeriod = 60_000;

const unknownOutcome = "the run was cancelled during this call, whose outcome is unknown";

const failure = (status: number, text: string): Result => ({ flags: Flag.Failed, status, text });
const isRefused = (command: Command) => isStep(command) && (command.flags & Flag.Cancelled) !== 0;

function resultOf({ flags, status, effect: { value, headers, topicOrToken } }: Command): Result {
  return flags & Flag.Failed ? failure(status === 499 ? 409 : status, topicOrToken) : { status: 200, value, headers };
}

export class Machine {
  status: RunStatus = "pending";
  result?: Result;
  /** Why the run is paused. */
  cause?: string;
  /** The event time of the message that started the run. */
  eventTime = 0;
  /** The value of that message. */
  startValue?: Uint8Array;
  steps = 0;
  interrupting = false;
  readonly open: OpenSteps;
  private readonly edition1: Edition1Cancellation;
  private readonly streams: Streams;
  private journal!: Journal;
  private input: Result = {};
  private turns = 0;
  private readonly callers = new Set<Caller>();
  private parent?: Caller;
  private cancelled = false;
  private stopped = false;
  /** Whether the code has dropped its handlers, and so is about to end. */
  private closing = false;
  private stopGrace?: () => void;
  /** The signals that waits have taken, by step. */
  private readonly taken = new Map<number, { wait: OpenStep; queued: Queued }>();
  /** The senders of the updates that the code is handling, by arrival. */
  private readonly updates = new Map<number, Caller>();

  constructor(private readonly host: RunHost) {
    this.open = new OpenSteps(host);
    this.streams = new Streams(this.open);
    this.edition1 = new Edition1Cancellation(this.open, this);
  }

  start(input: Result, caller: Caller, eventTime: number): void {
    if (this.status === "pending") {
      this.parent = caller;
      this.eventTime = eventTime;
      this.startValue = input.value ?? new Uint8Array();
      this.begin(input);
    }
    this.attach(caller);
  }

  attach(caller: Caller): void {
    if (this.result) caller(this.result);
    else this.callers.add(caller);
  }

  /** Keeps a signal, or with a caller an update. */
  signal(signal: string, content: Result, caller?: Caller): void {
    this.open.endDueSleeps();
    this.open.enqueue({ ...content, status: 200 }, { signal, caller });
  }

  async query(name: string, content: Result): Promise<Result> {
    const start = this.open.inbox.filter(({ event }) => event.kind === Kind.Start).map(({ event }) => ({ ...event, time: this.host.now() }));
    return resultOf(await this.journal.read([...start, eventOf({ ...content, kind: Kind.Query, text: name })]));
  }

  resume(): void {
    this.status = "running";
    this.cause = undefined;
    this.host.wake();
  }

  cancel(interrupt: boolean): void {
    this.resume();
    if (this.cancelled && (!interrupt || this.interrupting)) return;
    this.cancelled = true;
    this.interrupting = interrupt;
    this.open.endDueSleeps();
    this.open.enqueue({ kind: Kind.Cancel });
  }

  /** The caller that started the run cancels it. Any other only stops waiting. */
  cancelFrom(caller: Caller): void {
    if (this.result) return;
    if (caller === this.parent) this.cancel(false);
    else if (this.callers.delete(caller)) caller(cancellation());
  }

  kill(reason: string): void {
    for (const step of this.open.values()) this.open.cancelChild(step);
    this.stopped = true;
    this.finish(cancellation(`the run was killed: ${reason || "no reason given"}`));
  }

  /** Delivers the oldest event that the run can handle, if there is one. If it throws, the run is paused. */
  async turn(): Promise<void> {
    if (this.status !== "running") return;
    const queued = this.open.inbox.find((q) => (q.signal === undefined ? !this.edition1.withholds(q.event.step) : this.waitFor(q)));
    if (!queued) return this.closing ? undefined : this.refuseUpdates(404, "the run has no handler for this update; check its name, and register it before the first wait");
    const step = queued.signal === undefined ? this.open.get(queued.event.step) : this.waitFor(queued);
    const event = { ...queued.event, step: step?.command.step ?? 0, time: this.host.now() };
    let commands;
    try {
      commands = await this.journal.append(event, (commands) => this.check(step, commands), (wait) => this.reclaim(wait));
    } catch (error) {
      this.status = "paused";
      this.cause = String(error);
      throw error;
    }
    this.consume(queued, event, step, commands.some(isStep));
    for (const command of commands) this.apply(command);
    this.edition1.offer();
    if (this.open.size === 0 && !commands.some(isEnd)) {
      console.warn("[weir:workflow-cancellation] the cancelled run was ended, because its code waited for something other than a step");
      this.finish(cancellation());
    }
    this.host.wake();
  }

  private begin(input: Result): void {
    this.status = "running";
    this.input = input;
    this.steps = 0;
    this.journal = this.host.newJournal();
    this.open.enqueue({ ...input, kind: Kind.Start, flags: Flag.Ordered, arrival: this.host.now() * 1000 });
  }

  /** Later turns go first, because an earlier wait may be in an async function that has lost a race. */
  private waitFor({ signal, after = 0 }: Queued): OpenStep | undefined {
    let wait: OpenStep | undefined;
    for (const [number, step] of this.open) {
      const matches = step.command.kind === Kind.Wait && step.command.effect.target === signal && !step.resolved && (number > after || isHandler(step));
      if (matches && !this.edition1.cancels(step) && (!wait || (step.turn - wait.turn || wait.command.step - number) > 0)) wait = step;
    }
    return wait;
  }

  private check(step: OpenStep | undefined, commands: Command[]): void {
    const waiting = new Set(this.open.keys());
    if (step && !isHandler(step)) waiting.delete(step.command.step);
    const handled = new Set([...this.open.values()].filter(isHandler).map(({ command }) => command.effect.target));
    for (const command of commands.filter((command) => !isRefused(command))) {
      const { target } = command.effect;
      if (command.kind === Kind.Wait && command.flags & Flag.Endless) handled.add(target);
      else if (command.kind === Kind.Wait && handled.has(target)) {
        throw new Error(`signal "${target}" has a handler, which receives every one; set a variable in it, and wait for a condition`);
      }
      if (command.step > maxSteps()) throw new Error(`the run exceeds the limit of ${maxSteps()} steps; use continue-as-new in long runs`);
      this.host.check(command);
      if (command.kind <= Kind.Wait) waiting.add(command.step);
      if (command.kind === Kind.Drop) waiting.delete(command.step);
    }
    if (waiting.size === 0 && !commands.some(isEnd) && !this.cancelled) {
      throw new Error(`deadlock after step ${this.steps}: the workflow is blocked, but waits for no call, sleep or signal`);
    }
  }

  private consume(queued: Queued, event: JournalEvent, step: OpenStep | undefined, reacted: boolean): void {
    this.open.inbox.splice(this.open.inbox.indexOf(queued), 1);
    this.turns++;
    if (queued.caller) this.updates.set(event.arrival, queued.caller);
    if (step && isHandler(step)) return;
    if (queued.signal !== undefined) this.taken.set(event.step, { wait: step!, queued });
    this.open.delete(event.step);
    if (!rules().scopesCancellation) this.edition1.consume(event, step, reacted);
    else if (event.kind === Kind.Cancel) this.stop();
  }

  private apply(command: Command): void {
    const { value, valueType, delay, target, topicOrToken: text } = command.effect;
    switch (command.kind) {
      case Kind.Drop:
        if (command.status === dropAborts) return this.streams.abort(command.step);
        return target ? this.putBack(command.step) : this.close(this.open.get(command.step)!);
      case Kind.Stop:
        return this.stop();
      case Kind.Answer:
        this.updates.get(delay)!(resultOf(command));
        this.updates.delete(delay);
        return;
      case Kind.Shield:
        this.edition1.shielded = command.status !== 0;
        return;
      case Kind.Notice:
        this.edition1.sparing = true;
        return this.edition1.offer();
      case Kind.Return:
        return this.finish(resultOf(command));
      case Kind.Fail: // a child's cancellation fails its parent
        return this.finish(command.flags && this.cancelled ? cancellation(text) : failure(command.status, text));
      case Kind.Continue:
        if (this.cancelled && rules().scopesCancellation) return this.finish(cancellation());
        this.closeAll();
        this.begin({ ...this.input, value, valueType });
        if (this.cancelled) this.open.enqueue({ kind: Kind.Cancel });
        return;
    }
    this.steps = command.step;
    if (!isRefused(command)) return this.startStep(command);
    if (command.kind === Kind.Sleep || command.kind === Kind.Wait) return;
    console.warn(`[weir:step-refused] step ${command.step} (${target}) did not run, because the run was cancelled or had failed; if it is a compensation, use compensate or a shield`);
  }

  private startStep(command: Command): void {
    const { kind, flags, effect } = command;
    const step: OpenStep = { command, turn: this.turns, spared: this.edition1.sparing };
    const resolve = (result: Result = {}) => this.open.resolve(step, result);
    if (kind <= Kind.Wait) this.open.set(command.step, step);
    this.open.doubts.start(command);
    if (kind === Kind.Wait) {
      this.closing &&= !isHandler(step);
    } else if (kind !== Kind.Sleep) {
      Object.assign(step, this.host.apply(command, kind === Kind.Request ? (result) => this.streams.receive(step, result) : resolve));
    } else if (flags & Flag.Marker) {
      resolve({ arrival: effect.delay });
    } else if (!(flags & Flag.Endless)) {
      if (effect.delay > 0) step.due = this.host.now() + effect.delay;
      step.stopTimer = this.host.setTimer(String(command.step), effect.delay, resolve);
    }
  }

  /** Returns the signal of a wait to the inbox. */
  private putBack(wait: number, after?: number): void {
    const { event, signal } = this.taken.get(wait)!.queued;
    this.open.enqueue(event, { signal, after });
  }

  /** Reopens a wait whose signal the journal no longer has. */
  private reclaim(wait: number): void {
    this.open.set(wait, { ...this.taken.get(wait)!.wait, turn: 0 });
    this.putBack(wait, this.steps);
  }

  /** Cancels the children, and starts the grace period of calls. The code fails its own sleeps and waits. */
  private stop(): void {
    const unshielded = (step: OpenStep) => !(step.command.flags & Flag.Shielded);
    for (const step of this.open.values()) {
      if (isHandler(step) || isDecided(step)) continue;
      if (this.interrupting || unshielded(step)) this.open.cancelChild(step);
      if (this.interrupting) this.open.abort(step, isCall(step) ? unknownOutcome : undefined);
    }
    this.streams.abortAll((step) => this.interrupting || unshielded(step));
    this.stopGrace ??= this.host.setTimer("grace", gracePeriod, () => {
      for (const step of this.open.values()) if (isCall(step) && unshielded(step) && !step.resolved) this.open.abort(step, unknownOutcome);
    });
    this.stopped = true;
    this.interrupting = false;
  }

  private refuseUpdates(status: number, text: string): void {
    const updates = this.open.inbox.filter(({ caller }) => caller);
    this.open.inbox = this.open.inbox.filter(({ caller }) => !caller);
    for (const { caller } of updates) caller!(failure(status, text));
  }

  private close(step: OpenStep): void {
    this.open.close(step);
    this.closing ||= isHandler(step);
    if (this.stopped) step.abortRequest?.();
  }

  private closeAll(): void {
    for (const step of this.open.values()) this.close(step);
    this.streams.abortAll(() => true);
    for (const caller of this.updates.values()) caller(failure(409, "the run ended while it handled this update, which may have taken effect in part"));
    this.open.inbox = this.open.inbox.flatMap((queued) => (queued.signal === undefined ? [] : { ...queued, after: 0 }));
    this.edition1.pending = this.edition1.shielded = this.closing = false;
    this.stopGrace?.();
    this.updates.clear();
    this.taken.clear();
  }

  private finish(result: Result): void {
    this.closeAll();
    this.refuseUpdates(409, "the run ended before it received this update");
    this.result = result = this.open.doubts.judgeRun(result);
    this.status = !result.flags ? "completed" : result.flags & Flag.Cancelled ? "cancelled" : "failed";
    for (const caller of this.callers) caller(result);
  }
}
