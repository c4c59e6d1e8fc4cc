// Finds the long numbers that a schema changes without an error. A schema is opaque, so this parses
// the input again with stand-ins for the long numbers that are missing from the result.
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

/** Adds the long numbers of holder that result does not have in the same place. */
function findMissing(holder: Members, result: unknown, path: Path, found: Place[]): Place[] {
  for (const key of Object.keys(holder)) {
    const value = holder[key];
    if (typeof value !== "object" && typeof value !== "bigint") continue;
    const parsed = (result as Members | undefined)?.[key];
    if (parsed === value) continue;
    path.push(Array.isArray(holder) ? Number(key) : key);
    if (isLong(value)) {
      if (textOf(parsed) !== String(value)) found.push({ long: value, holder, path: [...path] });
    } else if (isObject(value) && !ArrayBuffer.isView(value)) {
      findMissing(value as Members, parsed, path, found);
    }
    path.pop();
  }
  return found;
}

/** Returns the path of each long number in root.value that the schema has rounded or replaced with a fallback. */
export function findChanged(schema: Schema<unknown>, root: Members, result: unknown): Path[] {
  const missing = findMissing(root, { value: result }, [], []);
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
  const parseWith = (standIn: (place: Place) => unknown) => {
    for (const place of places) place.holder[place.path.at(-1)!] = standIn(place);
    try {
      return { value: schema.parse(root.value) };
    } catch {
      return undefined;
    } finally {
      for (const { holder, path, long } of places) holder[path.at(-1)!] = long;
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
