// The global timer functions, as sleep steps.
import { tenYears } from "../duration.ts";
import { rules } from "../edition.ts";
import { markFetchFailure } from "./failure.ts";
import { Kind, timed } from "./protocol.ts";
import { CancelledError } from "./result.ts";
import { type Run, runFor } from "./run.ts";
import { Step } from "./step.ts";
import { rejectPromiseOf } from "./timers-edition2.ts";

type Callback = (...args: unknown[]) => unknown;

function cancellation(): CancelledError {
  const error = new CancelledError();
  markFetchFailure(error, error);
  return error;
}

/** An object, as in Node.js. A number that a library keeps in a global variable could clear another run's timer. */
class Timer {
  readonly #run: Run;
  readonly #ms: number;
  #step?: Step;

  constructor(
    private readonly role: "setTimeout" | "setInterval",
    private readonly callback: Callback,
    ms: unknown,
    private readonly args: unknown[],
  ) {
    this.#run = runFor(role, "in a function, use ctx.sendAfter");
    this.#ms = Math.min(Math.ceil(Math.max(Number(ms) || 0, role === "setInterval" ? 1 : 0)), tenYears);
    if (typeof callback !== "function") throw new TypeError(`${role} needs a function, not ${typeof callback}`);
    this.refresh();
    if (this.#step!.number > 0) return;
    // A stopped run has refused the step. Throwing ends a client's retry loop, which would otherwise wait forever.
    throw cancellation();
  }

  /** Starts the delay again. */
  refresh(): this {
    const run = this.#run;
    this.close();
    const step = (this.#step = new Step(run, Kind.Sleep, "", run.now + this.#ms));
    step.role = this.role;
    run.issue(Kind.Sleep, "", "", "", timed(this.#ms), step);
    if (step.number > 0 && !rules().clearsTimers) step.fireEarly = () => this.callback(...this.args);
    step.native.then(() => this.#fire(), () => rejectPromiseOf(step, this.callback, cancellation));
    return this;
  }

  #fire(): void {
    if (this.role === "setInterval") this.refresh();
    this.callback(...this.args);
  }

  close(): this {
    const step = this.#step;
    if (step && this.#run.canWrite) step.fireEarly = undefined;
    if (step && this.#run.canWrite && this.#run.open.has(step.number)) {
      this.#run.drop(step);
      step.tracked!.close();
    }
    return this;
  }

  // A timer never keeps a run alive, so these have no effect.
  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

function clear(timer: unknown): void {
  if (timer instanceof Timer) timer.close();
}

export const timers = {
  setTimeout: (callback: Callback, ms?: number, ...args: unknown[]): object => new Timer("setTimeout", callback, ms, args),
  setInterval: (callback: Callback, ms?: number, ...args: unknown[]): object => new Timer("setInterval", callback, ms, args),
  clearTimeout: clear,
  clearInterval: clear,
};

/** Implements AbortSignal.timeout. */
export function timeoutSignal(ms: number): AbortSignal {
  if (!(ms >= 0)) throw new TypeError(`AbortSignal.timeout needs a number of milliseconds, not ${ms}`);
  const controller = new AbortController();
  timers.setTimeout(() => controller.abort(new DOMException(`the timeout of ${ms} ms has passed`, "TimeoutError")), ms);
  return controller.signal;
}
