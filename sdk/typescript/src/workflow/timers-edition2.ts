// In edition 2, a cancellation calls the callbacks of pending timers, so that code which awaits one reaches its
// catch and finally blocks. Stored journals depend on that. Later editions never call a timer early.
import { inScope, type PromiseHooks } from "./hooks.ts";
import type { Step } from "./step.ts";

type Callback = (...args: unknown[]) => unknown;

/** Recognizes the resolve and reject functions of a promise, which are built in but have no name. */
const settlesPromise = (callback: Callback) => callback.name === "" && /^function ?\(\) \{\s*\[native code\]/.test(String(callback));

function warn(what: string): void {
  console.warn(`[weir:early-timer] a cancellation ${what}; use wf.sleep for a delay, or edition 3, in which a timer never fires early`);
}

/** Makes `new Promise((resolve) => setTimeout(resolve, ms))` fail like wf.sleep. */
export function rejectPromiseOf(timer: Step, callback: Callback, cancellation: () => Error): void {
  if (!timer.fireEarly || !settlesPromise(callback)) return;
  timer.fireEarly = undefined;
  warn("rejected the promise that a timer seemed to settle");
  // An error that is also a failing thenable rejects the promise through either function.
  callback(Object.assign(cancellation(), { then: (_: unknown, reject: Callback) => reject(cancellation()) }));
}

/** The timers that a cancellation has ended. Code may still wait for their callbacks. */
export class EarlyTimers {
  /** Whether one has fired. The body's outcome then rests on time that has not passed, so it does not count. */
  fired = false;
  private timers: Step[] = [];

  add(timer: Step): void {
    this.timers.push(timer);
  }

  /** Returns false if none is left. */
  fireNext(hooks: PromiseHooks): boolean {
    if (!this.fired) this.timers = this.timers.filter((timer) => timer.fireEarly).sort((a, b) => a.due - b.due);
    const timer = this.timers.shift();
    if (!timer) return false;
    if (!this.fired) warn("fired a timer before its time, so the code after it has run");
    this.fired = true;
    try {
      if (timer.fireEarly) inScope(hooks, timer.scope, timer.fireEarly);
    } catch {
      // A callback that reports a missed deadline must not pause the run.
    }
    return true;
  }
}
