// Intl.DateTimeFormat for US English in any time zone.
import { type Defaults, type Fields, resolvePattern } from "./date-pattern.ts";
import { join, type Options, type Part, resolveLocale, unsupported } from "./options.ts";
import type { ZoneInfo, Zones } from "./primitives.ts";

const months = "January February March April May June July August September October November December".split(" ");
const weekdays = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");

const number = (n: number, width?: string) => (width === "2-digit" ? `0${n}`.slice(-2) : `${n}`);
const word = (name: string, width?: string) => (width === "long" ? name : name.slice(0, width === "short" ? 3 : 1));

function zoneName(zone: ZoneInfo, style: string): string {
  if ((style === "short" || style === "long") && zone[style]) return zone[style];
  const long = style.startsWith("long");
  const total = Math.abs(zone.offset);
  let text = `GMT${zone.offset < 0 ? "-" : "+"}${number(Math.floor(total / 3600), long ? "2-digit" : "")}`;
  if (long || total % 3600) text += `:${number(Math.floor(total / 60) % 60, "2-digit")}`;
  return total % 60 ? `${text}:${number(total % 60, "2-digit")}` : text;
}

/** The UTC fields of local are the time in the zone. */
const writers: Record<string, (local: Date, fields: Fields, hourCycle: string, zone: ZoneInfo) => string> = {
  weekday: (local, f) => word(weekdays[local.getUTCDay()]!, f.weekday),
  era: (local, f) => word((local.getUTCFullYear() > 0 ? ["AD", "Anno Domini"] : ["BC", "Before Christ"])[+(f.era === "long")]!, f.era),
  year: (local, f) => number(Math.max(local.getUTCFullYear(), 1 - local.getUTCFullYear()), f.year),
  month: (local, { month }) =>
    month === "numeric" || month === "2-digit" ? number(local.getUTCMonth() + 1, month) : word(months[local.getUTCMonth()]!, month),
  day: (local, f) => number(local.getUTCDate(), f.day),
  hour(local, f, cycle) {
    const hours = cycle < "h2" ? 12 : 24;
    return number(local.getUTCHours() % hours || (cycle === `h${hours}` ? hours : 0), f.hour);
  },
  minute: (local, f) => number(local.getUTCMinutes(), f.minute),
  second: (local, f) => number(local.getUTCSeconds(), f.second),
  fractionalSecond: (local, f) => `${1000 + local.getUTCMilliseconds()}`.slice(1, 1 + f.fractionalSecondDigits!),
  dayPeriod: (local) => (local.getUTCHours() < 12 ? "AM" : "PM"),
  timeZoneName: (_local, f, _cycle, zone) => zoneName(zone, f.timeZoneName!),
};

export function dateTimeFormat(zones: Zones, locales: unknown, options: Options = {}, defaults: Defaults = "any") {
  const locale = resolveLocale(locales);
  const { timeZone: name = "UTC" } = options as { timeZone?: string };
  const timeZone = zones(String(name), 0)?.id;
  if (!timeZone) throw new RangeError(`Invalid time zone specified: ${name}; use an IANA name such as Europe/Berlin`);
  const { fields, hourCycle, pattern, resolved } = resolvePattern(options, defaults);

  const formatToParts = (date: Date | number = Date.now()): Part[] => {
    const millis = Math.trunc(+date);
    if (!(Math.abs(millis) <= 8.64e15)) throw new RangeError("Invalid time value");
    const zone = zones(timeZone, Math.floor(millis / 1000))!;
    const local = new Date(millis + zone.offset * 1000);
    if (Number.isNaN(+local)) unsupported("a local time outside the range of Date");
    const parts: Part[] = [];
    for (let i = 1; i < pattern.length; i += 2) {
      const type = pattern[i]!;
      if (i > 1) parts.push({ type: "literal", value: pattern[i - 1]! });
      parts.push({ type, value: writers[type]!(local, fields, hourCycle, zone) });
    }
    return parts;
  };
  const formatRange = () => unsupported("formatRange", "format the two dates separately");
  return {
    formatToParts,
    // As in Node.js 20, only the parts have a narrow space before AM and PM.
    format: (date?: Date | number) => join(formatToParts(date)).replace("\u202f", " "),
    formatRange,
    formatRangeToParts: formatRange,
    resolvedOptions: () => ({ locale, calendar: "gregory", numberingSystem: "latn", timeZone, ...resolved }),
  };
}
