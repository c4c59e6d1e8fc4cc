// Durable workflows. Run `weir help workflows` for a guide.
import type { Claims } from "../caller.ts";
import { echoOf } from "../check.ts";
import { Context, type EmitOptions, recordDetails, type SendOptions } from "../context.ts";
import { duration, tenYears } from "../duration.ts";
import { Format, type Header, type Host, type Key, type Payload, type Source } from "../host.ts";
import { httpBody, httpDetails, pseudoHeader, TerminalError } from "../http.ts";
import { definitions, type FunctionOptions, register, withInput, type WithoutInput } from "../registry.ts";
import type { Service, ServiceRequest } from "../service.ts";
import { shapeOf } from "../shape.ts";
import { Edition2 } from "./edition2.ts";
import { hasUnknownOutcome } from "./failure.ts";
import type { MessageHandler } from "./handlers.ts";
import { mapLimited } from "./map.ts";
import { Kind, updatePrefix } from "./protocol.ts";
import { Continuation, type StepResult } from "./result.ts";
import { currentRun, type Run } from "./run.ts";

export interface WaitOptions {
  /** Milliseconds, or a deadline. The default is to wait without limit. */
  timeout?: number | Date;
}

export interface WorkflowOptions<T> extends Pick<FunctionOptions<T>, "input" | "ingresses" | "egresses"> {
  /** A run keeps the version that it started with, and new runs get the highest. The default is 1. */
  version?: number;
}

/**
 * One run of a workflow. A step starts when its method is called, and its result is stored in the run's
 * journal. Combine steps with Promise.all, race, any and allSettled.
 */
export class Workflow {
  /** The run's ID. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** @internal What Setting.get and the accessors of the starting message need. */
  readonly host: Host;

  /** @internal */
  constructor(
    /** The workflow type, "namespace/name". */
    readonly type: string,
    readonly version: number,
    private readonly run: Run,
    host: Host,
  ) {
    this.key = host.key(Format.String) as string;
    this.keyBytes = host.key(Format.Bytes) as Uint8Array;
    this.host = new StartingMessage(run, host.headers(), host.source()) as Partial<Host> as Host;
  }

  /** The time of the latest event in Unix milliseconds. Date.now returns the same. */
  get now(): number {
    return this.run.now;
  }

  /**
   * Whether the run has been cancelled or, in edition 2, its body has failed. In edition 1, check it between
   * calls: after it has been true outside a shield, this async function's later steps are not cancelled.
   */
  get cancelled(): boolean {
    return this.run.lifecycle.cancelled();
  }

  /** Calls `body`. A cancellation does not fail its steps, and the run does not end until it has finished. */
  shield<T>(body: () => T | Promise<T>): Promise<T> {
    return this.run.lifecycle.shield(body);
  }

  /**
   * Registers `undo` for a run that fails or is cancelled, and returns a function that withdraws it. Compensations
   * run after the calls in flight, the latest first, and each in a shield. One that returns a response with a status of
   * 400 or above has failed. It needs edition 2.
   */
  compensate(undo: () => unknown): () => void {
    return this.edition2("compensate").compensate(checkFunction("compensate", undo));
  }

  /**
   * Calls `handler` for each signal with this name, until the body succeeds or the run ends. Its error counts as
   * the body's, except that a signal whose `json` throws is skipped with a warning. It needs edition 2.
   */
  onSignal(name: string, handler: MessageHandler): void {
    this.edition2("onSignal").handlers.register(checkName(name), checkFunction("onSignal", handler));
  }

  /** Like onSignal for "update.NAME", whose sender gets the handler's result. An error fails only the update. */
  onUpdate(name: string, handler: MessageHandler): void {
    this.edition2("onUpdate").handlers.register(updatePrefix + checkName(name, "update"), checkFunction("onUpdate", handler));
  }

  /** Answers "query.NAME", even after the run has finished. `handler` runs on a copy of the run, and cannot make steps. It needs edition 2. */
  onQuery(name: string, handler: MessageHandler): void {
    this.edition2("onQuery").handlers.queries.set(checkName(name, "query"), checkFunction("onQuery", handler));
  }

  /** Whether no signal or update handler is running. It needs edition 2. */
  get handlersFinished(): boolean {
    return this.edition2("handlersFinished").handlers.running === 0;
  }

  /**
   * Waits until `holds` returns true, or returns false after the timeout. Weir calls it whenever the run's code
   * is blocked, so it must only read variables. It needs edition 2.
   */
  condition(holds: () => boolean, options?: WaitOptions): Promise<boolean> {
    return this.edition2("condition").condition(checkFunction("condition", holds), this.timeout(options));
  }

