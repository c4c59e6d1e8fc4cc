// Finds the long numbers that a schema changes without an error. A schema is opaque, so this parses
// the input again with stand-ins for the long numbers that it has read but not kept.
import type { Schema } from "../codec.ts";
import { isDouble, LongDecimal } from "./decimal.ts";
import { isObject, partsOf, type Path } from "./members.ts";

type Members = Record<string | number, unknown>;

/** A long number and its place in the input. */
interface Place {
  long: bigint | LongDecimal;
  holder: Members;
  path: Path;
}

export function isLong(value: unknown): value is bigint | LongDecimal {
  return typeof value === "bigint" ? !Number.isSafeInteger(Number(value)) : value instanceof LongDecimal;
}

const textOf = (part: unknown) => (!isObject(part) || isLong(part) ? String(part) : part instanceof Date ? String(part.getTime()) : "object");

function findLong(holder: Members, path: Path, found: Place[]): Place[] {
  const isArray = Array.isArray(holder);
  for (const name in holder) {
    const value = holder[name];
    if (typeof value !== "object" && typeof value !== "bigint") continue;
    path.push(isArray ? +name : name);
    if (isLong(value)) found.push({ long: value, holder, path: path.slice() });
    else if (isObject(value) && !ArrayBuffer.isView(value)) findLong(value as Members, path, found);
    path.pop();
  }
  return found;
}

const put = ({ holder, path }: Place, value: unknown) => Reflect.defineProperty(holder, path.at(-1)!, { value, writable: true });

/** Parses root.value. It also returns the path of each long number that the schema has rounded or replaced with a fallback. */
export function parseWatching<T>(schema: Schema<T>, root: Members): [result: T, changed: Path[]] {
  const watched = new Set(findLong(root, [], []));
  const read: Place[] = [];
  for (const place of watched) {
    const set = (value: unknown) => void (watched.delete(place) && put(place, value));
    const get = () => {
      read.push(place);
      set(place.long);
      return place.long;
    };
    Reflect.defineProperty(place.holder, place.path.at(-1)!, { get, set });
  }
  let result: T;
  try {
    result = schema.parse(root.value);
  } finally {
    for (const place of watched) if (Object.hasOwn(place.holder, place.path.at(-1)!)) put(place, place.long);
  }
  const missing = read.filter(({ long, path }) => {
    const parsed = path.reduce<unknown>((part, key) => (part as Members | undefined)?.[key], { value: result });
    return parsed !== long && textOf(parsed) !== String(long);
  });
  return [result, findChanged(schema, root, result, missing)];
}

function findChanged(schema: Schema<unknown>, root: Members, result: unknown, missing: Place[]): Path[] {
  if (missing.length === 0) return [];
  const changed = probe(schema, root, result, missing);
  if (changed?.length === 0) return [];
  // One field can hide or implicate another, so each gets its own probe.
  const fields = new Map<string, Place[]>();
  for (const place of missing) {
    const field = place.path.filter((key) => typeof key === "string").join();
    if (!fields.has(field)) fields.set(field, []);
    fields.get(field)!.push(place);
  }
  const each = fields.size > 1 ? [...fields.values()].flatMap((places) => probe(schema, root, result, places) ?? []) : [];
  return (each.length > 0 ? each : (changed ?? [])).map(({ path }) => path.slice(1));
}

/** Returns the places that may have changed, or undefined if the schema refuses the stand-ins. */
function probe(schema: Schema<unknown>, root: Members, result: unknown, places: Place[]): Place[] | undefined {
  // A schema that has changed its input in place cannot be run again.
  if (places.some(({ holder, path, long }) => holder[path.at(-1)!] !== long)) return [];
  const parseWith = (standIn: (place: Place) => unknown) => {
    for (const place of places) put(place, standIn(place));
    try {
      return { value: schema.parse(root.value) };
    } catch {
      return undefined;
    } finally {
      for (const place of places) put(place, place.long);
    }
  };
  const hints = new Map<Place, string>();
  const asNumbers = parseWith(({ long }) => Number(String(long)));
  const asObjects = parseWith((place) => ({
    [Symbol.toPrimitive](hint: string) {
      const primitive = hint === "string" ? String(place.long) : place.long.valueOf();
      hints.set(place, hint);
      return primitive;
    },
  }));

  // A schema that asks for the digits may do what it likes with them.
  const coerced = places.filter((place) => hints.get(place) === "number" && !isDouble(String(place.long)));
  const texts = new Set(coerced.length > 0 ? [...partsOf(result).values()].filter((part) => !isLong(part)).map(textOf) : []);
  const rounded = coerced.filter(({ long }) => texts.has(String(Number(long))));
  if (rounded.length > 0) return rounded;
  if (!asNumbers || !asObjects) return undefined;
  const unread = places.filter((place) => !hints.has(place));
  if (unread.length === 0 || !fellBack(result, asNumbers.value, asObjects.value)) return [];
  if (unread.length === places.length) return unread;
  return probe(schema, root, result, unread);
}

const maxDepth = 64;

/** Reports whether a part of the result is what an invalid input gives, and not what a number gives. */
function fellBack(result: unknown, ofNumber: unknown, ofInvalid: unknown, depth = 0): boolean {
  if (result === ofNumber || depth > maxDepth) return false;
  if (textOf(result) !== textOf(ofNumber)) return textOf(result) === textOf(ofInvalid);
  if (!isObject(result) || !isObject(ofNumber) || !isObject(ofInvalid)) return false;
  return Object.keys(ofNumber).some((key) => fellBack((result as Members)[key], (ofNumber as Members)[key], (ofInvalid as Members)[key], depth + 1));
}
