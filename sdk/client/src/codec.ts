import { WeirError } from "./error.js";

/** Converts the body of a result. */
export type Decoder<T> = (body: Uint8Array) => T;

/** Returns the body as it is. */
export const bytes: Decoder<Uint8Array> = (body) => body;

/** Decodes UTF-8 text. */
export const text: Decoder<string> = (body) => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(body);

const significant = (number: string) => number.replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");

/**
 * Decodes JSON, or returns undefined for an empty body. It throws instead of rounding a 64-bit integer,
 * and logs a warning if it rounds another number.
 */
export function json<T = unknown>(body: Uint8Array): T {
  if (body.length === 0) return undefined as T;
  const source = text(body);
  const value = JSON.parse(source) as T;
  if (!/[\d.]{16}|\de[+-]?\d{3}/i.test(source)) return value;
  let rounded: string | undefined;
  for (const [token] of source.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][\d.eE+-]*/g)) {
    if (/^-?\d{16,20}$/.test(token) && String(Number(token)) !== token) throw new RangeError(`${token} does not fit a JavaScript number`);
    if (!token.startsWith('"') && significant(token) !== significant(String(Number(token)))) rounded ??= token;
  }
  if (rounded) console.warn(`weir: JSON number ${rounded} is rounded; to keep its digits, pass the option decode: text`);
  return value;
}

/** An entry for Accept that makes a handler send a string as text/plain. */
export const acceptTyped = "application/vnd.weir.typed";

export function decode<T>(body: Uint8Array, isText: boolean, decoder: Decoder<T> | undefined): T {
  try {
    return (decoder ?? (isText ? (text as Decoder<T>) : json<T>))(body);
  } catch (cause) {
    const hint = decoder ? "" : "; to read it in another way, pass the option decode: text or decode: bytes";
    throw new WeirError(0, "bad-result", `the handler succeeded, but its result cannot be decoded: ${String(cause)}${hint}`, { cause });
  }
}

/** Encodes a value as the function SDKs do: strings and bytes as they are, and anything else as JSON. */
export function encode(value: unknown): { body?: BodyInit; type?: string } {
  if (value === undefined) return {};
  if (typeof value === "string" || typeof value === "bigint") return { body: String(value), type: "text/plain; charset=utf-8" };
  if (value instanceof Blob) return { body: value };
  if (value instanceof ArrayBuffer) value = new Uint8Array(value);
  if (ArrayBuffer.isView(value)) {
    // A copy, so that a retry sends the same bytes.
    return { body: new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice(), type: "application/octet-stream" };
  }
  return { body: JSON.stringify(value, refuseLoss), type: "application/json" };
}

function refuseLoss(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const where = key ? `field "${key}"` : "the body";
  if (value === null && this[key] instanceof Date) throw new TypeError(`${where} is an invalid Date`);
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  const opaque = typeof value === "object" && value !== null && !/^(Object|Array|Number|Boolean)$/.test(kind) && Object.keys(value).length === 0;
  if (opaque || /^(Promise|Error)$/.test(kind) || (!key && typeof value === "function")) {
    throw new TypeError(`${where} is ${/^[AEIO]/.test(kind) ? "an" : "a"} ${kind}, which JSON cannot represent`);
  }
  const collection = typeof value === "object" && value !== null && Symbol.iterator in value && !Array.isArray(value);
  if (collection || (typeof value === "number" && !Number.isFinite(value))) {
    const what = typeof value === "number" ? value : `a ${value.constructor.name}`;
    throw new TypeError(`${where} is ${what}, which JSON cannot represent`);
  }
  return value;
}
