// Runs functions in the test's own JavaScript runtime, without a server or a build.
import type { Claims, Method } from "../caller.ts";
import type { Context } from "../context.ts";
import { endOfTime, eventMillis } from "../duration.ts";
import { Effect, type Header, type Key, type Payload, type Source } from "../host.ts";
import { sourcesOf } from "../migrate.ts";
import { type Definition, definitions } from "../registry.ts";
import type { State } from "../state.ts";
import { Chains } from "./chains.ts";
import { startEdition } from "./edition.ts";
import { Body, encodeKey, encodePayload, text } from "./formats.ts";
import { checkMethod, Exchanges, type Reply, route, type ServiceCall } from "./http.ts";
import { Invocation, type Message, type PendingEffect } from "./invocation.ts";
import { addressOf, admit, orderOf, timerRank } from "./ordered.ts";
import { Project } from "./project.ts";
import { inSandbox } from "./sandbox.ts";
import { type Route, runChain, type StepOutput } from "./steps.ts";
import { BroadcastTable, type Entry, Table } from "./table.ts";
import { Timers } from "./timers.ts";
import { KeyWindows } from "./windows.ts";
import { isWorkflow, type WorkflowRun, Workflows } from "./workflows.ts";

export type { Body, Reply, Route, ServiceCall, StepOutput, WorkflowRun };

export interface HarnessOptions {
  /** The initial value of ctx.now. */
  now?: number;
  /** Lets handlers use the APIs of Node.js that the sandbox lacks, such as for a mock that needs them. */
  nodeApis?: boolean;
}

export interface MessageOptions {
  headers?: Record<string, Key>;
  /** Makes a request come from an end user. The harness does not apply the rules of module.yaml. */
  claims?: Claims;
  method?: Method | "GET";
  /** Unix milliseconds. The default is the harness's time. */
  eventTime?: number;
  valueType?: string;
}

export interface EgressRecord {
  key: string;
  keyBytes: Uint8Array;
  /** null for a tombstone. */
  value: Body | null;
  /** "" for the egress's default topic. */
  topic: string;
  headers: Header[];
  timestamp: number;
}

/** A message that was late for a window. */
export interface LateRecord {
  type: string;
  key: string;
  /** null for a tombstone. */
  value: Body | null;
  eventTime: number;
}

const maxMessages = 100_000;

/**
 * An in-memory job of all registered functions. Await each call before making the next. If a handler
 * throws, its changes are discarded and the call rejects with its error. There are no retries.
 */
export class Harness {
  private time: number;
  private readonly stored = new Map<string, Map<State, Entry[]>>();
  private readonly broadcasts = new Map<string, Entry[]>();
  private readonly output: { egress: string; record: EgressRecord }[] = [];
  private readonly queue: Message[] = [];
  private readonly timers = new Timers();
  private readonly chains = new Chains(this.timers);
  private readonly windows = new Map<string, KeyWindows>();
  private readonly late: Message[] = [];
  private busy = false;
  private project?: Project;
  private readonly config = new Map<string, string>();
  private readonly overrides = new Map<string, string>();
  private readonly exchanges = new Exchanges(
    (message) => this.deliver(message),
    (message) => this.queue.push(message),
  );
  private readonly execute: typeof inSandbox;
  private readonly workflows: Workflows;

  constructor({ now = Date.UTC(2026, 0, 1), nodeApis = false }: HarnessOptions = {}) {
    startEdition();
    this.execute = nodeApis ? async (handler) => handler() : inSandbox;
    this.time = now;
    const { config, timers, chains, exchanges, queue } = this;
    const checkDeclared = (effect: PendingEffect): void => this.project?.check(effect);
    const callbacks = { now: () => this.time, dispatch: this.dispatch.bind(this), apply: this.apply.bind(this), checkDeclared };
    this.workflows = new Workflows({ config, nodeApis, timers, chains, exchanges, queue, ...callbacks });
  }

  /** The value of ctx.now. Only advance changes it. */
  get now(): number {
    return this.time;
  }

  /**
   * Uses the topics and schedules of a module.yaml: produceTo applies its expressions and follows its routes, and
   * advance runs the schedules that fall due from now on. Targets in other modules are skipped.
   * Functions get the file's config, except for secrets and references that are not set. They fail if they use
   * an egress or a service that the file does not declare.
   * The weir command reads the file. It must be on the PATH, or named by the variable WEIR_BIN.
   */
  load(file: string): void {
    this.project = new Project(file, this.time);
    this.config.clear();
    for (const [name, value] of [...Object.entries(this.project.job.config ?? {}), ...this.overrides]) this.config.set(name, value);
  }