  /**
   * Calls `body` for the items in order, at most `concurrency` at a time, and returns the results in that order. After
   * an error or a cancellation it starts no more items, waits for the running ones, and rejects with the first error.
   */
  map<T, R>(items: Iterable<T>, body: (item: T, index: number) => R | Promise<R>, { concurrency = 100 }: { concurrency?: number } = {}): Promise<R[]> {
    if (!(concurrency >= 1)) throw new RangeError(`the concurrency of wf.map must be at least 1, not ${concurrency}`);
    return mapLimited(this.run, [...items], checkFunction("map", body), Math.floor(concurrency));
  }

  /** The position of the record that started the run, if one did. */
  get source(): Source | undefined {
    return this.host.source();
  }

  /** The verified claims of the end user who started the run, if one did. */
  get claims(): Claims | undefined {
    return new Context(this.type, this.host, []).claims;
  }

  /** Returns a header of the request or record that started the run. */
  header(name: string): string | undefined {
    return new Context(this.type, this.host, []).header(name);
  }

  /** Returns a query parameter of the request that started the run. */
  query(name: string): string | undefined {
    return new Context(this.type, this.host, []).query(name);
  }

  /**
   * Returns the reply of a function, or the result of a child workflow, whose run ID is the key. It rejects
   * with a CallError after a terminal error, a status of 400 or more, or the last retry.
   */
  call(type: string, key: Key, value: Payload = "", options?: SendOptions): Promise<StepResult> {
    return this.run.begin(Kind.Call, type, key, value, options && ["", options.valueType ?? "", 0, undefined]);
  }

  /** Starts a child workflow with a generated run ID, and returns its result. */
  child(type: string, value: Payload = "", options?: SendOptions): Promise<StepResult> {
    return this.call(type, "", value, options);
  }

  /**
   * Calls a service, with the same Idempotency-Key in every attempt. Like fetch, it returns a response such
   * as 402, so check `ok`. It rejects with a CallError if Weir gives up; see isOutcomeUnknown.
   * Each request has a new key, unless `headers` sets one.
   */
  request(service: Service, request: Omit<ServiceRequest, "handler" | "tag" | "stream"> = {}): Promise<StepResult> {
    if (!service?.id) throw new TypeError("wf.request needs a service; declare it at the top level with weir.service(id)");
    if ("stream" in request && request.stream && this.run.lifecycle instanceof Edition2) throw new TypeError("wf.request does not stream; see weir help fetch");
    const { method = "POST", path = "", headers, body = "" } = request;
    return this.run.begin(Kind.Request, service.id, path, httpBody(body), httpDetails(method, "", body, headers));
  }

  /** Waits for a number of milliseconds, or until a date. It rejects with a CancelledError on cancellation. */
  sleep(time: number | Date): Promise<undefined> {
    return this.run.sleep(this.millis("sleep", time)) as Promise<undefined>;
  }

  /**
   * Returns the next signal with this name, which may have arrived earlier. It rejects with a CancelledError
   * on cancellation. After losing a race, it takes no signal unless it is awaited again or, in edition 2, has a callback.
   */
  signal(name: string): Promise<StepResult>;
  /** Returns undefined if no signal arrives in time. With a deadline in the past, it takes only a signal from before then. */
  signal(name: string, options: WaitOptions): Promise<StepResult | undefined>;
  signal(name: string, options?: WaitOptions): Promise<unknown> {
    const { run } = this;
    const ms = this.timeout(options);
    const signal = run.begin(Kind.Wait, checkName(name), "", "");
    if (ms === Infinity) return signal;
    return Promise.race([signal, ms < 0 && run.lifecycle.canMark() ? run.mark(Math.max(run.now + ms, 1) * 1000).tracked! : run.sleep(ms)]);
  }

  /** Sends a message to a function, or starts a workflow without waiting for it. */
  send(type: string, key: Key, value: Payload, options?: SendOptions): void {
    this.run.issue(Kind.Send, type, key, value, options && ["", options.valueType ?? "", 0, undefined]);
  }

  /** Like send, but after a delay, even if the run has finished by then. */
  sendAfter(delayMs: number, type: string, key: Key, value: Payload, options?: SendOptions): void {
    this.run.issue(Kind.Send, type, key, value, ["", options?.valueType ?? "", duration("the delay", delayMs), undefined]);
  }

  /** Sends a signal to another run. */
  sendSignal(type: string, key: Key, name: string, value: Payload = ""): void {
    this.send(`${type}#signal.${checkName(name)}`, key, value);
  }

  /** Writes a record to an egress. An empty key means no key, and a null value is a tombstone. */
  emit(egress: string, key: Key, value: Payload, options?: EmitOptions): void {
    this.run.issue(Kind.Emit, egress, key, value, options && recordDetails(options));
  }

  /**
   * Return its value to restart the run with a new input, an empty journal and the highest version. The run first
   * waits for its running handlers. If it has handlers, pass a function, which is called after they have finished.
   */
  continueAsNew(input: Payload | (() => Payload)): Continuation {
    return (this.run.continuation = new Continuation(input));
  }

