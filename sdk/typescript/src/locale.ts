// The locale-sensitive methods of the sandbox and the harness. The engine has no locale data and
// would ignore their arguments, so these either honour them or throw.
import { matchesNode } from "./edition.ts";
import type { Defaults } from "./web/date-pattern.ts";
import type { Options } from "./web/options.ts";

/** A property to replace. */
export type Patch = [owner: object, name: string, value: unknown];

export function applyPatches(patches: Patch[]): void {
  for (const [owner, name, value] of patches) Object.defineProperty(owner, name, { value, writable: true, configurable: true });
}

type Format<T> = (value: T, locales: unknown, options?: Options) => string;

export interface Formatters {
  date(date: Date, defaults: Defaults, locales: unknown, options?: Options): string;
  number: Format<number | bigint>;
}

function unsupported(method: string, advice: string): never {
  throw new RangeError(`${method} does not support this locale or these options; ${advice}`);
}

function isEmpty(argument: unknown): boolean {
  return argument === undefined || (typeof argument === "object" && Object.values(argument ?? [0]).every((v) => v === undefined));
}

/** Before edition 3, a method without arguments keeps the engine's format, which existing keys and state may contain. */
function formatPatch<T>(owner: object, name: string, plain: (value: T) => string, localized: Format<T>): Patch {
  function method(this: T, locales?: unknown, options?: Options) {
    return !matchesNode() && isEmpty(locales) && isEmpty(options) ? plain(this) : localized(this, locales, options);
  }
  return [owner, name, method];
}

const pad = (n: number, width = 2) => String(n).padStart(width, "0");
const day = (d: Date) => `${pad(d.getUTCMonth() + 1)}/${pad(d.getUTCDate())}/${pad(d.getUTCFullYear(), 4)}`;
const time = (d: Date) =>
  `${pad(d.getUTCHours() % 12 || 12)}:${pad(d.getUTCMinutes())}:${pad(d.getUTCSeconds())} ${d.getUTCHours() < 12 ? "AM" : "PM"}`;

/** Returns the replacements of the methods that format dates, numbers and lists. */
export function formatPatches(formatters: Formatters): Patch[] {
  const datePatch = (name: string, defaults: Defaults, plain: (date: Date) => string) =>
    formatPatch<Date>(
      Date.prototype,
      name,
      (date) => (Number.isNaN(date.getTime()) ? "Invalid Date" : plain(date)),
      (date, locales, options) => (Number.isNaN(date.getTime()) ? "Invalid Date" : formatters.date(date, defaults, locales, options)),
    );
  const list = (items: ArrayLike<Date | undefined>, locales?: unknown, options?: Options) =>
    Array.from(items, (item) => item?.toLocaleString(locales as string, options)).join();
  const listPatch = (owner: object) => formatPatch(owner, "toLocaleString", list, list);
  return [
    datePatch("toLocaleDateString", "date", day),
    datePatch("toLocaleTimeString", "time", time),
    datePatch("toLocaleString", "both", (date) => `${day(date)}, ${time(date)}`),
    formatPatch(Number.prototype, "toLocaleString", String, formatters.number),
    formatPatch(BigInt.prototype, "toLocaleString", String, formatters.number),
    listPatch(Array.prototype),
    listPatch(Object.getPrototypeOf(Uint8Array.prototype) as Uint8Array),
  ];
}

function casePatch(name: string, convert: (text: string) => string): Patch {
  function method(this: string, locales?: string | string[]) {
    // Only these languages have case rules of their own.
    if (/^(az|el|hy|lt|tr)\b/i.test(String(locales))) unsupported(name, "replace the special letters yourself");
    return convert(String(this));
  }
  return [String.prototype, name, method];
}