  /** Sets a value of the config section in module.yaml. It takes precedence over load, in either order. */
  setConfig(name: string, value: string): void {
    this.overrides.set(name, value);
    this.config.set(name, value);
  }

  /** Returns the service calls that have no result yet, oldest first. */
  calls(): ServiceCall[] {
    return [...this.exchanges.calls];
  }

  /**
   * Sends a request, delivers all messages that result from it, and returns the reply. The type may include
   * a handler and a query, as in "shop/order#get?full=1".
   */
  async invoke(type: string, key: Key, value: Payload = "", options?: MessageOptions): Promise<Reply | undefined> {
    checkMethod(type, options?.method, this.project?.job.postOnly);
    return this.deliver(this.message(type, key, value, options));
  }

  /** Like invoke, but for an ingress record. A null value is a tombstone. */
  async produce(type: string, key: Key, value: Payload, options: MessageOptions & Partial<Source> = {}): Promise<void> {
    await this.deliver(this.record(type, key, value, options));
  }

  /** Passes a record to a topic of module.yaml, as its format decodes it, such as JSON for Avro. Rejects if it is invalid. See load. */
  async produceTo(topic: string, key: Key, value: Payload, options: MessageOptions & Partial<Source> = {}): Promise<void> {
    if (!this.project) throw new Error('call load("module.yaml") first');
    for (const { decoded, ...route } of this.project.routes(topic, this.record("", key, value, options))) {
      if (decoded?.invalid) throw new Error(decoded.invalid);
      if (decoded?.filtered) continue;
      const routed = { valueType: route.valueType, ...options, topic, eventTime: decoded?.time ?? options.eventTime };
      await this.runSteps(route, decoded ? Uint8Array.from(decoded.key) : key, value, routed);
    }
  }

  /**
   * Passes a record through steps, delivers their outputs to the targets by key, and returns those outputs.
   * A watermark that a step emits takes effect afterwards. If a step throws, the record has no effects.
   */
  async runSteps(
    { steps, targets = [] }: Route,
    key: Key,
    value: Payload,
    options: MessageOptions & Partial<Source> = {},
  ): Promise<StepOutput[]> {
    return this.settle(async () => {
      const record = this.record("", key, value, options);
      const { outputs, effects } = await runChain(steps, record, (m) => this.begin(m), this.execute);
      for (const [, effect] of effects) this.project?.check(effect);
      for (const [cause, effect] of effects) this.apply(cause, effect);
      for (const output of outputs) this.queue.push(...targets.map((type) => ({ ...output, type })));
      return outputs.map((o) => ({ key: text(o.key), value: new Body(o.value!), eventTime: o.eventTime }));
    });
  }

  /** Returns the state of a workflow run. invoke and produce start one. A call that pauses a run rejects. */
  workflow(type: string, key: Key): WorkflowRun {
    return this.workflows.describe(type, encodeKey(key));
  }

  /** Sends a signal to a run, which keeps it until it waits for one with that name. */
  async signal(type: string, key: Key, name: string, value: Payload = "", options?: MessageOptions): Promise<void> {
    await this.invoke(`${type}#signal.${name}`, key, value, options);
  }

  /** Sends an update to a run. The reply is held until its handler returns. */
  async update(type: string, key: Key, name: string, value: Payload = "", options?: MessageOptions): Promise<Reply> {
    return (await this.invoke(`${type}#update.${name}`, key, value, options))!;
  }

  /** Returns a run's answer to a query. The name can have URL parameters, as in "items?limit=10". */
  async query(type: string, key: Key, name: string, value: Payload = "", options?: MessageOptions): Promise<Reply> {
    return (await this.invoke(`${type}#query.${name}`, key, value, options))!;
  }

  /** Cancels a run, and lets it compensate. */
  async cancel(type: string, key: Key): Promise<void> {
    await this.invoke(`${type}#cancel`, key, "");
  }

  /** Makes a paused run try again. */
  async resume(type: string, key: Key): Promise<void> {
    await this.invoke(`${type}#resume`, key, "");
  }

  /** Moves the watermark forward, which delivers waiting messages, and fires event-time timers and windows. */
  async advanceWatermark(time: number | Date): Promise<void> {
    await this.settle(() => this.timers.advanceWatermark(eventMillis(time)));
  }

