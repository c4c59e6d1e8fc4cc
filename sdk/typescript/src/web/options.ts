// The arguments and results that all Intl formatters share.

export type Options = Record<string, unknown>;

export interface Part {
  type: string;
  value: string;
}

export const join = (parts: Part[]) => parts.map((part) => part.value).join("");

export function unsupported(what: string, advice = "see weir help typescript-runtime"): never {
  throw new RangeError(`Intl does not support ${what} in functions; ${advice}`);
}

const english = /^en(-US)?$/i;
const listOf = (locales: unknown = []) => [locales].flat().map(String);

/** Returns the first locale. A later one is no fallback, because Node.js would use the first. */
export function resolveLocale(locales: unknown): string {
  const [tag = "en-US"] = listOf(locales);
  if (!english.test(tag)) unsupported(`the locale "${tag}"`, "the only locale is en-US");
  return tag.length === 2 ? "en" : "en-US";
}

export const supportedLocalesOf = (locales: unknown) => listOf(locales).filter((tag) => english.test(tag)).map(resolveLocale);

export type Choices<T extends Record<string, readonly unknown[]>> = { -readonly [K in keyof T]?: T[K][number] };

/** Returns the options that are set, and throws if one has a value that the table does not list. */
export function choose<T extends Record<string, readonly unknown[]>>(options: Options, table: T): Choices<T> {
  const chosen: Options = {};
  for (const name in table) {
    const value = options[name];
    if (value === undefined) continue;
    const allowed = table[name]!;
    if (!allowed.includes(value)) unsupported(`${name}: ${JSON.stringify(value)}`, allowed.length ? `use ${allowed.join(", ")}` : "omit it");
    chosen[name] = value;
  }
  return chosen;
}
