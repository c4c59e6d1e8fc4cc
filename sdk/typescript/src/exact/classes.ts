// Checks that a schema rebuilds the instances that JSON has turned into plain data.
import { LongDecimal } from "./decimal.ts";
import { isObject, partsOf } from "./members.ts";
import { collectionOf } from "./tags.ts";
import { describeObject, isPlain, transparent } from "./write.ts";

function needsSchema(part: unknown): part is object {
  if (!isObject(part) || transparent in part || part instanceof LongDecimal) return false;
  const prototype: unknown = Object.getPrototypeOf(part);
  return prototype !== Date.prototype && !collectionOf(part) && (!isPlain(part) || typeof Reflect.get(part, "toJSON") === "function");
}

/** Throws if read lacks an instance that written has. A schema may move an instance to another place. */
export function checkRebuilt(written: unknown, read: unknown): void {
  const rebuilt = partsOf(read);
  const missing: [string, object][] = [];
  const sameClass = (a: object, b: unknown) => needsSchema(b) && Object.getPrototypeOf(a) === Object.getPrototypeOf(b);
  for (const [path, part] of partsOf(written)) {
    if (!needsSchema(part)) continue;
    if (sameClass(part, rebuilt.get(path))) rebuilt.delete(path);
    else missing.push([path, part]);
  }
  const moved = [...rebuilt.values()].filter(needsSchema);
  for (const [path, part] of missing) {
    const index = moved.findIndex((other) => sameClass(part, other));
    if (index < 0) throw new TypeError(`the schema does not rebuild ${describeObject(part)} at ${path}; convert it to plain data, or construct it in a transform`);
    moved.splice(index, 1);
  }
}
