// Durable workflows. Run `weir help workflows` for a guide.
import type { Claims } from "../caller.ts";
import { Context, type EmitOptions, recordDetails, type SendOptions } from "../context.ts";
import { duration, tenYears } from "../duration.ts";
import { Format, type Header, type Host, type Key, type Payload, type Source } from "../host.ts";
import { httpBody, httpDetails, TerminalError } from "../http.ts";
import { definitions, type FunctionOptions, register } from "../registry.ts";
import type { Service, ServiceRequest } from "../service.ts";
import { Kind } from "./protocol.ts";
import type { StepResult } from "./result.ts";
import { Continuation, type Run } from "./run.ts";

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
   * Whether the run has been cancelled. Calls are not interrupted, so check it between them. After it has
   * been true outside a shield, this async function's later steps are not cancelled, so that they can compensate.
   */
  get cancelled(): boolean {
    return this.run.checkCancelled();
  }

  /** Postpones the run's cancellation and its end until `body` has finished. Use it for a compensation. */
  async shield<T>(body: () => Promise<T>): Promise<T> {
    this.run.addShield(1);
    try {
      return await this.run.enterShield(body);
    } finally {
      this.run.addShield(-1);
    }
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
    return this.run.begin(Kind.Call, type, key, value, options && ["", options.valueType ?? "", 0, undefined]) as Promise<StepResult>;
  }

  /**
   * Calls a service, with the same Idempotency-Key in every attempt. Like fetch, it returns a response such
   * as 402, so check `ok`. It rejects with a CallError if Weir gives up; the service may still have acted.
   */
  request(service: Service, request: Omit<ServiceRequest, "handler" | "tag"> = {}): Promise<StepResult> {
    if (!service?.id) throw new TypeError("wf.request needs a service; declare it at the top level with weir.service(id)");
    const { method = "POST", path = "", headers, body = "" } = request;
    return this.run.begin(Kind.Request, service.id, path, httpBody(body), httpDetails(method, "", body, headers)) as Promise<StepResult>;
  }

  /** Waits for a number of milliseconds, or until a date. It rejects with a CancelledError on cancellation. */
  sleep(time: number | Date): Promise<undefined> {
    const ms = time instanceof Date ? time.getTime() - this.now : time;
    if (typeof ms !== "number" || !(ms <= tenYears)) throw new RangeError(`the sleep is ${ms} ms; it must be a number, and at most 10 years`);
    const delay = Math.max(Math.ceil(ms), 0);
    return this.run.begin(Kind.Sleep, "", "", "", ["", "", delay, undefined]) as Promise<undefined>;
  }

  /**
   * Returns the next signal with this name, which may have arrived earlier. It rejects with a CancelledError
   * on cancellation. After losing a race, it takes no signal unless it is awaited again.
   */
  signal(name: string): Promise<StepResult> {
    return this.run.begin(Kind.Wait, checkSignal(name), "", "") as Promise<StepResult>;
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
    this.send(`${type}#signal.${checkSignal(name)}`, key, value);
  }

  /** Writes a record to an egress. An empty key means no key, and a null value is a tombstone. */
  emit(egress: string, key: Key, value: Payload, options?: EmitOptions): void {
    this.run.issue(Kind.Emit, egress, key, value, options && recordDetails(options));
  }

  /** Return its value to restart the run with a new input, an empty journal and the highest version. */
  continueAsNew(input: Payload): Continuation {
    return (this.run.continuation = new Continuation(input));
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

function checkSignal(name: string): string {
  if (typeof name === "string" && /^[\w.-]{1,200}$/.test(name)) return name;
  throw new TypeError(`signal name "${name}" must have 1 to 200 letters, digits, ".", "_" and "-"`);
}

/**
 * Registers the workflow type "namespace/name". Call it at the top level, once for each version.
 *
 * After a restart, the code runs again with the results in the journal, and must make the same steps. Date,
 * Math.random, crypto and settings repeat their values; global variables do not. A TerminalError or CallError
 * fails the run. Any other error pauses it, so that it can be resumed after a fix.
 */
export function workflow<T>(type: string, options: WorkflowOptions<T>, body: (wf: Workflow, input: T) => unknown): void {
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
  (definition.workflow ??= new Map()).set(version, async (run: Run, host: Host) => {
    let value;
    try {
      value = input.read(host, host.valueType() !== "");
    } catch (error) {
      throw new TerminalError(400, `invalid input: ${error instanceof Error ? error.message : String(error)}`);
    }
    return await body(new Workflow(type, version, run, host), value);
  });
}
