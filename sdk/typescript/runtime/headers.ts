// Headers of the fetch standard. The package headers-polyfill silently omits values such as 1 and "a ".
import { matchesNode } from "../src/edition.ts";

function keyOf(name: string): string {
  if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new TypeError(`${JSON.stringify(name)} is not a valid header name`);
  return String(name).toLowerCase();
}

function valueOf(name: string, value: unknown): string {
  const text = String(value).replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, "");
  if (/[\0\r\n\u0100-\uffff]/.test(text)) throw new TypeError(`header ${name} has a line break or a character outside Latin-1; encode its value`);
  return text;
}

export class Headers {
  readonly #values = new Map<string, string[]>();

  constructor(init: Record<string, unknown> | Iterable<[string, unknown]> = []) {
    for (const [name, value] of Symbol.iterator in init ? init : Object.entries(init)) this.append(name, value);
  }

  append(name: string, value: unknown): void {
    const key = keyOf(name);
    this.#values.set(key, [...(this.#values.get(key) ?? []), valueOf(name, value)]);
  }

  set(name: string, value: unknown): void {
    this.#values.set(keyOf(name), [valueOf(name, value)]);
  }

  delete(name: string): void {
    this.#values.delete(keyOf(name));
  }

  has(name: string): boolean {
    return this.#values.has(keyOf(name));
  }

  get(name: string): string | null {
    const key = keyOf(name);
    return this.#values.get(key)?.join(key === "cookie" && matchesNode() ? "; " : ", ") ?? null;
  }

  getSetCookie(): string[] {
    return [...(this.#values.get("set-cookie") ?? [])];
  }

  keys(): IterableIterator<string> {
    return Array.from(this, ([key]) => key).values();
  }

  values(): IterableIterator<string> {
    return Array.from(this, ([, value]) => value).values();
  }

  entries(): IterableIterator<[string, string]> {
    const lines = (key: string) => (key === "set-cookie" && matchesNode() ? this.getSetCookie() : [this.get(key)!]);
    return [...this.#values.keys()].sort().flatMap((key) => lines(key).map((value): [string, string] => [key, value])).values();
  }

  forEach(callback: (value: string, name: string, headers: this) => void, self?: unknown): void {
    for (const [name, value] of this) callback.call(self, value, name, this);
  }

  [Symbol.iterator](): IterableIterator<[string, string]> {
    return this.entries();
  }

  get [Symbol.toStringTag](): string {
    return "Headers";
  }
}
