// Reads JSON by the rules of the edition. engine/json_decode.h is the fast path.
import { rules } from "../edition.ts";
import { Format, hasFlag, JsonFlag } from "../host.ts";
import { parseJson } from "../numbers.ts";
import { warnOfChange } from "./audit.ts";
import { longNumber } from "./decimal.ts";
import { restore } from "./tags.ts";

/** Starts a message that needs tags. Its value is stored JSON in a string, so tags in other messages are plain data. */
export const envelope = '{"$weir":"Message","value":';

/** The engine replaces parse with its own, which is faster and limits repeated warnings. */
export const jsonParser = { parse: readJson };

/** Returns the value of an object that has the key $weir. */
export function revive(object: { $weir?: unknown; value?: unknown }, format: Format, exact = rules().exactJson): unknown {
  if (object.$weir === "Message" && typeof object.value === "string") {
    const stored = format | JsonFlag.Stored;
    if (rules().exactJson) return jsonParser.parse(object.value, stored);
    return exact ? readJson(object.value, stored, true) : asEdition1(jsonParser.parse(object.value, stored));
  }
  return exact && hasFlag(format, JsonFlag.Stored) ? restore(object) : object;
}

/** Replaces tags with what a sender in edition 1 would have delivered. A value that it could not send is kept. */
function asEdition1(data: unknown): unknown {
  if (typeof data !== "object" || data === null) return data;
  if (Array.isArray(data)) return data.map((item) => asEdition1(item) ?? null);
  const value = restore(Object.fromEntries(Object.entries(data).map(([key, member]) => [key, asEdition1(member)])));
  return value instanceof Date ? value.toJSON() : ArrayBuffer.isView(value) ? { ...value } : value;
}

export function readJson(text: string, format: Format = Format.Json, exact = rules().exactJson): unknown {
  const quote = hasFlag(format, JsonFlag.QuoteLong);
  const root = parseJson(text, quote || exact);
  const convert = (value: unknown, rounded: unknown): unknown => {
    if (typeof value === "string" && typeof rounded === "number") return longNumber(value, hasFlag(format, JsonFlag.Stored));
    if (typeof value !== "object" || value === null) return value;
    const members = value as Record<string, unknown>;
    for (const key of Object.keys(members)) members[key] = convert(members[key], (rounded as typeof members)[key]);
    return Object.hasOwn(members, "$weir") ? revive(members, format, exact) : members;
  };
  return convert(root, exact && !quote ? JSON.parse(text) : root);
}

/** Decodes the bytes of JSON text. Invalid UTF-8 throws, or in edition 1 is replaced with a warning. */
export function jsonText(bytes: Uint8Array, ignoreBOM = false): string {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM }).decode(bytes);
  } catch (cause) {
    const text = new TextDecoder("utf-8", { ignoreBOM }).decode(bytes);
    const before = JSON.stringify(text.slice(0, text.indexOf("\ufffd")).slice(-40));
    if (rules().exactJson) throw new TypeError(`the JSON has invalid UTF-8 after ${before}; send UTF-8, or read the value as bytes`, { cause });
    warnOfChange("invalid UTF-8 in JSON is replaced with U+FFFD");
    return text;
  }
}
