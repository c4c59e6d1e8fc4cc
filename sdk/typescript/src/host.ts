// The private interface between the SDK and whatever runs it: the engine or the test harness.

/** The key of a function instance or of a record. Strings are encoded as UTF-8. */
export type Key = string | Uint8Array;

/** An outgoing value. Strings are sent as UTF-8, bytes unchanged, bigints in decimal, and the rest as JSON. */
export type Payload = string | number | bigint | boolean | object | null;

export type Header = [name: string, value: Uint8Array];

/** A function type, "namespace/name", and a key. */
export interface Address {
  type: string;
  key: string;
}

/** The position of an input record. For a schedule, topic is its ID and offset the planned time. */
export interface Source {
  topic: string;
  partition: number;
  offset: number;
}

/** How the messages of each key are grouped. Use weir.tumbling, sliding, session or count to make one. */
export interface Windows {
  kind: "sliding" | "session" | "count" | "calendar";
  size: number;
  slide: number;
  offset: number;
  lateness: number;
  early: number;
  processingTime: boolean;
  full?: boolean;
  unit?: "day" | "week" | "month" | "quarter" | "year";
  zone?: string;
  handlesLate?: boolean;
  final?: true;
}

/** How the host converts a value. Integers have 8 bytes, and an IntKey sorts in numeric order. */
export enum Format {
  Bytes,
  String,
  Json,
  Int,
  BigInt,
  IntKey,
}

/** Options that are added to Format.Json. */
export enum JsonFlag {
  /** Long numbers are read as strings; see weir.exact. */
  QuoteLong = 4,
  /** In edition 2, the text may have the tags of exact/tags.ts. */
  Stored = 8,
  /** A schema converts the value that is read. */
  Schema = 16,
}

export const hasFlag = (format: Format, flag: JsonFlag) => (format & flag) !== 0;

export const isJson = (format: Format) => (format & 3) === Number(Format.Json);

export enum Effect {
  Send = 1,
  Egress,
  Reply,
  Later,
  Cancel,
  At = 8,
  Punctuate = 10,
  Stamp,
  Respond = 18,
  Hold,
  Complete,
  Request,
}

/** The kinds of message. A handler never sees a migration. */
export const Kind = { send: 0, ingress: 1, request: 2, migrate: 5 } as const;

/** The slot under which mapGet reads the job's settings. */
export const configMap = 0xffff;

/** In this slot, mapDelete makes the next ID of a source, and mapGet returns it. */
export const idMap = 0xfffe;

/** Added to a slot, addresses a map or list as a whole. If the host throws, work entry by entry. */
export const wholeMap = 0x10000;

/**
 * Returns a slot with which mapSet replaces an entry of one collection by the given value in another. In
 * lists the key is "", and the last entry of from becomes the first of to.
 */
export const moveBetween = (from: number, to: number) => ((from + 1) << 17) | to;

/** The rarely used parts of an effect. Header names and values alternate. */
export type Details = [
  topicOrToken: string,
  valueType: string,
  delay: number,
  timestamp: number | undefined,
  ...headers: Key[],
];

/** The key of a map entry, or the index of a list entry. For a list, "" means the list itself. */
export type EntryKey = Key | number;

/** The running invocation. A function's values are numbered separately from its maps and lists. */
export interface Host {
  input(format: Format): unknown;
  key(format: Format): unknown;
  now(): number;
  eventTime(): number;
  watermark(): number | undefined;
  inOrder(): boolean;
  kind(): (typeof Kind)[keyof typeof Kind];
  valueType(): string;
  sender(): Address | undefined;
  source(): Source | undefined;
  headers(): Header[];
  tombstone(): boolean;

  effect(kind: Effect, target: string, key: Key, value: Payload, details: Details | undefined): void;

  get(slot: number, format: Format): unknown;
  set(slot: number, format: Format, value: unknown): void;
  clear(slot: number): void;
  /** Tells the harness that the writes so far were migrations, which a read-only handler may cause. */
  migrated?(): void;

  mapGet(slot: number, key: EntryKey, format: Format): unknown;
  mapSet(slot: number, key: EntryKey, format: Format, value: unknown): void;
  mapDelete(slot: number, key: EntryKey): void;
  /** Returns alternating keys and values. If more may follow, it adds the bytes of the last key. */
  mapPage(
    slot: number,
    from: EntryKey,
    after: boolean,
    to: EntryKey | undefined,
    keyFormat: Format,
    format: Format,
  ): unknown[];
}
