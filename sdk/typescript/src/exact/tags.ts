// Stored JSON writes a value that JSON lacks as {"$weir": type, "value": data}, as weir.richJson does.

const typedArrays = [
  Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array,
  Float32Array, Float64Array, BigInt64Array, BigUint64Array,
] as { name: string; prototype: object; from(items: unknown[]): ArrayLike<unknown> }[];

/** The types of the classes that are stored as a list of their items, by prototype. */
const collections = new Map<unknown, string>([Map, Set, ...typedArrays].map(({ prototype, name }) => [prototype, name]));

/** Returns the type of such a collection. A clone of a Map or Set has the class of a polyfill, which only its tag reveals. */
export function collectionOf(object: object): string | undefined {
  const prototype = Object.getPrototypeOf(object) as object | null;
  const tag: unknown = prototype && Object.getOwnPropertyDescriptor(prototype, Symbol.toStringTag)?.value;
  return tag === "Map" || tag === "Set" ? tag : collections.get(prototype);
}

/** Returns the value that a tag stands for, or the object itself if it is no valid tag. Its members are already restored. */
export function restore(tag: { $weir?: unknown; value?: unknown }): unknown {
  const { $weir: type, value } = tag;
  if (type === "undefined") return undefined;
  if (type === "Date" && value === null) return new Date(NaN);
  if (typeof value === "string") {
    if (type === "Date" && !Number.isNaN(Date.parse(value))) return new Date(value);
    if (type === "BigInt" && /^-?\d+$/.test(value)) return BigInt(value);
    if (type === "Number" && /^(NaN|-?Infinity)$/.test(value)) return Number(value);
  } else if (Array.isArray(value)) {
    if (type === "Map") return new Map(value as [unknown, unknown][]);
    if (type === "Set") return new Set(value);
    if (type === "Object") return Object.fromEntries(value as [string, unknown][]);
    const array = typedArrays.find(({ name }) => name === type)?.from(value);
    if (array && value.every((item, i) => Object.is(item, array[i]))) return array;
  }
  return tag;
}
