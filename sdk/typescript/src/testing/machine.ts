// A model of the server's state machine for one run, sdk/workflow. The shared traces test both.
import { Flag, Kind } from "../workflow/protocol.ts";
import type { Command, JournalEvent } from "./execution.ts";
import { isEnd, isStep, type Journal } from "./journal.ts";

export type RunStatus = "pending" | "running" | "paused" | "completed" | "failed" | "cancelled";

/** The outcome of a step or of a run. */
export type Result = Partial<JournalEvent>;
export type Caller = (result: Result) => void;

/** Carries out the effects of one run. */
export interface RunHost {
  now(): number;
  newJournal(): Journal;
  /** Throws if a command is invalid. */
  check(command: Command): void;
  /** Starts a step. It returns a function that stops its timer or cancels its child, if it has one. */
  apply(command: Command, resolve: Caller): (() => void) | undefined;
  /** Arranges for a call of Machine.turn. */
  wake(): void;
}

interface OpenStep {
  command: Command;
  turn: number;
  stop?: (() => void) | undefined;
  resolved?: true;
  /** The step's child has been cancelled. */
  forwarded?: true;
  /** It has failed because of the cancellation. */
  aborted?: boolean;
  /** Its branch has checked for the cancellation. */
  spared: boolean;
}

/** The server's default for workflows.maxSteps. */
const maxSteps = 10_000;
/** The number of turns that may start steps while a cancellation waits for calls. */
const maxPostponements = 8;

const cancellation = (text = "the run was cancelled"): Result => ({ flags: Flag.Failed | Flag.Cancelled, status: 499, text });

