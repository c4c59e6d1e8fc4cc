// Lists the parts of a value, to compare it with what a schema or a copy has made of it.
import { pathOf } from "../json.ts";
import { collectionOf } from "./tags.ts";

export type Path = (string | number)[];

export const isObject = (value: unknown): value is object => typeof value === "object" && value !== null;

/** Returns the direct members of an object. Those of a Map are its entries. */
export function membersOf(value: object): [string | number, unknown][] {
  if (ArrayBuffer.isView(value)) return [];
  if (Array.isArray(value) || collectionOf(value)) return Array.from(value as Iterable<unknown>, (item, i) => [i, item]);
  return Object.entries(value);
}

/** Returns a value and all its members by path. An object with toJSON counts as one part. */
export function partsOf(root: unknown): Map<string, unknown> {
  const parts = new Map<string, unknown>();
  const holders = new Set<object>();
  const visit = (value: unknown, path: string) => {
    parts.set(path, value);
    if (!isObject(value) || "toJSON" in value || holders.has(value)) return;
    holders.add(value);
    for (const [key, member] of membersOf(value)) visit(member, path + pathOf([key]).slice(1));
    holders.delete(value);
  };
  visit(root, "$");
  return parts;
}
