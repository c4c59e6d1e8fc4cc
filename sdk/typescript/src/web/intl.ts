// The part of Intl that functions have, and the toLocale methods that use it.
import type { Formatters } from "../locale.ts";
import { defineMissing } from "../missing.ts";
import { dateTimeFormat } from "./date-format.ts";
import { numberFormat } from "./number-format.ts";
import { choose, type Options, resolveLocale, supportedLocalesOf } from "./options.ts";
import type { Zones } from "./primitives.ts";

/** Returns a constructor that also works without new, as those of Intl do. */
function constructorOf<T extends object>(create: (locales: unknown, options?: Options) => T) {
  function Formatter(locales?: unknown, options?: Options): T {
    return Object.setPrototypeOf(create(locales, options), Formatter.prototype as object) as T;
  }
  return Object.assign(Formatter, { supportedLocalesOf });
}

function listFormat(locales: unknown, options: Options = {}) {
  resolveLocale(locales);
  const { type, style = "long" } = choose(options, { type: ["conjunction", "disjunction"], style: ["long", "short", "narrow"] } as const);
  const word = type === "disjunction" ? "or " : { long: "and ", short: "& ", narrow: "" }[style];
  return {
    format([...items]: Iterable<string> = []): string {
      if (items.length > 1) items.push(word + items.pop()!);
      return items.join(items.length === 2 && word ? " " : ", ");
    },
  };
}

function collator(locales: unknown, options?: Options) {
  return { compare: (a: string, b: string) => String(a).localeCompare(b, locales as string, options) };
}

/** Without it, luxon would silently start the weeks of every locale on Monday. */
class Locale {
  readonly baseName: string;
  readonly language = "en";
  readonly region?: string;

  constructor(tag: string, options: Options = {}) {
    choose(options, Object.fromEntries(Object.keys(options).map((name) => [name, []])));
    this.baseName = resolveLocale(tag);
    this.region = this.baseName.split("-")[1];
  }

  get weekInfo() {
    return { firstDay: 7, weekend: [6, 7], minimalDays: 1 };
  }

  toString(): string {
    return this.baseName;
  }
}

const absent = ["DisplayNames", "DurationFormat", "PluralRules", "RelativeTimeFormat", "Segmenter", "getCanonicalLocales", "supportedValuesOf"];

export function createIntl(zones: Zones): object {
  const intl = {
    DateTimeFormat: constructorOf((locales, options) => dateTimeFormat(zones, locales, options)),
    NumberFormat: constructorOf(numberFormat),
    ListFormat: constructorOf(listFormat),
    Collator: constructorOf(collator),
    Locale,
  };
  for (const name of absent) defineMissing(intl, "Intl", name);
  return intl;
}

export function createFormatters(zones: Zones): Formatters {
  return {
    date: (date, defaults, locales, options) => dateTimeFormat(zones, locales, options, defaults).format(date),
    number: (n, locales, options) => numberFormat(locales, options).format(n),
  };
}