  /** Fires all event-time timers and windows, as the end of bounded input does. */
  async endInput(): Promise<void> {
    await this.advanceWatermark(endOfTime);
  }

  /** Moves the clock forward, which fires timers and loaded schedules in order, and expires state. */
  async advance(ms: number): Promise<void> {
    if (!(ms >= 0 && Number.isSafeInteger(ms))) throw new RangeError(`cannot advance by ${ms} ms`);
    const end = this.time + ms;
    for (let run; (run = this.project?.nextRun(end)); ) {
      await this.fireTimers(Math.max(run.time, this.time));
      const { topic, valueType, value, key, workflowKey } = run;
      for (const type of run.targets) {
        await this.produce(type, !type.includes("#") && isWorkflow(type) ? workflowKey : key, value, { topic, valueType });
      }
    }
    await this.fireTimers(end);
  }

  private async fireTimers(end: number): Promise<void> {
    for (let timer; (timer = this.timers.nextByClock(end)); ) {
      this.time = timer.due;
      await this.deliver(timer.message);
    }
    this.time = end;
  }

  /** Returns all records written to an egress so far. */
  records(egress: string): EgressRecord[] {
    return this.output.filter((item) => item.egress === egress).map((item) => item.record);
  }

  /** Returns the messages that a server keeps for a redrive: in edition 2, the late ones of windows without a late callback. */
  lateRecords(): LateRecord[] {
    return this.late.map(({ type, key, value, eventTime }) => ({ type, key: text(key), value: value && new Body(value), eventTime }));
  }

  /** Reads a key's state without changing or renewing it: `h.read(type, key, (ctx) => count.get(ctx))`. */
  read<T>(type: string, key: Key, reader: (ctx: Context) => T): T {
    return reader(definition(type).context(this.begin(this.message(type, key, ""))));
  }

  /** Sets up a key's state: `h.write(type, key, (ctx) => count.set(ctx, 41))`. */
  write(type: string, key: Key, writer: (ctx: Context) => void): void {
    const invocation = this.begin(this.message(type, key, ""));
    writer(definition(type).context(invocation));
    this.commit(invocation);
  }

  /** Runs the migrations of one key, as `weir state migrate` does for all keys. */
  async migrate(type: string, key: Key): Promise<void> {
    if (sourcesOf(Object.values(definition(type).layout()).flat()).length === 0) throw new Error(`${type} has no state from weir.migrate`);
    await this.settle(async () => {
      const invocation = this.begin({ ...this.message(type, key, "Infinity"), migration: true });
      await this.execute(() => definition(type).bind(invocation)(false), this.time);
      this.commit(invocation);
    });
  }

  private message(type: string, key: Key, value: Payload, options: MessageOptions = {}): Message {
    const { eventTime = this.time, valueType } = options;
    const headers = Object.entries(options.headers ?? {}).map(([name, data]): Header => [name, encodeKey(data)]);
    if (options.claims) headers.push([":claims", encodeKey(JSON.stringify(options.claims))]);
    if (options.method && options.method !== "GET") headers.push([":method", encodeKey(options.method)]);
    return { type, key: encodeKey(key), value: encodePayload(value), eventTime, valueType, headers };
  }

  private record(type: string, key: Key, value: Payload, options: MessageOptions & Partial<Source>): Message {
    const { topic = "test", partition = 0, offset = 0 } = options;
    const message = { ...this.message(type, key, value, options), source: { topic, partition, offset } };
    return value === null ? { ...message, value: null } : message;
  }

  private deliver(message: Message): Promise<Reply | undefined> {
    return this.settle(() => this.dispatch(message));
  }

  /** Calls first, and then runs messages and due event-time timers until there are none. */
  private async settle<T>(first: () => T | Promise<T>): Promise<T> {
    if (this.busy) throw new Error("the harness is still running another call; await it first");
    this.busy = true;
    try {
      const result = await first();
      const errors: unknown[] = [];
      for (let n = 0, next; (next = this.queue.shift() ?? this.timers.nextByWatermark()?.message); n++) {
        if (n === maxMessages) throw new Error(`one call caused ${maxMessages} messages; the functions may be looping`);
        await this.dispatch(next).catch((error: unknown) => errors.push(error));
      }
      if (errors.length > 0) throw errors[0];
      return result;
    } finally {
      this.queue.length = 0;
      this.busy = false;
    }
  }

