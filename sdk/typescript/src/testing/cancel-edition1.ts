// A model of sdk/workflow/cancel_edition1.go, which delivers a cancellation once.
import { Flag, Kind } from "../workflow/protocol.ts";
import type { JournalEvent } from "./execution.ts";
import { isCall, isDecided, type OpenStep, type OpenSteps } from "./open-steps.ts";

/** The number of turns that may start steps while a cancellation waits for calls. */
const maxPostponements = 8;

export class Edition1Cancellation {
  /** Set from the cancellation until it is delivered. */
  pending = false;
  shielded = false;
  /** Whether the current turn makes spared steps. */
  sparing = false;
  private postponed = 0;

  constructor(
    private readonly open: OpenSteps,
    private readonly run: { interrupting: boolean },
  ) {}

  /** Follows a turn that has closed `step`. `reacted` is true if it makes another. */
  consume(event: JournalEvent, step: OpenStep | undefined, reacted: boolean): void {
    this.pending ||= event.kind === Kind.Cancel;
    this.sparing = !!step?.spared;
    if (this.due && !this.sparing && reacted) this.postponed++;
    if (step?.forwarded ? event.flags & Flag.Failed : event.flags & Flag.Cancelled && reacted) this.deliver(true);
  }

  cancels(step: OpenStep): boolean {
    return this.due && (!step.spared || this.run.interrupting);
  }

  withholds(number: number): boolean {
    const step = this.open.get(number);
    if (!step || !this.cancels(step)) return false;
    if (step.command.kind >= Kind.Sleep) return !step.aborted;
    const unknown = (s: OpenStep) => (!!s.forwarded && !s.aborted) || (this.awaitsCall(s) && this.postponed < maxPostponements);
    return !!step.aborted && !this.run.interrupting && this.open.some(unknown);
  }

  offer(): void {
    if (!this.due) return;
    if (!this.open.some((s) => isDecided(s) || this.awaitsCall(s))) this.deliver(false);
    else if (this.postponed >= maxPostponements && !this.run.interrupting) this.cancelSteps(true);
  }

  private get due(): boolean {
    return this.pending && (!this.shielded || this.run.interrupting);
  }

  private awaitsCall(step: OpenStep): boolean {
    return isCall(step) && !step.spared && !this.run.interrupting;
  }

  private deliver(noticed: boolean): void {
    if (!this.due) return;
    const waits = noticed || !this.open.some((s) => s.command.kind === Kind.Call && !s.spared);
    if (this.cancelSteps(waits) || noticed) this.pending = this.run.interrupting = false;
  }

  /** Returns whether a step has failed. */
  private cancelSteps(waits: boolean): boolean {
    let failed = false;
    for (const step of this.open.values()) {
      if (!this.cancels(step) || isDecided(step)) continue;
      this.open.cancelChild(step);
      if (!(waits && step.command.kind >= Kind.Sleep) && !this.run.interrupting) continue;
      this.open.abort(step);
      failed = true;
    }
    return failed;
  }
}
