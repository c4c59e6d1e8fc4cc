import { LongDecimal, met } from "./decimal.ts";
import { isObject, membersOf } from "./members.ts";

/** Wraps structuredClone, which would turn a LongDecimal into a plain object. */
export function keepingDecimals(clone: (...args: never[]) => unknown): (...args: never[]) => unknown {
  return (...args) => {
    const root = clone(...args);
    if (!met.decimal) return root;
    const originals = new Map<unknown, unknown>([[root, args[0]]]);
    for (const [copy, original] of originals) {
      if (original instanceof LongDecimal) {
        Object.freeze(Object.setPrototypeOf(copy, LongDecimal.prototype));
      } else if (isObject(copy) && isObject(original)) {
        const members = new Map(membersOf(original));
        for (const [key, member] of membersOf(copy)) if (isObject(member)) originals.set(member, members.get(key));
      }
    }
    return root;
  };
}