  private edition2(member: string): Edition2 {
    if (this.run.lifecycle instanceof Edition2) return this.run.lifecycle;
    throw new Error(`wf.${member} needs a run of edition 2; declare weir.edition(2) at the top level`);
  }

  private timeout(options: WaitOptions = {}): number {
    if (this.run.lifecycle instanceof Edition2 && (typeof options !== "object" || options instanceof Date)) {
      throw new TypeError("pass a timeout as an option: { timeout: 1000 }"); // edition 1 allows names.map(wf.signal, wf)
    }
    const { timeout = Infinity } = options;
    return timeout === Infinity ? timeout : this.millis("timeout", timeout);
  }

  private millis(noun: string, time: number | Date): number {
    const ms = time instanceof Date ? time.getTime() - this.now : time;
    if (typeof ms !== "number" || !(ms <= tenYears)) throw new RangeError(`the ${noun} is ${ms} ms; it must be a number, and at most 10 years`);
    return Math.ceil(ms);
  }

  /** @internal States read this from their context. */
  get slots(): never {
    throw new TypeError("a workflow has no state; use local variables, or wf.call a function that owns the state");
  }
}

/** Keeps what the host only provides during the first event. */
class StartingMessage {
  constructor(
    private readonly run: Run,
    private readonly allHeaders: Header[],
    private readonly position: Source | undefined,
  ) {}

  headers() {
    return this.allHeaders;
  }

  source() {
    return this.position;
  }

  mapGet(_slot: number, name: unknown) {
    return this.run.setting(name as string);
  }

  effect(): never {
    throw new TypeError("a workflow calls a service with await wf.request(service, request)");
  }
}

function checkFunction<F>(method: string, callback: F): F {
  if (typeof callback === "function") return callback;
  throw new TypeError(`wf.${method} needs a function, not ${callback instanceof Promise ? "a promise" : typeof callback}; write () => ...`);
}

function checkName(name: string, noun = "signal"): string {
  if (typeof name === "string" && /^[\w.-]{1,200}$/.test(name)) return name;
  throw new TypeError(`${noun} name "${name}" must have 1 to 200 letters, digits, ".", "_" and "-"`);
}

/** Registers a workflow that takes no input. */
export function workflow(type: string, options: WithoutInput<WorkflowOptions<unknown>>, body: (wf: Workflow) => unknown): void;
/**
 * Registers the workflow type "namespace/name". Call it at the top level, once for each version.
 *
 * After a restart, the code runs again with the results in the journal, and must make the same steps. Date,
 * Math.random, crypto and settings repeat their values; global variables do not. A TerminalError or CallError
 * fails the run. Any other error pauses it, so that it can be resumed after a fix.
 */
export function workflow<T>(type: string, options: WorkflowOptions<T>, body: (wf: Workflow, input: T) => unknown): void;
export function workflow<T>(type: string, given: WorkflowOptions<T> | WithoutInput<WorkflowOptions<T>>, body: (wf: Workflow, input: T) => unknown): void {
  const options = withInput<WorkflowOptions<T>>(given, body);
  if (typeof options?.input?.read !== "function" || typeof body !== "function") {
    throw new TypeError(`${type} needs an input and a function: weir.workflow(type, { input: weir.json() }, async (wf, input) => ...)`);
  }
  const { version = 1, input, ingresses, egresses } = options;
  if (type.includes("#")) throw new TypeError(`workflow type "${type}" must be namespace/name, without a handler`);
  if (!(Number.isInteger(version) && version >= 1 && version < 2 ** 31)) {
    throw new RangeError(`the version of ${type} must be an integer from 1 to 2147483647, not ${version}`);
  }
  const declared = { input, ingresses, egresses, states: [] };
  const earlier = definitions.get(type);
  if (earlier && !earlier.workflow) throw new Error(`${type} is registered as both a function and a workflow; rename one`);
  if (earlier?.workflow?.has(version)) throw new Error(`version ${version} of workflow ${type} is registered twice`);
  earlier?.merge(declared);
  const definition = earlier ?? register(type, "write", declared, () => undefined);
  (definition.workflow ??= new Map()).set(version, async (run: Run, host: Host, echoes: boolean) => {
    if (echoes && pseudoHeader(host, ":shape") !== undefined) return shapeOf(input.schema);
    let value;
    try {
      value = run.reader()(input.schema, () => input.read(host, host.valueType() !== ""));
    } catch (error) {
      throw new TerminalError(400, `invalid input: ${error instanceof Error ? error.message : String(error)}`);
    }
    if (echoes) return echoOf(host, input, value);
    return await body(new Workflow(type, version, run, host), value);
  });
}

/**
 * Reports whether a call may have taken effect although it failed with this error, as after a timeout.
 * An API client may have wrapped the error. Repeat such a call only with the same Idempotency-Key.
 */
export function isOutcomeUnknown(error: unknown): boolean {
  return hasUnknownOutcome(error, currentRun()?.fetchProblems);
}