/** Whether a step has a result that a cancellation cannot replace. */
const isDecided = (step: OpenStep) => !!step.aborted || (!!step.resolved && step.command.kind < Kind.Sleep);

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
  readonly open = new Map<number, OpenStep>();
  private journal!: Journal;
  private input: Result = {};
  private turns = 0;
  private inbox: { event: JournalEvent; signal?: string }[] = [];
  private readonly callers = new Set<Caller>();
  private parent?: Caller;
  private cancelled = false;
  /** Set from the cancellation until it is delivered. */
  private cancelling = false;
  private interrupting = false;
  private shielded = false;
  private sparing = false;
  private postponed = 0;
  /** The signals that waits have taken, the latest first. */
  private taken: JournalEvent[] = [];

  constructor(private readonly host: RunHost) {}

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

  signal(name: string, content: Result): void {
    this.enqueue({ ...content, status: 200 }, name);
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
    this.enqueue({ kind: Kind.Cancel });
  }

  /** The caller that started the run cancels it. Any other only stops waiting. */
  cancelFrom(caller: Caller): void {
    if (this.result) return;
    if (caller === this.parent) this.cancel(false);
    else if (this.callers.delete(caller)) caller(cancellation());
  }

  kill(reason: string): void {
    for (const step of this.open.values()) step.stop?.();
    this.finish(cancellation(`the run was killed: ${reason || "no reason given"}`));
  }

  /** Delivers the oldest event that the run can handle, if there is one. If it throws, the run is paused. */
  async turn(): Promise<void> {
    const queued = this.inbox.find(({ event, signal }) => (signal === undefined ? !this.withholds(event.step) : this.waitFor(signal)));
    if (!queued || this.status !== "running") return;
    const step = queued.signal === undefined ? queued.event.step : this.waitFor(queued.signal)!.command.step;
    const event = { ...queued.event, step, time: this.host.now() };
    let commands;
    try {
      commands = await this.journal.append(event, (commands) => this.check(event, commands));
    } catch (error) {
      this.status = "paused";
      this.cause = String(error);
      throw error;
    }
    this.inbox.splice(this.inbox.indexOf(queued), 1);
    this.turns++;
    this.cancelling ||= event.kind === Kind.Cancel;
    this.sparing = !!this.open.get(step)?.spared;
    if (this.cancelDue && !this.sparing && commands.some(isStep)) this.postponed++;
    const noticed = this.open.get(step)?.forwarded ? event.flags & Flag.Failed : event.flags & Flag.Cancelled && commands.some(isStep);
    this.open.delete(step);
    if (noticed) this.deliverCancel(true);
    if (queued.signal !== undefined) this.taken.unshift(event);
    this.putBack(commands);
    for (const command of commands) this.apply(command);
    this.offerCancel();
    this.host.wake();
  }

  private begin(input: Result): void {
    this.status = "running";
    this.input = input;
    this.steps = 0;
    this.journal = this.host.newJournal();
    this.enqueue({ ...input, kind: Kind.Start });
  }

  private enqueue(event: Result, signal?: string): void {
    this.inbox.push({ event: { kind: Kind.Result, flags: 0, status: 0, step: 0, text: "", time: 0, value: new Uint8Array(), ...event }, signal });
    this.host.wake();
  }

  /** Later turns go first, because an earlier wait may be in an async function that has lost a race. */
  private waitFor(signal: string): OpenStep | undefined {
    const waits = [...this.open.values()].filter((s) => s.command.kind === Kind.Wait && s.command.effect.target === signal && !s.resolved && !this.cancels(s));
    return waits.find(({ turn }) => turn === waits.at(-1)!.turn);
  }

  private check(event: JournalEvent, commands: Command[]): void {
    let waiting = this.open.size - Number(this.open.has(event.step));
    for (const command of commands) {
      if (command.step > maxSteps) throw new Error(`the run exceeds the limit of ${maxSteps} steps; use continue-as-new in long runs`);
      this.host.check(command);
      waiting += Number(command.kind <= Kind.Wait) - Number(command.kind === Kind.Drop && !command.effect.target);
    }
    if (waiting === 0 && !commands.some(isEnd)) {
      throw new Error(`deadlock after step ${this.steps}: the workflow is blocked, but waits for no call, sleep or signal`);
    }
  }

  private apply(command: Command): void {
    const { value, valueType, headers, topicOrToken: text } = command.effect;
    switch (command.kind) {
      case Kind.Drop:
        return command.effect.target ? undefined : this.close(this.open.get(command.step)!);
      case Kind.Shield:
        this.shielded = command.status !== 0;
        return;
      case Kind.Notice:
        this.sparing = true;
        return this.offerCancel();
      case Kind.Return:
        return this.finish({ status: 200, value, headers });
      case Kind.Fail: // a child's cancellation fails its parent
        return this.finish(command.flags && this.cancelled ? cancellation(text) : { flags: Flag.Failed, status: command.status, text });
      case Kind.Continue:
        this.closeAll();
        this.begin({ ...this.input, value, valueType });
        if (this.cancelled) this.enqueue({ kind: Kind.Cancel });
        return;
    }
    const step: OpenStep = { command, turn: this.turns, spared: this.sparing };
    if (command.kind <= Kind.Wait) this.open.set(command.step, step);
    this.steps = command.step;
    step.stop = this.host.apply(command, (result) => this.resolve(step, result));
  }

  private resolve(step: OpenStep, result: Result): void {
    if (step.resolved) return;
    step.resolved = true;
    step.aborted = step.forwarded && !!result.flags;
    this.enqueue({ ...result, step: step.command.step });
  }

  /** Returns the signals that the code has dropped unread to the front of the inbox. */
  private putBack(commands: Command[]): void {
    const names = new Map(commands.filter((c) => c.kind === Kind.Drop && c.effect.target).map((c) => [c.step, c.effect.target]));
    for (const event of names.size > 0 ? this.taken : []) {
      if (names.has(event.step)) this.inbox.unshift({ event: { ...event, step: 0 }, signal: names.get(event.step) });
    }
  }

  private get cancelDue(): boolean {
    return this.cancelling && (!this.shielded || this.interrupting);
  }

  private cancels(step: OpenStep): boolean {
    return this.cancelDue && (!step.spared || this.interrupting);
  }

  private awaitsCall(step: OpenStep): boolean {
    return step.command.kind < Kind.Sleep && !step.stop && !step.spared && !this.interrupting;
  }

  private withholds(number: number): boolean {
    const step = this.open.get(number);
    if (!step || !this.cancels(step)) return false;
    if (step.command.kind >= Kind.Sleep) return !step.aborted;
    const unknown = (s: OpenStep) => (!!s.forwarded && !s.aborted) || (this.awaitsCall(s) && this.postponed < maxPostponements);
    return !!step.aborted && !this.interrupting && [...this.open.values()].some(unknown);
  }

  private offerCancel(): void {
    if (!this.cancelDue) return;
    if (![...this.open.values()].some((s) => isDecided(s) || this.awaitsCall(s))) this.deliverCancel(false);
    else if (this.postponed >= maxPostponements && !this.interrupting) this.cancelSteps(true);
  }

  private deliverCancel(noticed: boolean): void {
    if (!this.cancelDue) return;
    const waits = noticed || ![...this.open.values()].some((s) => s.command.kind === Kind.Call && !s.spared);
    if (this.cancelSteps(waits) || noticed) this.cancelling = this.interrupting = false;
  }

  /** Returns whether a step has failed. */
  private cancelSteps(waits: boolean): boolean {
    let failed = false;
    for (const [number, step] of this.open) {
      if (!this.cancels(step) || isDecided(step)) continue;
      if (step.command.kind === Kind.Call && step.stop && !step.forwarded) {
        step.forwarded = true;
        step.stop();
      }
      if (!(waits && step.command.kind >= Kind.Sleep) && !this.interrupting) continue;
      if (step.command.kind === Kind.Sleep) step.stop!();
      step.resolved = step.aborted = failed = true;
      this.inbox = this.inbox.filter(({ event }) => event.step !== number);
      this.enqueue({ ...cancellation(), step: number });
    }
    return failed;
  }

  /** Abandons a step. A call or child keeps running. */
  private close(step: OpenStep): void {
    if (step.command.kind === Kind.Sleep) step.stop!();
    step.resolved = true;
    this.open.delete(step.command.step);
    this.inbox = this.inbox.filter(({ event }) => event.step !== step.command.step);
  }

  private closeAll(): void {
    for (const step of this.open.values()) this.close(step);
    this.inbox = this.inbox.filter(({ signal }) => signal !== undefined);
    this.cancelling = this.shielded = false;
    this.taken = [];
  }

  private finish(result: Result): void {
    this.closeAll();
    this.result = result;
    this.status = !result.flags ? "completed" : result.flags & Flag.Cancelled ? "cancelled" : "failed";
    for (const caller of this.callers) caller(result);
  }
}
