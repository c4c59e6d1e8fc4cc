import { Format, type Host } from "./host.ts";
import { pathOf, stringify } from "./json.ts";
import { jsonParser } from "./numbers.ts";
import { pack, unpack } from "./rich.ts";
import { unwrapInteger, unwrapString } from "./statefun.ts";

/** Decodes the messages of a function. */
export interface Input<T> {
  /** @internal typed is true if the message has a value type. */
  readonly read: (host: Host, typed: boolean) => T;
}

/** Decodes messages, and converts state to and from bytes. */
export interface Codec<T> extends Input<T> {
  /** The state's type. Weir refuses an upgrade that changes it. */
  readonly name: string;
  /** @internal */
  readonly format: Format;
  /** @internal Applied after the host has decoded the state. */
  readonly load?: (stored: unknown) => T;
  /** @internal Applied before the host encodes the state. */
  readonly store?: (value: T) => unknown;
}

/** A validator such as a zod schema. parse throws if the value is invalid. */
export interface Schema<T> {
  parse(value: unknown): T;
}

class Exact<T> implements Schema<T> {
  constructor(readonly parse: (value: unknown) => T) {}
}

/**
 * Makes a JSON number arrive as a string if it is an unsafe integer or a double would round it. Other
 * numbers stay numbers, so read such a field with z.coerce.string() or z.coerce.bigint().
 */
export function exact<T = unknown>(schema?: Schema<T>): Schema<T> {
  return new Exact((value) => (schema ? schema.parse(value) : (value as T)));
}

const formatFor = (schema?: Schema<unknown>) => (schema instanceof Exact ? Format.ExactJson : Format.Json);

/** Parses JSON text into the input of a schema. */
export function parseFor(schema: Schema<unknown> | undefined, text: string): unknown {
  return jsonParser.parse(text, schema instanceof Exact);
}

/** Returns an error's message. That of a validator such as zod is reduced to its first issue. */
export function reasonOf(error: unknown): string {
  const issue = (error as { issues?: { path?: unknown; message: string }[] } | undefined)?.issues?.[0];
  if (Array.isArray(issue?.path)) return `${pathOf(issue.path as string[])}: ${issue.message}`;
  return error instanceof Error ? error.message : String(error);
}

/** Raw bytes. */
export const bytes: Codec<Uint8Array> = {
  name: "bytes",
  format: Format.Bytes,
  read: (host) => host.input(Format.Bytes) as Uint8Array,
};

/** UTF-8 text. */
export const string: Codec<string> = {
  name: "string",
  format: Format.String,
  read: (host, typed) => (typed ? unwrapString(host) : undefined) ?? (host.input(Format.String) as string),
};

/** A signed 64-bit integer. It is decimal text in messages. */
export const bigint: Codec<bigint> = {
  name: "int64",
  format: Format.BigInt,
  store: checkInt64,
  read(host, typed) {
    const unwrapped = typed ? unwrapInteger(host) : undefined;
    if (unwrapped !== undefined) return unwrapped;
    const text = (host.input(Format.String) as string).trim();
    if (text.length > 64 || !/^-?\d+$/.test(text)) {
      throw new TypeError(`${JSON.stringify(text.slice(0, 64))} is not a 64-bit integer`);
    }
    return checkInt64(BigInt(text));
  },
};

/** Like {@link bigint}, but as a number. Anything but a safe integer is an error. */
export const int: Codec<number> = {
  name: "int64",
  format: Format.Int,
  read(host, typed) {
    const text = host.input(Format.String) as string;
    const small = +text | 0;
    if (!typed && "" + small === text) return small;
    const n = bigint.read(host, typed);
    if (!Number.isSafeInteger(Number(n))) throw new RangeError(`${n} is not a safe integer; use weir.bigint`);
    return Number(n);
  },
};

function checkInt64(n: bigint): bigint {
  if (BigInt.asIntN(64, n) !== n) throw new RangeError(`${n} is not a 64-bit integer`);
  return n;
}

/**
 * JSON text. Writing a Map, Set, promise or non-finite number throws, and a Date becomes a string. A schema
 * checks each value that is read or written. Without one, T is not checked at run time.
 */
export function json<T = unknown>(schema?: Schema<T>): Codec<T> {
  if (!schema) return { name: "json", format: Format.Json, read: (host) => host.input(Format.Json) as T };
  const load = (stored: unknown) => schema.parse(stored);
  const store = checked(schema, load, (value) => value);
  const format = formatFor(schema);
  return { name: "json", format, load, store, read: (host) => load(host.input(format)) };
}

export interface RichCodec<T> extends Codec<T> {
  /** Returns the text to send to a function whose input is this codec. */
  encode(value: T): string;
}

/** Like {@link json}, but preserves Map, Set, Date, BigInt, Uint8Array, undefined and non-finite numbers. */
export function richJson<T = unknown>(schema?: Schema<T>): RichCodec<T> {
  const load = (stored: unknown) => (schema ? schema.parse(unpack(stored)) : (unpack(stored) as T));
  const store = schema ? checked(schema, load, pack) : pack;
  const format = formatFor(schema);
  const encode = (value: T) => JSON.stringify(store(value));
  return { name: "json", format, load, store, encode, read: (host) => load(host.input(format)) };
}

/**
 * Makes store throw for a value that would not read back. A schema may normalise a value, as trim does,
 * but must leave the result alone, or state would drift each time it is read and written.
 */
function checked<T>(schema: Schema<T>, load: (stored: unknown) => T, store: (value: T) => unknown): (value: T) => unknown {
  const reread = (text: string) => JSON.stringify(store(load(parseFor(schema, text))));
  return (value) => {
    const stored = store(value);
    try {
      const written = JSON.stringify(stored);
      const read = reread(written);
      if (read === written || reread(read) === read) return stored;
    } catch (error) {
      stringify(stored); // a value that JSON loses has a better explanation
      const reason = error instanceof Error ? error.message : String(error);
      throw new TypeError(`the value does not match its schema when it is read back: ${reason}`, { cause: error });
    }
    throw new TypeError("the schema changes the value on every read; use a schema without that transform for state");
  };
}

/** A binary format of your own, such as Protobuf. */
export function codec<T>(
  name: string,
  conversion: { encode(value: T): Uint8Array; decode(data: Uint8Array): T },
): Codec<T> {
  if (!name || name.includes("[")) throw new TypeError(`codec name "${name}" must not be empty or contain "["`);
  const load = (stored: unknown) => conversion.decode(stored as Uint8Array);
  return {
    name,
    format: Format.Bytes,
    load,
    store: (value) => conversion.encode(value),
    read: (host) => load(host.input(Format.Bytes)),
  };
}

/** Accepts Kafka tombstones as null. The ingress must set invalid.tombstone to deliver. */
export function nullable<T>(input: Input<T>): Input<T | null> {
  return { read: (host, typed) => (host.tombstone() ? null : input.read(host, typed)) };
}
