// The signal, update and query handlers of a run.
import { failureOf } from "./failure.ts";
import { inScope } from "./hooks.ts";
import { type Event, Flag, Kind, packHead, updatePrefix } from "./protocol.ts";
import { CallError, type StepResult } from "./result.ts";
import type { Run } from "./run.ts";

export type MessageHandler = (message: StepResult) => unknown;

const textOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

/** Returns the failure with which a handler's error answers an update or query. */
export function refusalOf(error: unknown, message: StepResult, run: Run): CallError {
  if (message.isDecodeError(error)) return new CallError(400, `invalid input: ${textOf(error)}`);
  return failureOf(error, run) ?? new CallError(500, textOf(error));
}

export class Handlers {
  running = 0;
  /** The turn of the latest registration. */
  lastTurn = 0;
  readonly queries = new Map<string, MessageHandler>();
  /** By step. */
  private readonly waits = new Map<number, { name: string; handler: MessageHandler }>();
  /** The registrations that close has ended, by name. */
  private readonly closed = new Map<string, MessageHandler>();

  constructor(
    private readonly run: Run,
    private readonly failRun: (error: unknown) => void,
  ) {}

  /** Whether a message can still start a handler. */
  get listens(): boolean {
    return this.waits.size > 0;
  }

  register(name: string, handler: MessageHandler): void {
    this.run.checkAccess();
    this.lastTurn = this.run.turns;
    for (const [step, wait] of this.waits) if (wait.name === name) this.drop(step);
    this.listen(name, handler);
  }

  /** Ends the registrations for updates, and unless a compensation may need them, those for signals. */
  close(compensating: boolean): void {
    for (const [step, { name, handler }] of this.waits) {
      if (compensating && !name.startsWith(updatePrefix)) continue;
      this.closed.set(name, handler);
      this.drop(step);
    }
  }

  /** Undoes close. */
  reopen(): void {
    for (const [name, handler] of this.closed) this.listen(name, handler);
  }

  /** Starts a handler, if the event is for one. */
  handle({ step, arrival }: Event): void {
    const wait = this.waits.get(step);
    if (!wait) return;
    const { name, handler } = wait;
    const state = { running: true };
    this.running++;
    const start = () => (name.startsWith(updatePrefix) ? this.update(name.slice(updatePrefix.length), handler, arrival) : this.signal(name, handler));
    void inScope(this.run.hooks, { shielded: false, handler: state }, start).then(() => {
      state.running = false;
      this.running--;
    });
  }

  private async signal(name: string, handler: MessageHandler): Promise<void> {
    const message = this.run.message("signal", name);
    try {
      await handler(message);
    } catch (error) {
      if (!message.isDecodeError(error)) return this.failRun(error);
      console.warn(`[weir:unread-signal] the handler of signal "${name}" skipped a value that does not decode: ${textOf(error)}`);
    }
  }

  private async update(name: string, handler: MessageHandler, arrival: number): Promise<void> {
    const message = this.run.message("update", name);
    try {
      this.run.writeValue(Kind.Answer, await handler(message), arrival);
    } catch (error) {
      this.run.writeFailure(Kind.Answer, refusalOf(error, message, this.run), arrival);
    }
  }

  private listen(name: string, handler: MessageHandler): void {
    this.closed.delete(name);
    this.waits.set(this.run.number(packHead(Kind.Wait, Flag.Endless), name, "", ""), { name, handler });
  }

  private drop(step: number): void {
    this.waits.delete(step);
    this.run.write(Kind.Drop, step);
  }
}

/** One query of a reader. Its handler can await promises, but not steps. */
export class Query {
  private answered = false;

  constructor(private readonly run: Run) {}

  async ask(name: string, handler: MessageHandler | undefined): Promise<void> {
    const message = this.run.message("query", name);
    try {
      if (!handler) throw new CallError(404, `the run has no handler for query "${name}"`);
      const value = await handler(message);
      if (!this.answered) this.run.writeValue(Kind.Answer, value);
      this.answered = true;
    } catch (error) {
      this.end(refusalOf(error, message, this.run));
    }
  }

  /** Fails the query, unless it has an answer. */
  end(failure?: CallError): void {
    if (!this.answered) this.run.writeFailure(Kind.Answer, failure ?? new CallError(500, "a query cannot wait; use an update"));
    this.answered = true;
  }
}
