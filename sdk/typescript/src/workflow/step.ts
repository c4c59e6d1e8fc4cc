// A step that has a result.
import type { Scope } from "./hooks.ts";
import { ignore, type Producer, Tracked } from "./promise.ts";
import { Kind } from "./protocol.ts";
import type { StepResult } from "./result.ts";
import type { Run } from "./run.ts";

export class Step implements Producer {
  /** 0 while the step is dropped. */
  number = 0;
  /** 0 until it has a result. */
  arrival = 0;
  /** A signal that has arrived, but that no code can see yet. */
  declare held?: StepResult;
  /** The number of undecided races that keep the signal held. */
  declare pins?: number;
  /** Only for a condition. */
  declare holds?: () => unknown;
  /** Edition 2: where it was made. */
  declare scope?: Scope;
  /** Set if a web API made it. Libraries leave such steps open after their work is done. */
  declare role?: "setTimeout" | "setInterval" | "stream";
  /** Edition 2: calls the callback of a timer that a cancellation has ended, unless the code has cleared it since. */
  declare fireEarly?: () => void;
  /** Edition 1: code in a shield has made or awaited it. */
  declare shielded?: boolean;
  /** Edition 1: its branch has checked for the cancellation. */
  declare spared?: boolean;
  /** See Edition1.park. */
  declare parked?: boolean;
  private resolve!: (result: unknown) => void;
  private reject!: (error: unknown) => void;
  readonly native: Promise<unknown>;
  /** Only for a step that can be dropped. */
  readonly tracked?: Tracked<unknown>;

  constructor(
    private readonly run: Run,
    readonly kind: Kind,
    readonly name: string,
    /** When a sleep ends, in Unix milliseconds, or Infinity. */
    readonly due = 0,
  ) {
    this.native = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    if (kind >= Kind.Sleep) this.tracked = new Tracked(this.native, [this], this);
  }

  complete(value: unknown, arrival: number): void {
    this.run.hooks.setArrival((this.arrival = arrival), this.native);
    this.tracked?.close();
    this.resolve(value);
  }

  fail(error: unknown): void {
    this.arrival = this.run.arrival;
    this.tracked?.close();
    this.native.catch(ignore); // the code may await it later, or never
    this.reject(error);
  }

  reconsider(): void {
    this.run.reconsider(this);
  }

  wanted(): boolean {
    return this.tracked!.wanted(this.kind === Kind.Sleep || this.run.lifecycle.runsAllCallbacks);
  }

  /** Whether code would see its held signal now. */
  demanded(): boolean {
    return this.tracked!.demanded(this.run.lifecycle.runsAllCallbacks);
  }
}
