// A step that has a result.
import { type Source, Tracked } from "./promise.ts";
import { Kind } from "./protocol.ts";
import type { StepResult } from "./result.ts";

export class Step implements Source {
  /** 0 while the step is dropped. */
  number = 0;
  arrival = 0;
  held?: StepResult;
  /** Whether code in a shield has made or awaited it. */
  shielded = false;
  /** Whether its branch has checked for the cancellation. */
  spared = false;
  /** See Run.park. */
  parked = false;
  resolve!: (result: StepResult | undefined) => void;
  reject!: (error: Error) => void;
  readonly native: Promise<StepResult | undefined>;
  /** Only for a step that can be dropped. */
  readonly tracked?: Tracked<StepResult | undefined>;

  constructor(
    private readonly run: { reconsider(step: Step): void; expedite(step: Step): Promise<void> },
    readonly kind: Kind,
    readonly name: string,
    /** When a sleep ends. */
    readonly due: number,
  ) {
    this.native = new Promise<StepResult | undefined>((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    if (kind === Kind.Wait || kind === Kind.Sleep) this.tracked = new Tracked(this.native, [this], this);
  }

  reconsider(): void {
    this.run.reconsider(this);
  }

  expedite(): Promise<void> {
    return this.run.expedite(this);
  }

  wanted(): boolean {
    return this.tracked!.wanted(this.kind === Kind.Sleep);
  }
}
