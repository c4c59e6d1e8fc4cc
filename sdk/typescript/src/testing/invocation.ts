import { sourceOf } from "../caller.ts";
import { configMap, Effect, idMap, Kind, wholeMap } from "../host.ts";
import { effectJson } from "../exact/destination.ts";
import type { Address, Details, EntryKey, Format, Header, Host, Key, Payload, Source } from "../host.ts";
import type { Window } from "../window.ts";
import type { Mark } from "./chains.ts";
import { listReply } from "./follow.ts";
import { decode, encode, encodeKey, encodePayload } from "./formats.ts";
import { fill, Reply } from "./http.ts";
import type { Rank } from "./ordered.ts";
import { entryId, type Table } from "./table.ts";

let idsMade = 0;

export interface Message {
  type: string;
  key: Uint8Array;
  value: Uint8Array | null;
  eventTime: number;
  valueType?: string;
  sender?: Address;
  source?: Source;
  headers?: Header[];
  watermark?: number;
  /** The record or sender. After a stateless sender comes the origin of its own message. */
  origin?: Rank;
  /** When an ordered function receives the message. By default, only a record waits. */
  turn?: "at once" | "waits" | "waited" | "own timer";
  /** Replaces the function's watermark for an item in order, and for its messages to itself. */
  turnWatermark?: number;
  inOrder?: true;
  migration?: true;
  readOnly?: boolean;
  /** Set on the timer of a window. */
  firing?: { end: number; timing: Window["timing"] | "expiry" };
  mark?: Mark;
  /** Set if a workflow waits for the reply. */
  awaited?: true;
  /** Runs instead of a handler, to advance a workflow. */
  action?: () => void | Promise<void>;
}

export interface PendingEffect {
  kind: Effect;
  target: string;
  key: Uint8Array;
  value: Uint8Array | null;
  topicOrToken: string;
  valueType: string;
  delay: number;
  timestamp: number;
  eventTime: number;
  headers: Header[];
  mark?: Mark;
}

/** The host of one invocation. It collects changes for the harness to commit. */
export class Invocation implements Host {
  readonly effects: PendingEffect[] = [];
  reply?: Reply;
  /** Whether the invocation has set or deleted any state. */
  wrote = false;
  /** Whether a chain of windows has discarded those writes. */
  discarded = false;
  /** The event time that the handler has set for its following messages. */
  private stamp?: number;

  constructor(
    readonly message: Message,
    private readonly time: number,
    readonly values: Table[],
    readonly collections: Table[],
    private readonly config: ReadonlyMap<string, string>,
  ) {}

  input(format: Format) {
    if (this.message.value) return decode(format, this.message.value);
    throw new TypeError("the record is a tombstone; wrap the input in weir.nullable to accept it");
  }

  key = (format: Format) => decode(format, this.message.key);
  now = () => this.time;
  eventTime = () => this.message.eventTime;
  watermark = () => this.message.watermark;
  inOrder = () => this.message.inOrder ?? false;
  kind: Host["kind"] = () => (this.message.migration ? Kind.migrate : this.message.sender ? 0 : sourceOf(this) ? 1 : 2);
  valueType = () => this.message.valueType ?? "";
  sender = () => this.message.sender;
  source = () => this.message.source;
  headers = () => this.message.headers ?? [];
  tombstone = () => this.message.value === null;

  effect(kind: Effect, target: string, key: Key, payload: Payload, details: Details = ["", "", 0, undefined]) {
    const value = kind === Effect.Egress && payload === null ? null : encodePayload(payload, (json) => effectJson(this, json, kind, target));
    const [topicOrToken, valueType, delay, timestamp = this.time, ...parts] = details;
    if (kind === Effect.Stamp) return void (this.stamp = delay);
    const eventTime = kind === Effect.At ? delay : (this.stamp ?? this.message.eventTime);
    const headers: Header[] = [];
    for (let i = 0; i < parts.length; i += 2) headers.push([parts[i] as string, encodeKey(parts[i + 1]!)]);
    const times = { delay, timestamp, eventTime };
    const effect = { kind, target, key: encodeKey(key), value, topicOrToken, valueType, headers, ...times };
    if (kind === Effect.Reply || kind === Effect.Respond || kind === Effect.Hold) {
      if (this.reply) throw new Error("the invocation has already replied");
      this.reply = new Reply();
      if (parts[0] === ":follow") {
        if (!this.message.readOnly) throw new Error("only a read-only handler can follow a list");
        return fill(this.reply, { ...effect, ...listReply(this.collections[Number(parts[1])]!) });
      }
      if (kind !== Effect.Hold) return fill(this.reply, effect);
    }
    this.effects.push(effect);
  }

  get(slot: number, format: Format) {
    const data = this.values[slot]!.get("");
    return data && decode(format, data);
  }

  set(slot: number, format: Format, value: unknown) {
    this.wrote = true;
    this.values[slot]!.set("", encode(format, value));
  }

  clear(slot: number) {
    this.wrote = true;
    this.values[slot]!.delete("");
  }

  migrated() {
    this.wrote = false;
  }

  mapGet(slot: number, key: EntryKey, format: Format) {
    if (slot === configMap) return this.config.get(key as string);
    if (slot === idMap) return `00000000-0000-4000-8000-${String(idsMade).padStart(12, "0")}`;
    const data = this.collections[slot]!.get(key);
    return data && decode(format, data);
  }

  mapSet(slot: number, key: EntryKey, format: Format, value: unknown) {
    const source = this.collections[(slot >> 17) - 1]; // see moveBetween
    if (source) return this.collections[slot & 0xffff]!.moveFrom(source, key, encode(format, value));
    this.wrote = true;
    this.collections[slot]!.set(key, encode(format, value));
  }

  mapDelete(slot: number, key: EntryKey) {
    if (slot === idMap) return void idsMade++;
    if (slot & wholeMap) throw new Error("the harness deletes entry by entry");
    this.wrote = true;
    this.collections[slot]!.delete(key);
  }

  // Everything fits on one page, so the SDK never asks for the page after a key.
  mapPage(slot: number, from: EntryKey, _after: boolean, to: EntryKey | undefined, keyFormat: Format, format: Format) {
    if (slot & wholeMap) throw new Error("the harness counts entry by entry");
    return this.collections[slot]!.sorted()
      .filter(({ key }) => entryId(key) >= entryId(from) && (to === undefined || entryId(key) < entryId(to)))
      .flatMap(({ key, value }) => [decode(keyFormat, key), decode(format, value)]);
  }
}
