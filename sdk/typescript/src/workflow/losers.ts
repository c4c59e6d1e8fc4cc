// Detects signals that are lost in an async function that has lost a race. Such a function keeps running,
// and may have changed variables, so its signal can be neither withheld nor delivered again.

/** A native promise that has been passed to a race. */
interface Contender {
  /** The number of its races that are undecided. */
  races: number;
  awaited: boolean;
}

/** The contenders of one run. */
export class Losers {
  private readonly contenders = new WeakMap<Promise<unknown>, Contender>();
  /** Those that took a signal, made no step with it, and returned while nothing waited for them. */
  private readonly unread = new Map<Contender, { signal: string; hasValue: boolean }>();
  private racing = false;

  /** `unusedSignal` returns the name of the current turn's signal, unless the turn has made a step. */
  constructor(private readonly unusedSignal: () => string | undefined) {}

  /** Calls start, which races the inputs. */
  race(inputs: Promise<unknown>[], start: () => Promise<unknown>): Promise<unknown> {
    this.racing = true;
    const contenders = inputs.map((input) => this.contenders.get(input) ?? this.watch(input));
    const race = start();
    this.racing = false;
    for (const contender of contenders) contender.races++;
    const decide = () => contenders.forEach((contender) => contender.races--);
    race.then(decide, decide);
    return race;
  }

  /** Reports the unread signals that the run now waits for again, and all others if it has finished. */
  check(waitsAgain: (signal: string) => boolean, finished: boolean): void {
    for (const [contender, { signal, hasValue }] of this.unread) {
      if (!finished && !waitsAgain(signal)) continue;
      const text =
        `signal "${signal}" went to an async function that had lost a race, and nothing has read its result; ` +
        "await that promise again instead of starting another wait, or race wf.signal(name).then(...)";
      if (hasValue && waitsAgain(signal)) throw new Error(text);
      console.warn(text); // a function without a result has probably stored the signal
      this.unread.delete(contender);
    }
  }

  private watch(promise: Promise<unknown>): Contender {
    const contender = { races: 0, awaited: false };
    this.contenders.set(promise, contender);
    const settled = (value: unknown) => {
      const signal = this.unusedSignal();
      if (signal && contender.races === 0 && !contender.awaited) this.unread.set(contender, { signal, hasValue: value !== undefined });
    };
    promise.then(settled, settled);
    // await does not call the then method of a native promise, but both read its constructor.
    const { constructor } = promise;
    Reflect.defineProperty(promise, "constructor", {
      get: () => {
        contender.awaited ||= !this.racing;
        this.unread.delete(contender);
        return constructor;
      },
    });
    return contender;
  }
}
