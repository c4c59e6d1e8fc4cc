// Edition 1 lets JSON change some values. This file warns of them.
import { pathOf } from "../json.ts";
import { describeObject, hidesData, isPlain, type Reader, transparent } from "./write.ts";

// An audit must not use up the fuel of a program that works, so it reads only part of a large value.
const maxMembers = 200;
const maxItems = 8;
const maxSubjects = 256;

const counts = new Map<string, number>();

function count(subject: string): number {
  if (counts.size >= maxSubjects) counts.clear();
  const n = (counts.get(subject) ?? 0) + 1;
  counts.set(subject, n);
  return n;
}

/** Reports whether to audit this write of a kind: the first ones, and then a sample. */
export function sampled(kind: string): boolean {
  const n = count(kind);
  return n <= 32 || n % 61 === 0;
}

/** Logs the 1st, 2nd, 4th... occurrence of a change. */
export function warnOfChange(change: string): void {
  const n = count(change);
  if ((n & (n - 1)) === 0) console.warn(`[weir:json-changes-value] ${change}; declare weir.edition(2), which keeps such a value or fails (weir help editions)`);
}

function changeOf(value: unknown, inArray: boolean, reader: Reader): [what: string, result: string] | undefined {
  if (value === undefined) return inArray ? ["undefined", "becomes null"] : undefined;
  if (typeof value === "function" || typeof value === "symbol") return [`a ${typeof value}`, "is dropped"];
  if (typeof value !== "object" || value === null || isPlain(value) || transparent in value) return undefined;
  if (!reader.converts) return value instanceof Date ? ["a Date", "reads back as a string"] : [describeObject(value), "loses its class"];
  return "toJSON" in value || Array.isArray(value) || !hidesData(value) ? undefined : [describeObject(value), "loses its class and private data"];
}

/** Warns of the first member that the reader would not get back. It calls no getter and no toJSON. */
export function audit(root: unknown, reader: Reader): void {
  const queue: [unknown, (string | number)[]][] = [[root, []]];
  for (const [value, path] of queue) {
    const change = changeOf(value, typeof path.at(-1) === "number", reader);
    if (change) return warnOfChange(`${change[0]} at ${pathOf(path)} ${change[1]} in JSON`);
    if (typeof value !== "object" || value === null || "toJSON" in value || queue.length >= maxMembers) continue;
    const keys = Array.isArray(value) ? indexesOf(value) : Object.keys(value).slice(0, maxMembers - queue.length);
    for (const key of keys) queue.push([Object.getOwnPropertyDescriptor(value, key)?.value, [...path, key]]);
  }
}

/** Returns the first indexes and the last, which is usually the newest item. */
function indexesOf({ length }: unknown[]): number[] {
  return Array.from({ length: Math.min(length, maxItems) }, (_, i) => (i === maxItems - 1 ? length - 1 : i));
}
