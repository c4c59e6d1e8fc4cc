// Intl.NumberFormat for US English: decimals, percentages, currencies and units of time.
import { currencyDigits, currencySymbols } from "./currencies.ts";
import { choose, join, type Options, type Part, resolveLocale, unsupported } from "./options.ts";

const counts = Array.from({ length: 21 }, (_, i) => i);

const choices = {
  style: ["decimal", "percent", "currency", "unit"],
  unit: ["year", "month", "week", "day", "hour", "minute", "second", "millisecond"],
  unitDisplay: ["long"],
  currencyDisplay: ["symbol", "code"],
  currencySign: ["standard"],
  minimumIntegerDigits: counts.slice(1),
  minimumFractionDigits: counts,
  maximumFractionDigits: counts,
  minimumSignificantDigits: [],
  maximumSignificantDigits: [],
  useGrouping: [true, false, "auto", "always"],
  signDisplay: ["auto", "never", "always", "exceptZero", "negative"],
  notation: ["standard"],
  numberingSystem: ["latn"],
  roundingMode: ["halfExpand"],
  roundingIncrement: [1],
  roundingPriority: ["auto"],
  trailingZeroDisplay: ["auto"],
} as const;

function resolve(options: Options) {
  const { style = "decimal", useGrouping = "auto", ...chosen } = choose(options, choices);
  const currency = style === "currency" ? String(options.currency).toUpperCase() : undefined;
  if (currency !== undefined && !/^[A-Z]{3}$/.test(currency)) throw new RangeError("the currency must be a code such as EUR");
  if (style === "unit" && !(chosen.unit && chosen.unitDisplay)) unsupported("this unit style", 'set unit and unitDisplay: "long"');
  const usual = currency ? currencyDigits(currency) : 0;
  const minimumFractionDigits = chosen.minimumFractionDigits ?? Math.min(usual, chosen.maximumFractionDigits ?? usual);
  const maximumFractionDigits = chosen.maximumFractionDigits ?? Math.max(minimumFractionDigits, currency || style === "percent" ? usual : 3);
  if (minimumFractionDigits > maximumFractionDigits) throw new RangeError("maximumFractionDigits is less than minimumFractionDigits");
  return {
    numberingSystem: "latn", notation: "standard", signDisplay: "auto", minimumIntegerDigits: 1,
    roundingMode: "halfExpand", roundingIncrement: 1, roundingPriority: "auto", trailingZeroDisplay: "auto",
    ...(currency && { currency, currencyDisplay: "symbol", currencySign: "standard" }),
    ...chosen, style, minimumFractionDigits, maximumFractionDigits,
    useGrouping: useGrouping === true ? "always" : useGrouping,
  };
}

/** Returns |decimal| * 10^shift, rounded half up. Like ICU, it rounds the text, so 1.005 gives 1.01. */
function scale(decimal: string, shift: number): bigint {
  const [mantissa = "", exponent = 0] = decimal.replace(/^-/, "").split("e");
  const [whole = "", fraction = ""] = mantissa.split(".");
  shift += Number(exponent) - fraction.length;
  const power = 10n ** BigInt(Math.abs(shift));
  return shift >= 0 ? BigInt(whole + fraction) * power : (BigInt(whole + fraction) + power / 2n) / power;
}

const part = (type: string, value: string): Part => ({ type, value });

function digitParts(decimal: string, o: ReturnType<typeof resolve>): Part[] {
  if (decimal === "NaN") return [part("nan", "NaN")];
  if (decimal.endsWith("Infinity")) return [part("infinity", "∞")];
  const places = o.maximumFractionDigits;
  const digits = `${scale(decimal, places + (o.style === "percent" ? 2 : 0))}`.padStart(places + o.minimumIntegerDigits, "0");
  const whole = digits.slice(0, digits.length - places);
  const fraction = digits.slice(whole.length).replace(/0+$/, "").padEnd(o.minimumFractionDigits, "0");
  const groups = o.useGrouping ? whole.split(/(?=(?:\d{3})+$)/) : [whole];
  const parts = groups.flatMap((group) => [part("group", ","), part("integer", group)]).slice(1);
  return fraction ? [...parts, part("decimal", "."), part("fraction", fraction)] : parts;
}

function decimalOf(value: unknown): string {
  if (typeof value === "bigint" || (typeof value === "string" && /^-?\d+(\.\d+)?$/.test(value))) return `${value}`;
  return Object.is(Number(value), -0) ? "-0" : `${Number(value)}`;
}

export function numberFormat(locales: unknown, options: Options = {}) {
  const o = { locale: resolveLocale(locales), ...resolve(options) };
  const formatToParts = (value: unknown): Part[] => {
    const decimal = decimalOf(value);
    const parts = digitParts(decimal, o);
    const shown = join(parts);
    if (o.style === "percent") parts.push(part("percentSign", "%"));
    if (o.style === "unit") parts.push(part("literal", " "), part("unit", /^[0,]*1$/.test(shown) ? o.unit! : `${o.unit}s`));
    if (o.currency) {
      const symbol = (o.currencyDisplay === "symbol" && currencySymbols[o.currency]) || o.currency;
      if (/[A-Z.]$/.test(symbol) && /^\d/.test(shown)) parts.unshift(part("literal", "\u00a0"));
      parts.unshift(part("currency", symbol));
    }
    const sign = o.signDisplay;
    if (sign === "never" || ((sign === "exceptZero" || sign === "negative") && !/[1-9∞]/.test(shown))) return parts;
    if (decimal.startsWith("-")) return [part("minusSign", "-"), ...parts];
    return sign === "always" || sign === "exceptZero" ? [part("plusSign", "+"), ...parts] : parts;
  };
  return {
    formatToParts,
    format: (value: unknown) => join(formatToParts(value)),
    formatRange: () => unsupported("formatRange", "format the two numbers separately"),
    resolvedOptions: () => ({ ...o }),
  };
}
