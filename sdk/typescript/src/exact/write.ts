// Writes JSON in edition 2. engine/json_encode.h is the fast path for plain data.
import { classOf, lossOf, pathOf } from "../json.ts";
import { LongDecimal, longNumber } from "./decimal.ts";
import { collectionOf } from "./tags.ts";

/** What the reader of the JSON can restore. */
export interface Reader {
  /** It restores tags. Any other reader gets standard JSON. */
  tags?: boolean;
  /** It decides the types itself, as a schema or another program does, so an object may lose its class. */
  converts?: boolean;
  /** It distinguishes an undefined property from an absent one. */
  undefinedProperties?: boolean;
}

/** JSON that is already encoded. */
export class JsonText {
  constructor(readonly text: string) {}
}

/** Marks a class whose toJSON returns the very value that an instance stands for. */
export const transparent = Symbol("transparent");

/** The form in which the engine writes a Date. With Unknown, it accepts only data that is the same in both others. */
export enum Form {
  Unknown,
  Standard,
  Stored,
}

/** The engine sets plain, which returns the text of plain data and otherwise undefined. */
export const jsonWriter: { plain?: (value: unknown, form: Form) => string | undefined } = {};

/** Reports whether an object has no class of its own. It may come from another realm. */
export function isPlain(object: object): boolean {
  let prototype = Object.getPrototypeOf(object) as object | null;
  if (prototype && Array.isArray(object)) prototype = Object.getPrototypeOf(prototype) as object | null;
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Prefers the tag of a class to its name, which is minified in a polyfill. */
export function describeObject(object: object): string {
  const tagged = Object.hasOwn((Object.getPrototypeOf(object) ?? object) as object, Symbol.toStringTag);
  return `an object of class ${(!tagged && object.constructor?.name) || classOf(object)}`;
}

const privateClasses = new WeakMap<object, boolean>();

/** Reports whether a class uses private members, which only its source reveals. */
function usesPrivate(type: unknown): boolean {
  if (typeof type !== "function") return false;
  if (!privateClasses.has(type)) {
    privateClasses.set(type, /\.#[\w$]+(?![\w$(])/.test(Function.prototype.toString.call(type)) || usesPrivate(Object.getPrototypeOf(type)));
  }
  return privateClasses.get(type)!;
}

/** Reports whether an instance of a class has data other than its enumerable properties. */
export function hidesData(object: object): boolean {
  return Object.keys(object).length === 0 || classOf(object) !== "Object" || usesPrivate(object.constructor);
}

/** Converts one value. It throws a TypeError with the path of a member that the reader would not get back. */
export class Writer {
  /** Whether the text reads back correctly only as stored JSON. */
  needsTags = false;
  /** Whether an object has lost its class. */
  losesClass = false;
  private readonly holders: unknown[] = [];
  private readonly keys: (string | number)[] = [];

  constructor(private readonly reader: Reader) {}

  write(value: unknown): string {
    switch (typeof value) {
      case "string":
      case "boolean":
        return JSON.stringify(value);
      case "number":
        if (!Number.isFinite(value)) return this.tag("Number", String(value), "check the calculation, or send null", () => `"${value}"`);
        this.needsTags ||= Math.abs(value) > Number.MAX_SAFE_INTEGER;
        return this.reader.tags && Object.is(value, -0) ? "-0" : String(value);
      case "bigint":
        if (!this.reader.tags || longNumber(String(value), true) === value) return String(value);
        return this.tag("BigInt", "a BigInt", "", () => `"${value}"`);
      case "undefined":
        if (this.keys.length === 0 && !this.reader.undefinedProperties) this.refuse("undefined", "use null");
        return this.tag("undefined", "undefined", "use null");
      case "object":
        return value === null ? "null" : this.container(value);
      default:
        return this.refuse(`a ${typeof value}`, "remove it");
    }
  }

  private container(value: object): string {
    if (value instanceof JsonText || value instanceof LongDecimal) return value.text;
    const plain = this.byEngine(value);
    if (plain !== undefined) return plain;
    if (this.holders.includes(value)) this.refuse("a circular reference", "remove it");
    this.holders.push(value);
    const text = this.instance(value) ?? (Array.isArray(value) ? this.array(value) : this.properties(value));
    this.holders.pop();
    return text;
  }

  private byEngine(value: object): string | undefined {
    const { tags, converts, undefinedProperties } = this.reader;
    if (undefinedProperties || !jsonWriter.plain) return undefined;
    const text = jsonWriter.plain(value, converts && !tags ? Form.Standard : Form.Unknown);
    if (text !== undefined || !tags) return text;
    const stored = jsonWriter.plain(value, Form.Stored);
    this.needsTags ||= stored !== undefined;
    return stored;
  }

  /** Writes an object by the rules of its class, or returns undefined if its members suffice. */
  private instance(value: { toJSON?: unknown }): string | undefined {
    const { tags, converts } = this.reader;
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Date.prototype && (tags || !converts)) {
      return this.tag("Date", "a Date", "call toISOString, and read it with z.coerce.date()", () => JSON.stringify(value));
    }
    if (typeof value.toJSON === "function") {
      if (!(transparent in value)) this.dropClass(value);
      const loss = lossOf(value);
      if (loss) this.refuse(...loss);
      const data = (value.toJSON as (key: string) => unknown)(String(this.keys.at(-1) ?? ""));
      if (data !== value) return this.write(data);
    }
    const type = collectionOf(value);
    if (type) {
      const advice = `convert it with ${type === "Map" ? "Object.fromEntries" : "Array.from"}`;
      return this.tag(type, `${type.startsWith("I") ? "an" : "a"} ${type}`, advice, () => this.write(Array.from(value as Iterable<unknown>)));
    }
    if (!isPlain(value)) {
      if (classOf(value) === "Promise") this.refuse("a promise", "add await");
      this.dropClass(value);
      if (!Array.isArray(value) && hidesData(value)) this.refuse(`the private data of ${describeObject(value)}`, "convert it to plain data, or give it a toJSON method");
    }
    return undefined;
  }

  private array(items: unknown[]): string {
    const last = Object.keys(items).at(-1);
    if (last !== undefined && !(/^\d+$/.test(last) && Number(last) < items.length)) {
      this.refuse(`the property "${last}" of an array`, "use an object, or copy the items with Array.from");
    }
    const parts: string[] = [];
    for (let i = 0; i < items.length; i++) {
      this.keys.push(i);
      parts.push(this.write(items[i]));
      this.keys.pop();
    }
    return `[${parts.join()}]`;
  }

  private properties(object: object): string {
    const escaped = this.reader.tags && Object.hasOwn(object, "$weir");
    const parts: string[] = [];
    for (const [key, value] of Object.entries(object)) {
      if (value === undefined && !this.reader.undefinedProperties) continue;
      this.keys.push(key);
      const text = this.write(value);
      this.keys.pop();
      parts.push(escaped ? `[${JSON.stringify(key)},${text}]` : `${JSON.stringify(key)}:${text}`);
    }
    return escaped ? this.tag("Object", "an object", "", () => `[${parts.join()}]`) : `{${parts.join()}}`;
  }

  /** Writes a tag, or fails with what and advice if the reader has no tags. */
  private tag(type: string, what: string, advice: string, data?: () => string): string {
    if (!this.reader.tags) this.refuse(what, advice);
    this.needsTags = true;
    return data ? `{"$weir":"${type}","value":${data()}}` : `{"$weir":"${type}"}`;
  }

  private dropClass(value: object): void {
    this.losesClass = true;
    if (this.reader.converts) return;
    this.refuse(describeObject(value), `convert it to plain data${this.reader.tags ? ", or give the state or input a schema that rebuilds it" : ""}`);
  }

  private refuse(what: string, advice: string): never {
    throw new TypeError(`JSON cannot represent ${what} at ${pathOf(this.keys)}; ${advice}`);
  }
}

/** The reader of a value that leaves the module. */
export const outside: Reader = { converts: true };

export const writeJson = (value: unknown, reader: Reader) => new Writer(reader).write(value);
