// The locale-sensitive methods of the sandbox and the harness. The engine has no locale data and
// would ignore their arguments, so these either honour them or throw.

/** A property to replace. */
export type Patch = [owner: object, name: string, value: unknown];

type Method = (this: never, ...args: never[]) => unknown;

function unsupported(method: string, advice: string): never {
  throw new RangeError(`${method} does not support this locale or these options, because functions have no Intl; ${advice}`);
}

function isEmpty(argument: unknown): boolean {
  return argument === undefined || (typeof argument === "object" && Object.values(argument ?? [0]).every((v) => v === undefined));
}

function withoutArguments(owner: object, name: string, advice: string, format: Method): Patch {
  function method(this: never, locales?: unknown, options?: unknown) {
    return isEmpty(locales) && isEmpty(options) ? format.call(this) : unsupported(name, advice);
  }
  return [owner, name, method];
}

const pad = (n: number, width = 2) => String(n).padStart(width, "0");
const day = (d: Date) => `${pad(d.getUTCMonth() + 1)}/${pad(d.getUTCDate())}/${pad(d.getUTCFullYear(), 4)}`;
const time = (d: Date) =>
  `${pad(d.getUTCHours() % 12 || 12)}:${pad(d.getUTCMinutes())}:${pad(d.getUTCSeconds())} ${d.getUTCHours() < 12 ? "AM" : "PM"}`;

function datePatch(name: string, format: (date: Date) => string): Patch {
  return withoutArguments(Date.prototype, name, "use toISOString or the getUTC methods", function (this: Date) {
    return Number.isNaN(this.getTime()) ? "Invalid Date" : format(this);
  });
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
const accents = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0327\u0328\u0304";
const weights = Array.from({ length: 128 }, (_, code) => ascii.indexOf(String.fromCharCode(code).toLowerCase()) + 1);

/** Returns a text that sorts by letters, then accents, then case. Other characters sort last, by code. */
function sortKey(text: string, exact: boolean): string {
  let letters = "";
  let marks = "";
  let cases = "";
  for (const char of text.normalize("NFD")) {
    const accent = accents.indexOf(char);
    marks += String.fromCharCode(accent + 2);
    if (accent >= 0) continue;
    const weight = weights[char.charCodeAt(0)];
    if (!weight && exact) unsupported("localeCompare", `omit the locale to sort ${JSON.stringify(char)} by its code`);
    letters += weight ? String.fromCharCode(weight) : `\x7f${char.toLowerCase()}`;
    cases += char === char.toLowerCase() ? "0" : "1";
  }
  return `${letters}\0${marks}\0${cases}`;
}

function comparePatch(commonPrefix: (a: string, b: string) => number): Patch {
  function localeCompare(this: string, other: string, locales?: string | string[], options?: unknown) {
    const exact = locales !== undefined && !isEmpty(locales);
    if ((exact && !/^en(-[a-z]{2})?$/i.test(String(locales))) || (options !== undefined && !isEmpty(options))) {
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
    const left = sortKey(a, exact);
    const right = sortKey(b, exact);
    return left < right ? -1 : left > right ? 1 : 0;
  }
  return [String.prototype, "localeCompare", localeCompare];
}

/** Returns the replacements. commonPrefix may return less than the length of the common prefix. */
export function localePatches(commonPrefix: (a: string, b: string) => number): Patch[] {
  const lists = [Array.prototype, Object.getPrototypeOf(Uint8Array.prototype)] as { toLocaleString: Method }[];
  function digits(this: number | bigint) {
    return this.toString();
  }
  return [
    datePatch("toLocaleDateString", day),
    datePatch("toLocaleTimeString", time),
    datePatch("toLocaleString", (date) => `${day(date)}, ${time(date)}`),
    withoutArguments(Number.prototype, "toLocaleString", "use toFixed", digits),
    withoutArguments(BigInt.prototype, "toLocaleString", "use toString", digits),
    ...lists.map((owner) => withoutArguments(owner, "toLocaleString", "use join", owner.toLocaleString)),
    casePatch("toLocaleLowerCase", (text) => text.toLowerCase()),
    casePatch("toLocaleUpperCase", (text) => text.toUpperCase()),
    comparePatch(commonPrefix),
  ];
}
