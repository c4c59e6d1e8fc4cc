// One execution of a workflow's code, which turns the events of a journal into commands.
import { configMap, type Details, Format, type Host, type Key, type Payload } from "../host.ts";
import { httpBody, httpDetails } from "../http.ts";
import { ignore, nativeCombinators, type Producer, Tracked, trackingCombinators } from "./promise.ts";
import { type Command, type Event, Flag, Kind, packHead } from "./protocol.ts";
import { CallError, CancelledError, failureOf, StepResult } from "./result.ts";

/** Starts a workflow's code. The host's current message is the input. */
export type Program = (run: Run, host: Host) => Promise<unknown>;

/** The value of wf.continueAsNew, which the workflow returns. */
export class Continuation {
  constructor(/** @internal */ readonly input: Payload) {}
}

const maxFailureLength = 4096;

/** A step that has a result. */
class Step implements Producer {
  /** 0 while the step is dropped. */
  number = 0;
  resolve!: (result: StepResult | undefined) => void;
  reject!: (error: Error) => void;
  readonly native: Promise<StepResult | undefined>;
  /** Only for a step that can be dropped. */
  readonly tracked?: Tracked<StepResult | undefined>;

  constructor(
    private readonly run: Run,
    readonly kind: Kind,
    readonly name: string,
    /** When a sleep ends. */
    readonly due: number,
  ) {
    this.native = new Promise<StepResult | undefined>((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    if (kind === Kind.Wait || kind === Kind.Sleep) this.tracked = new Tracked(this.native, [this]);
  }

  reconsider(): void {
    this.run.reconsider(this);
  }

  wanted(): boolean {
    return this.tracked!.wanted(this.kind === Kind.Sleep);
  }
}

/** The run whose code is executing. */
let current: Run | undefined;

const combinators = /* @__PURE__ */ trackingCombinators(() => current?.loserFinished());

/**
 * A run lives in memory between events, as pending promises. For each event, its host calls deliver, runs
 * all microtasks, and calls endTurn. If either throws, the host discards the run.
 *
 * A signal or sleep that has lost a race is dropped at the end of the turn, so that the host keeps later
 * signals and deletes the timer. If the code awaits it again, it continues as a new step.
 */
export class Run {
  now = 0;
  cancelled = false;
  finished = false;
  continuation?: Continuation;
  private steps = 0;
  private readonly open = new Map<number, Step>();
  private readonly settings = new Map<string, string | undefined>();
  private outcome?: { value: unknown } | { error: unknown };

  // These describe the current turn.
  private host!: Host;
  private candidates: Step[] = [];
  private stepsBefore = 0;
  private signal?: string;
  private signalMayBeLost = false;

  constructor(
    private readonly program: Program,
    private readonly command: Command,
  ) {}

  enter(): void {
    // eslint-disable-next-line @typescript-eslint/no-this-alias -- the global combinators need it
    current = this;
    Object.assign(Promise, combinators);
  }

  leave(): void {
    current = undefined;
    Object.assign(Promise, nativeCombinators);
  }

  /** Restores a setting from the journal. */
  remember(name: string, value: string | undefined): void {
    this.settings.set(name, value);
  }

  deliver(event: Event, host: Host): void {
    this.host = host;
    this.now = host.eventTime();
    this.stepsBefore = this.steps;
    this.signal = undefined;
    this.signalMayBeLost = false;
    if (event.kind === Kind.Result) this.settle(event);
    else if (event.kind === Kind.Cancel) this.cancelled = true;
    else this.program(this, host).then((value) => (this.outcome = { value }), (error: unknown) => (this.outcome = { error }));
  }

  endTurn(): void {
    if (this.outcome) return this.finish(this.outcome);
    for (const step of this.candidates) {
      if (!this.open.has(step.number) || step.wanted()) continue;
      this.open.delete(step.number);
      this.command(Kind.Drop, step.number, "", "", "");
      step.number = 0;
    }
    this.candidates = [];
    if (this.signalMayBeLost && this.steps === this.stepsBefore) {
      console.warn(`signal "${this.signal}" went to an async function that has lost a race; pass wf.signal itself to the race`);
    }
  }

  /** Makes a step, and returns its number. */
  issue(kind: Kind, name: string, key: Key, value: Payload, details?: Details): number {
    if (current !== this) throw new Error("wf can only be used by its own run; do not share it or its promises through global variables");
    if (typeof key !== "string" && !(key instanceof Uint8Array)) {
      throw new TypeError(`the key or path for ${name} must be a string or a Uint8Array, not ${typeof key}`);
    }
    this.command(kind, this.steps + 1, name, key, unwrap(value), details);
    return ++this.steps;
  }

  /** Makes a step, and returns its result. */
  begin(kind: Kind, name: string, key: Key, value: Payload, details?: Details): Promise<StepResult | undefined> {
    const step = new Step(this, kind, name, this.now + (details?.[2] ?? 0));
    this.open.set((step.number = this.issue(kind, name, key, value, details)), step);
    return step.tracked ?? step.native;
  }

  setting(name: string): string | undefined {
    if (!this.settings.has(name)) {
      const value = this.host.mapGet(configMap, name, Format.String) as string | undefined;
      this.command(packHead(Kind.Setting, value === undefined ? Flag.Failed : 0), 0, name, "", value ?? "");
      this.remember(name, value);
    }
    return this.settings.get(name);
  }

  reconsider(step: Step): void {
    this.candidates.push(step);
    if (step.number !== 0 || !step.wanted()) return;
    const remaining = Math.max(step.due - this.now, 0);
    if (step.kind === Kind.Sleep && remaining === 0) {
      step.tracked!.close();
      step.resolve(undefined);
    } else {
      this.open.set((step.number = this.issue(step.kind, step.name, "", "", ["", "", remaining, undefined])), step);
    }
  }

  loserFinished(): void {
    this.signalMayBeLost = this.signal !== undefined;
  }

  private settle({ step: number, flags, status, text }: Event): void {
    const step = this.open.get(number);
    if (!step) return;
    this.open.delete(number);
    step.tracked?.close();
    if (flags & Flag.Failed) {
      step.native.catch(ignore); // the code may await it later, or never
      return step.reject(flags & Flag.Cancelled ? new CancelledError(text || undefined) : new CallError(status, text));
    }
    if (step.kind === Kind.Sleep) return step.resolve(undefined);
    const { host } = this;
    if (step.kind === Kind.Wait) this.signal = step.name;
    // A Kafka producer must not be able to forge claims.
    const headers = host.source() ? host.headers().filter(([name]) => !name.startsWith(":")) : host.headers();
    const subject = `${this.signal ? "signal" : "the call to"} ${step.name}`;
    step.resolve(new StepResult(subject, status || 200, host.input(Format.Bytes) as Uint8Array, headers));
  }

  private finish(outcome: NonNullable<Run["outcome"]>): void {
    this.finished = true;
    if ("error" in outcome) {
      const failure = failureOf(outcome.error);
      if (!failure) throw outcome.error;
      const status = failure.status >= 400 && failure.status < 600 ? failure.status : 500;
      const head = packHead(Kind.Fail, failure instanceof CancelledError ? Flag.Cancelled : 0, status);
      return this.command(head, 0, "", "", "", [failure.message.slice(0, maxFailureLength), "", 0, undefined]);
    }
    const { value = "" } = outcome as { value?: Payload };
    if (value instanceof Continuation) return this.command(Kind.Continue, 0, "", "", unwrap(value.input));
    if (this.continuation) throw new Error("the workflow must return the value of wf.continueAsNew");
    const type = value instanceof StepResult && value.header("content-type");
    this.command(Kind.Return, 0, "", "", httpBody(unwrap(value)), httpDetails("", "", unwrap(value), type ? { "content-type": type } : []));
  }
}

function unwrap(value: Payload): Payload {
  return value instanceof StepResult ? value.bytes : value;
}

/**
 * Handles the reason of a rejected promise that nothing awaits. A bug pauses the run. A failed step does
 * not, because the code may await the promise after other steps.
 */
export function reportUnhandled(error: unknown): void {
  const failure = failureOf(error);
  if (!failure) throw new Error(`unhandled rejection in a workflow: ${String(error)}; await the promise or catch its error`, { cause: error });
  if (!(failure instanceof CancelledError)) console.warn(`a promise that the workflow has not awaited yet was rejected: ${String(failure)}`);
}
