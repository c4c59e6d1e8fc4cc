// The engine's conversions between values and bytes, for the harness.
import { rules } from "../edition.ts";
import { stateJson } from "../exact/destination.ts";
import { jsonText, readJson } from "../exact/read.ts";
import { outside, writeJson } from "../exact/write.ts";
import { type EntryKey, Format, isJson, type Key, type Payload } from "../host.ts";
import { stringify } from "../json.ts";

const signBit = 1n << 63n;

export function decode(format: Format, data: Uint8Array): unknown {
  if (format === Format.Bytes) return data.slice();
  if (format === Format.String) return text(data);
  if (isJson(format)) return readJson(jsonText(data, true), format);
  const view = new DataView(data.buffer);
  const n = format === Format.IntKey ? view.getBigUint64(0) - signBit : view.getBigInt64(0, true);
  return format === Format.BigInt ? n : Number(n);
}

export function encode(format: Format, value: unknown): Uint8Array {
  if (isJson(format)) return encodeJson(value, (json) => stateJson(json, format));
  switch (format) {
    case Format.Bytes:
      if (!(value instanceof Uint8Array)) throw new TypeError("not a Uint8Array");
      return new Uint8Array(value);
    case Format.String:
      if (typeof value !== "string") throw new TypeError("expected a string");
      return new TextEncoder().encode(value);
    default: {
      if (format !== Format.BigInt && !Number.isSafeInteger(value)) throw new RangeError("expected a safe integer");
      const n = BigInt(value as number | bigint);
      const view = new DataView(new ArrayBuffer(8));
      if (format === Format.IntKey) view.setBigUint64(0, n + signBit);
      else view.setBigInt64(0, n, true);
      return new Uint8Array(view.buffer);
    }
  }
}

export function text(data: Uint8Array): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(data);
}

export function encodeKey(key: Key): Uint8Array {
  return encode(key instanceof Uint8Array ? Format.Bytes : Format.String, key);
}

export function encodeEntryKey(key: EntryKey): Uint8Array {
  return typeof key === "number" ? encode(Format.IntKey, key) : encodeKey(key);
}

/** One of the functions in exact/destination.ts, which in edition 1 only warn. */
type Convert = (value: unknown) => string | undefined;

function encodeJson(value: unknown, convert: Convert): Uint8Array {
  const lossy = rules().exactJson ? "" : stringify(value);
  return encode(Format.String, convert(value) ?? lossy);
}

const fromOutside: Convert = (value) => (rules().exactJson ? writeJson(value, outside) : undefined);

export function encodePayload(value: Payload, convert = fromOutside): Uint8Array {
  if (typeof value === "bigint") return encodeKey(String(value));
  return typeof value === "string" || value instanceof Uint8Array ? encodeKey(value) : encodeJson(value, convert);
}

/** Returns a string that compares like the bytes. */
export function sortable(data: Uint8Array): string {
  return Array.from(data, (byte) => String.fromCharCode(byte)).join("");
}

/** The value of a reply or record. */
export class Body {
  constructor(readonly bytes: Uint8Array) {}

  text(): string {
    return text(this.bytes);
  }

  json<T = unknown>(): T {
    return readJson(this.text()) as T;
  }
}
