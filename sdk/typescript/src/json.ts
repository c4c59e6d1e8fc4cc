// JSON that refuses the values which JSON.stringify would silently turn into {} or null.

const useRichJson = "convert it, or use weir.richJson";

/** Returns a name such as "Map". Unlike instanceof, it also works for polyfills and other realms. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

/** Describes a value that JSON cannot hold and what to do about it, or returns undefined. */
export function lossOf(value: unknown): [what: string, advice: string] | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : [String(value), useRichJson];
  if (typeof value === "bigint") return ["a BigInt", useRichJson];
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  const name = classOf(value);
  if (name === "Date") return Number.isNaN(Number(value)) ? ["an invalid Date", "check its input"] : undefined;
  if (name === "Object" || name === "String" || name === "Boolean" || "toJSON" in value) return undefined;
  if (name === "Number") return lossOf(Number(value));
  if (name === "Promise") return ["a promise", "add await"];
  if (name === "Map" || name === "Set") return [`a ${name}`, useRichJson];
  if (isForm(value)) return [`a ${name}`, "call its toString"];
  if ("length" in value || Object.keys(value).length > 0) return undefined;
  return [`an object of class ${name}`, "convert it to plain data"];
}

/** Reports whether a value holds search parameters. Their full class name would add the polyfill to every module. */
export function isForm(value: unknown): value is Iterable<[string, string]> & { toString(): string } {
  return (value as { [Symbol.toStringTag]?: string } | undefined)?.[Symbol.toStringTag]?.startsWith("URLSearch") === true;
}

/** Formats the keys that lead to a member, as in $.items[0].price. */
export function pathOf(keys: readonly (string | number)[]): string {
  const step = (key: string | number) => (/^[a-z_$][\w$]*$/i.test(`${key}`) ? `.${key}` : `[${JSON.stringify(key)}]`);
  return `$${keys.map(step).join("")}`;
}

/** Like JSON.stringify, but throws a TypeError with the path of a value that would be lost. */
export function stringify(root: unknown): string {
  const holders: unknown[] = [];
  const keys: (string | number)[] = [];
  const text = JSON.stringify(root, function (this: Record<string, unknown>, key, value: unknown) {
    holders.length = keys.length = holders.lastIndexOf(this) + 1;
    holders.push(value);
    keys.push(Array.isArray(this) ? Number(key) : key);
    const loss = lossOf(value === null ? this[key] : value); // an invalid Date has already become null
    if (loss) throw new TypeError(`JSON cannot represent ${loss[0]} at ${pathOf(keys.slice(1))}; ${loss[1]}`);
    return value;
  }) as string | undefined;
  if (text === undefined) throw new TypeError("JSON cannot represent undefined, a function or a symbol");
  return text;
}

/** Throws if a member of root would be lost. The engine calls it only for unusual members. */
export function checkMember(member: unknown, root: unknown): void {
  const loss = lossOf(member);
  if (!loss) return;
  stringify(root); // finds the path, unless a getter returns something else this time
  throw new TypeError(`JSON cannot represent ${loss[0]}; ${loss[1]}`);
}