// ASCII and the common accents, in the order of Unicode's default collation.
const ascii = "\t\n\v\f\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz";
/** The same with more punctuation and letters. Before edition 3, those sort last unless a locale is given. */
const latin = "\t\n\v\f\r _-‐–—,;:!¡?¿.·'‹›\"«»()[]{}§¶@*/\\&#%‰†•`^°©®+±÷×<=>|~−¢$£¥₩€₹0123456789abcdefghiıjklmnŋopqrstuvwxyzþ";
const accents = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0338\u0327\u0328\u0304\u0361";
/** Letters that Unicode does not decompose, but sorts as if it did. The tie stands for a ligature. */
const expansions: Record<string, string> = {
  "‘": "'\u0301", "’": "'\u0300", "‚": "'\u0306", "“": '"\u0301', "”": '"\u0300', "„": '"\u0306', ð: "d\u0361",
  ø: "o\u0338", ł: "l\u0338", đ: "d\u0338", ħ: "h\u0338", æ: "a\u0361e", œ: "o\u0361e", ß: "s\u0361s",
};
const expand = (char: string) => expansions[char] ?? expansions[char.toLowerCase()]!.toUpperCase();
const weights = Array.from({ length: 128 }, (_, code) => ascii.indexOf(String.fromCharCode(code).toLowerCase()) + 1);

/** Returns a text that sorts by letters, then accents, then case. Other characters sort last, by code. */
function sortKey(text: string, exact: boolean): string {
  let letters = "";
  let marks = "";
  let cases = "";
  for (const char of text.normalize("NFD").replace(exact ? /[øłđħæœßØŁĐĦÆŒðÐ‘’‚“”„]/g : /[øłđħæœßØŁĐĦÆŒ]/g, expand)) {
    const accent = accents.indexOf(char);
    marks += String.fromCharCode(accent + 2);
    if (accent >= 0) continue;
    const weight = exact ? latin.indexOf(char.toLowerCase()) + 1 : weights[char.charCodeAt(0)];
    letters += weight ? String.fromCharCode(weight) : `\x7f${char.toLowerCase()}`;
    cases += char === char.toLowerCase() ? "0" : "1";
  }
  return `${letters}\0${marks}\0${cases}`;
}

function comparePatch(commonPrefix: (a: string, b: string) => number): Patch {
  function localeCompare(this: string, other: string, locales?: string | string[], options?: unknown) {
    const hasLocale = locales !== undefined && !isEmpty(locales);
    if ((hasLocale && !/^en(-[a-z]{2})?$/i.test(String(locales))) || (options !== undefined && !isEmpty(options))) {
      unsupported("localeCompare", "omit them, or compare keys that you derive from the strings");
    }
    const a = `${this}`;
    const b = `${other}`;
    if (a === b) return 0;
    // The first difference usually decides. Sort keys would use up the fuel of a large sort.
    const at = commonPrefix(a, b);
    const x = at < a.length ? weights[a.charCodeAt(at)] : -1;
    const y = at < b.length ? weights[b.charCodeAt(at)] : -1;
    if (x && y && x !== y) return x < y ? -1 : 1;
    const exact = hasLocale || matchesNode();
    const left = sortKey(a, exact);
    const right = sortKey(b, exact);
    for (const key of exact ? [left, right] : []) {
      const unknown = key.indexOf("\x7f");
      if (unknown < 0 || unknown > commonPrefix(left, right)) continue;
      const [char] = key.slice(unknown + 1);
      throw new RangeError(`localeCompare does not support the character ${JSON.stringify(char)}; compare with < and > to sort by code`);
    }
    return left < right ? -1 : left > right ? 1 : 0;
  }
  return [String.prototype, "localeCompare", localeCompare];
}

/** Returns the replacements of String's methods. */
export function textPatches(commonPrefix: (a: string, b: string) => number): Patch[] {
  return [
    casePatch("toLocaleLowerCase", (text) => text.toLowerCase()),
    casePatch("toLocaleUpperCase", (text) => text.toUpperCase()),
    comparePatch(commonPrefix),
  ];
}