  /** Runs a message, through its windows if its function has any. */
  private async dispatch(message: Message): Promise<Reply | undefined> {
    if (message.action) return void (await message.action());
    if (isWorkflow(message.type)) return this.workflows.receive(message);
    const spec = definitions.get(message.type)?.window?.windows;
    if (!spec) {
      const admitted = admit(message, this.timers);
      return admitted && (await this.run(admitted)).reply;
    }
    const owner = addressOf(message);
    if (!this.windows.has(owner)) this.windows.set(owner, new KeyWindows(spec, owner, this.timers, this.queue, this.late));
    let reply: Reply | undefined;
    await this.windows.get(owner)!.receive(message, this.time, async (routed, accumulator) => {
      const invocation = await this.run(routed, accumulator);
      const data = invocation.values[0]!.get("");
      reply ??= invocation.reply;
      return data && text(data);
    });
    return reply;
  }

  private async run(addressed: Message, accumulator?: string): Promise<Invocation> {
    const message = route(addressed);
    if (definition(message.type).step) throw new Error(`${message.type} is a step; use runSteps`);
    const invocation = this.begin(message);
    if (accumulator) invocation.values[0]!.set("", encodeKey(accumulator)); // the window state comes first
    try {
      await this.execute(() => definition(message.type).bind(invocation)(Boolean(message.valueType)), this.time);
      this.queue.push(...this.chains.account(invocation, addressed));
      invocation.discarded = !this.chains.screen(invocation);
    } catch (error) {
      if (this.chains.reports(message)) throw error;
      return invocation;
    }
    if (!message.readOnly) this.commit(invocation);
    else if (invocation.wrote || invocation.effects.length > 0) throw new Error("a read-only handler can only respond");
    return invocation;
  }

  private begin(message: Message): Invocation {
    const { values, collections } = definition(message.type).layout();
    const { eventTime, window } = definition(message.type);
    if (eventTime) message = { ...message, watermark: message.turnWatermark ?? this.timers.watermark(message.type) };
    const stored = this.chains.blank(message) ? undefined : this.stored.get(addressOf(message));
    if (window) stored?.delete(window); // it belongs to a pane, not to the key
    const open = (state: State) =>
      state.type.startsWith("broadcast[") ? new BroadcastTable(state, this.broadcasts) : new Table(state, stored?.get(state) ?? [], this.time);
    return new Invocation(message, this.time, values.map(open), collections.map(open), this.config);
  }

  private commit({ message, values, collections, effects, reply, discarded }: Invocation): void {
    for (const { kind, target } of effects) {
      if ([Effect.Send, Effect.Later, Effect.At].includes(kind)) definition(target.split("#")[0]!); // throws if unknown
    }
    for (const effect of effects) this.project?.check(effect);
    if (!discarded) {
      if (!message.migration) for (const table of values) table.get(""); // any invocation renews the idle TTL of a value
      for (const table of collections) if (table instanceof BroadcastTable) table.publish();
      const tables = [...values, ...collections];
      this.stored.set(addressOf(message), new Map(tables.map((table) => [table.state, table.sorted()])));
    }
    for (const effect of effects) {
      if (!this.exchanges.apply(message, effect, reply, orderOf(message, effect))) this.apply(message, effect);
    }
  }

  private apply(cause: Message, effect: PendingEffect): void {
    const { kind, target, key, value, valueType, headers, timestamp } = effect;
    if (kind === Effect.Egress) {
      const topic = effect.topicOrToken;
      const record = { key: text(key), keyBytes: key, value: value && new Body(value), topic, headers, timestamp };
      this.output.push({ egress: target, record });
      return;
    }
    const sender = { type: cause.type, key: text(cause.key) };
    const message: Message = { type: target, key, value, valueType, sender, eventTime: effect.eventTime, mark: effect.mark, ...orderOf(cause, effect) };
    const owner = addressOf(cause);
    const token = effect.topicOrToken;
    if (kind === Effect.Cancel) this.timers.cancel(owner, token);
    if (kind === Effect.Punctuate) this.timers.advanceWatermark(effect.delay);
    if (kind === Effect.At) this.timers.set({ due: effect.delay, rank: timerRank(cause.type, token), watermarkOf: cause.type, owner, token, message });
    if (kind === Effect.Later) this.timers.set({ due: this.time + effect.delay, owner, token, message });
    if (kind === Effect.Send) this.queue.push(message);
  }
}

function definition(type: string): Definition {
  const found = definitions.get(type);
  if (!found) throw new Error(`function ${type} is not registered; import the file that calls weir.handle for it`);
  return found;
}
