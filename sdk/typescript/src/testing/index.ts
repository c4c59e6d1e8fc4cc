// Runs functions in the test's own JavaScript runtime, without a server or a build.
import type { Context } from "../context.ts";
import { Effect, type Header, type Key, type Payload, type Source } from "../host.ts";
import { type Definition, definitions } from "../registry.ts";
import type { State } from "../state.ts";
import { Body, encodeKey, encodePayload, sortable, text } from "./formats.ts";
import { Exchanges, type Reply, route, type ServiceCall } from "./http.ts";
import { Invocation, type Message, type PendingEffect } from "./invocation.ts";
import { type Entry, Table } from "./table.ts";

export type { Body, Reply, ServiceCall };

export interface MessageOptions {
  headers?: Record<string, Key>;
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

interface Timer {
  due: number;
  owner: string;
  token: string;
  message: Message;
}

const maxMessages = 100_000;

/**
 * An in-memory job of all registered functions. Await each call before making the next. If a handler
 * throws, its changes are discarded and the call rejects with its error. There are no retries.
 */
export class Harness {
  private time: number;
  private readonly stored = new Map<string, Map<State, Entry[]>>();
  private readonly output: { egress: string; record: EgressRecord }[] = [];
  private readonly queue: Message[] = [];
  private timers: Timer[] = [];
  private busy = false;
  private readonly config = new Map<string, string>();
  private readonly exchanges = new Exchanges((message) => this.deliver(message));

  constructor({ now = Date.UTC(2026, 0, 1) }: { now?: number } = {}) {
    this.time = now;
  }

  /** The value of ctx.now. Only advance changes it. */
  get now(): number {
    return this.time;
  }

  /** Sets a value of the config section in module.yaml. */
  setConfig(name: string, value: string): void {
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
  async invoke(type: string, key: Key, value: Payload, options?: MessageOptions): Promise<Reply | undefined> {
    return this.deliver(this.message(type, key, value, options));
  }

  /** Like invoke, but for an ingress record. A null value is a tombstone. */
  async produce(type: string, key: Key, value: Payload, options: MessageOptions & Partial<Source> = {}): Promise<void> {
    const { topic = "test", partition = 0, offset = 0 } = options;
    const message = { ...this.message(type, key, value, options), source: { topic, partition, offset } };
    await this.deliver(value === null ? { ...message, value: null } : message);
  }

  /** Moves the clock forward, which fires timers in order and expires state. */
  async advance(ms: number): Promise<void> {
    if (!(ms >= 0 && Number.isSafeInteger(ms))) throw new RangeError(`cannot advance by ${ms} ms`);
    const end = this.time + ms;
    while ((this.timers.sort((a, b) => a.due - b.due)[0]?.due ?? Infinity) <= end) {
      const timer = this.timers.shift()!;
      this.time = timer.due;
      await this.deliver(timer.message);
    }
    this.time = end;
  }

  /** Returns all records written to an egress so far. */
  records(egress: string): EgressRecord[] {
    return this.output.filter((item) => item.egress === egress).map((item) => item.record);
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

  private message(type: string, key: Key, value: Payload, options: MessageOptions = {}): Message {
    const { eventTime = this.time, valueType } = options;
    const headers = Object.entries(options.headers ?? {}).map(([name, data]): Header => [name, encodeKey(data)]);
    return { type, key: encodeKey(key), value: encodePayload(value), eventTime, valueType, headers };
  }

  private async deliver(first: Message): Promise<Reply | undefined> {
    if (this.busy) throw new Error("the harness is still running another call; await it first");
    this.busy = true;
    try {
      const reply = await this.run(first);
      const errors: unknown[] = [];
      for (let n = 0; this.queue.length > 0; n++) {
        if (n === maxMessages) throw new Error(`one call caused ${maxMessages} messages; the functions may be looping`);
        await this.run(this.queue.shift()!).catch((error: unknown) => errors.push(error));
      }
      if (errors.length > 0) throw errors[0];
      return reply;
    } finally {
      this.queue.length = 0;
      this.busy = false;
    }
  }

  private async run(addressed: Message): Promise<Reply | undefined> {
    const message = route(addressed);
    const invocation = this.begin(message);
    await definition(message.type).bind(invocation)(Boolean(message.valueType));
    if (!message.readOnly) this.commit(invocation);
    else if (invocation.wrote || invocation.effects.length > 0) throw new Error("a read-only handler can only respond");
    return invocation.reply;
  }

  private begin(message: Message): Invocation {
    const { values, collections } = definition(message.type).layout();
    const stored = this.stored.get(addressOf(message));
    const open = (state: State) => new Table(state, stored?.get(state) ?? [], this.time);
    return new Invocation(message, this.time, values.map(open), collections.map(open), this.config);
  }

  private commit({ message, values, collections, effects, reply }: Invocation): void {
    for (const { kind, target } of effects) {
      if (kind === Effect.Send || kind === Effect.Later) definition(target.split("#")[0]!); // throws if unknown
    }
    for (const table of values) table.get(""); // any invocation renews the idle TTL of a value
    const tables = [...values, ...collections];
    this.stored.set(addressOf(message), new Map(tables.map((table) => [table.state, table.sorted()])));
    for (const effect of effects) {
      if (!this.exchanges.apply(message, effect, reply)) this.apply(message, effect);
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
    const message = { type: target, key, value, valueType, sender, eventTime: cause.eventTime };
    const owner = addressOf(cause);
    const token = effect.topicOrToken;
    if (token) this.timers = this.timers.filter((timer) => timer.owner !== owner || timer.token !== token);
    if (kind === Effect.Later) this.timers.push({ due: this.time + effect.delay, owner, token, message });
    if (kind === Effect.Send) this.queue.push(message);
  }
}

function addressOf(message: Message): string {
  return `${message.type} ${sortable(message.key)}`;
}

function definition(type: string): Definition {
  const found = definitions.get(type);
  if (!found) throw new Error(`function ${type} is not registered; import the file that calls weir.handle for it`);
  return found;
}
