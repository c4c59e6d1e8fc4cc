// The open steps of a run in the harness, and the events that wait for it, in order of arrival.
import { Flag, Kind } from "../workflow/protocol.ts";
import type { Command, JournalEvent } from "./execution.ts";
import { Doubts, unknownHeader } from "./unknown.ts";

/** The outcome of a step or of a run. */
export type Result = Partial<JournalEvent>;
export type Caller = (result: Result) => void;

/** Controls a step that has started. */
export interface Started {
  stopTimer?: () => void;
  cancelChild?: () => void;
  abortRequest?: () => void;
}

export interface OpenStep extends Started {
  command: Command;
  turn: number;
  /** When a sleep of more than 0 ms ends. */
  due?: number;
  resolved?: true;
  /** The step's child has been cancelled. */
  forwarded?: true;
  /** It has failed because of the cancellation. */
  aborted?: boolean;
  /** Edition 1: its branch has checked for the cancellation. */
  spared?: boolean;
}

export interface Queued {
  event: JournalEvent;
  signal?: string;
  /** A reclaimed signal is only for waits after this step. */
  after?: number;
  /** The sender of an update. */
  caller?: Caller;
}

export const cancellation = (text = "the run was cancelled"): Result => ({ flags: Flag.Failed | Flag.Cancelled, status: 499, text });

export const eventOf = (result: Result): JournalEvent => ({ kind: Kind.Result, flags: 0, status: 0, step: 0, text: "", time: 0, arrival: 0, value: new Uint8Array(), ...result });

/** Whether a step has a result that a cancellation cannot replace. */
export const isDecided = (step: OpenStep): boolean => !!step.aborted || (!!step.resolved && step.command.kind < Kind.Sleep);
/** Whether a step calls a function or a service. */
export const isCall = (step: OpenStep): boolean => step.command.kind < Kind.Sleep && !step.cancelChild;
export const isHandler = ({ command }: OpenStep): boolean => command.kind === Kind.Wait && (command.flags & Flag.Endless) !== 0;

export class OpenSteps extends Map<number, OpenStep> {
  inbox: Queued[] = [];
  readonly doubts = new Doubts();
  /** The latest arrival. */
  private clock = 0;

  constructor(private readonly host: { now(): number; wake(): void }) {
    super();
  }

  some(matches: (step: OpenStep) => boolean): boolean {
    return [...this.values()].some(matches);
  }

  /** Adds an event, which arrives now unless it has an arrival. */
  enqueue(result: Result, more?: Omit<Queued, "event">): void {
    const arrival = result.arrival ?? (this.clock = Math.max(this.clock, this.host.now() * 1000) + 1);
    const position = this.inbox.findLastIndex(({ event }) => event.arrival <= arrival) + 1;
    this.inbox.splice(position, 0, { event: eventOf({ ...result, arrival }), ...more });
    this.host.wake();
  }

  resolve(step: OpenStep, result: Result): void {
    if (step.resolved) return;
    step.resolved = true;
    step.aborted = step.forwarded && !!result.flags;
    this.enqueue({ arrival: step.due && step.due * 1000, ...this.doubts.judge(step.command, result), step: step.command.step });
  }

  /** Keeps an input from overtaking a timer of the same millisecond. */
  endDueSleeps(): void {
    for (const step of this.values()) {
      if (step.due === undefined || step.due > this.host.now()) continue;
      step.stopTimer?.();
      this.resolve(step, {});
    }
  }

  cancelChild(step: OpenStep): void {
    if (!step.cancelChild || step.forwarded || step.resolved) return;
    step.forwarded = true;
    step.cancelChild();
  }

  /** Fails a step with the cancellation. */
  abort(step: OpenStep, text?: string): void {
    this.silence(step);
    step.abortRequest?.();
    step.aborted = true;
    this.enqueue({ ...cancellation(text), headers: isCall(step) ? [unknownHeader] : [], step: step.command.step });
  }

  /** Abandons a step. A call or child keeps running. */
  close(step: OpenStep): void {
    this.silence(step);
    this.delete(step.command.step);
  }

  private silence(step: OpenStep): void {
    step.stopTimer?.();
    step.resolved = true;
    this.inbox = this.inbox.filter(({ event }) => event.step !== step.command.step);
  }
}
