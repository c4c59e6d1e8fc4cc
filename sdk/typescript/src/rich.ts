// weir.richJson in edition 1. A value that JSON lacks becomes {"$weir": type, "value": data}.
import { warnOfChange } from "./exact/audit.ts";
import { restore } from "./exact/tags.ts";
import { describeObject, isPlain } from "./exact/write.ts";
import { classOf, lossOf, pathOf } from "./json.ts";

const tagged = ($weir: string, value?: unknown) => ({ $weir, value });

function mapValues(object: object, convert: (value: unknown, key: string) => unknown): [string, unknown][] {
  return Object.entries(object).map(([key, value]) => [key, convert(value, key)]);
}

/** Converts a value to plain JSON data. */
export function pack(root: unknown, hasSchema = false): unknown {
  const holders: unknown[] = [];
  const keys: (string | number)[] = [];

  function refuse(what: string, advice: string): never {
    throw new TypeError(`weir.richJson cannot represent ${what} at ${pathOf(keys.slice(1))}; ${advice}`);
  }

  function member(value: unknown, key: string | number): unknown {
    if (typeof value === "string" || typeof value === "boolean" || value === null) return value;
    if (typeof value === "number") return Number.isFinite(value) ? value : tagged("Number", String(value));
    if (typeof value === "bigint") return tagged("BigInt", String(value));
    if (value === undefined) return tagged("undefined");
    keys.push(key);
    if (typeof value !== "object") refuse(`a ${typeof value}`, "remove it");
    if (holders.includes(value)) refuse("a circular reference", "remove it");
    holders.push(value);
    const packed = container(value);
    holders.pop();
    keys.pop();
    return packed;
  }

  function container(value: object): unknown {
    if (Array.isArray(value)) return Array.from(value, member);
    const name = classOf(value);
    if (name === "Date") return tagged(name, (value as Date).toJSON());
    if (name === "Map" || name === "Set" || name === "Uint8Array") return tagged(name, Array.from(value as Iterable<unknown>, member));
    if (name !== "Object") refuse(...(lossOf(value) ?? [`an object of class ${name}`, "convert it to plain data"]));
    if (!hasSchema && !isPlain(value)) warnOfChange(`${describeObject(value)} loses its class in weir.richJson`);
    const { toJSON } = value as { toJSON?: unknown };
    if (typeof toJSON === "function") return member(toJSON.call(value), "toJSON");
    const entries = mapValues(value, member);
    return Object.hasOwn(value, "$weir") ? tagged("Object", entries) : Object.fromEntries(entries);
  }

  return member(root, "");
}

/** Reverses pack. Plain JSON data stays as it is. */
export function unpack(data: unknown): unknown {
  if (typeof data !== "object" || data === null || !isPlain(data)) return data;
  if (Array.isArray(data)) return data.map(unpack);
  const object = Object.fromEntries(mapValues(data, unpack));
  if (!Object.hasOwn(object, "$weir")) return object;
  const value = restore(object);
  if (value === object) throw new TypeError(`weir.richJson cannot decode ${JSON.stringify(data).slice(0, 100)}`);
  return value;
}
