// Chooses the order and punctuation of a date's fields in US English.
import { type Choices, choose, type Options, unsupported } from "./options.ts";

const digits = ["numeric", "2-digit"] as const;
const words = ["long", "short", "narrow"] as const;
const styles = ["full", "long", "medium", "short"] as const;

const fieldChoices = {
  weekday: words,
  era: words,
  year: digits,
  month: [...digits, ...words],
  day: digits,
  hour: digits,
  minute: digits,
  second: digits,
  fractionalSecondDigits: [1, 2, 3],
  timeZoneName: ["short", "long", "shortOffset", "longOffset"],
} as const;

const otherChoices = {
  dateStyle: styles,
  timeStyle: styles,
  hourCycle: ["h11", "h12", "h23", "h24"],
  calendar: ["gregory"],
  numberingSystem: ["latn"],
  dayPeriod: [],
} as const;

export type Fields = Choices<typeof fieldChoices>;

/** Which fields a method shows by default. "any" is the date, unless the options have a time. */
export type Defaults = "any" | "date" | "time" | "both";

const numericDate: Fields = { year: "numeric", month: "numeric", day: "numeric" };
const numericTime: Fields = { hour: "numeric", minute: "2-digit", second: "2-digit" };

const dateStyles: Record<string, Fields> = {
  full: { ...numericDate, month: "long", weekday: "long" },
  long: { ...numericDate, month: "long" },
  medium: { ...numericDate, month: "short" },
  short: { ...numericDate, year: "2-digit" },
};

const timeStyles: Record<string, Fields> = {
  full: { ...numericTime, timeZoneName: "long" },
  long: { ...numericTime, timeZoneName: "short" },
  medium: numericTime,
  short: { hour: "numeric", minute: "2-digit" },
};

function withDefaults(f: Fields, defaults: Defaults): Fields {
  const date = defaults !== "time" && (f.weekday ?? f.year ?? f.month ?? f.day);
  const time = defaults !== "date" && (f.hour ?? f.minute ?? f.second ?? f.fractionalSecondDigits);
  if (date || time) return f;
  return { ...(defaults !== "time" && numericDate), ...((defaults === "time" || defaults === "both") && numericTime), ...f };
}

const separate = (separator: string, ...parts: (string | number | false | undefined)[]) => parts.filter(Boolean).join(separator);

function datePattern({ weekday, era, year, month, day }: Fields): string | undefined {
  if ((era && !year) || (year && day && !month) || (weekday && (year ?? month) && !day)) return undefined;
  const [w, y, m, d] = [weekday && "{weekday}", year && (era ? "{year} {era}" : "{year}"), month && "{month}", day && "{day}"];
  if (!month) return separate(" ", y, d, w);
  if (month === "numeric" || month === "2-digit") return separate(", ", w, separate("/", m, d, y));
  return day ? separate(", ", w, "{month} {day}", y) : separate(" ", m, y);
}

function timePattern({ hour, minute, second, fractionalSecondDigits: fraction, timeZoneName }: Fields, hour12: boolean) {
  if ((fraction && !(minute && second)) || (hour && !minute && (second ?? (timeZoneName && !hour12)))) return undefined;
  const clock = separate(":", hour && "{hour}", minute && "{minute}", second && "{second}");
  const exact = separate(".", clock, fraction && "{fractionalSecond}");
  return separate(" ", separate("\u202f", exact, hour && hour12 && "{dayPeriod}"), timeZoneName && "{timeZoneName}");
}

/** Interprets the options of DateTimeFormat. In pattern, literal text alternates with field names. */
export function resolvePattern(options: Options, defaults: Defaults) {
  let fields = choose(options, fieldChoices);
  const { dateStyle, timeStyle, hourCycle: cycle = "h12" } = choose(options, otherChoices);
  const styled = dateStyle ?? timeStyle;
  if (styled && (Object.keys(fields).length > 0 || (dateStyle && defaults === "time") || (timeStyle && defaults === "date"))) {
    throw new TypeError("dateStyle and timeStyle cannot be combined with single fields, or with a method that omits them");
  }
  fields = styled ? { ...dateStyles[dateStyle ?? ""], ...timeStyles[timeStyle ?? ""] } : withDefaults(fields, defaults);
  const hourCycle = options.hour12 === undefined ? cycle : options.hour12 ? "h12" : "h23";
  const hour12 = hourCycle < "h2";
  if (fields.hour && !hour12) fields.hour = "2-digit";
  fields.minute &&= (fields.hour ?? fields.second) ? "2-digit" : "numeric";
  fields.second &&= fields.minute ? "2-digit" : "numeric";

  const [date, time] = [datePattern(fields), timePattern(fields, hour12)];
  const onlyWeekday = date === "{weekday}";
  // ICU has no pattern for the remaining combinations, and improvises differently in each version.
  if (date === undefined || time === undefined || (onlyWeekday && time && (!fields.hour || !fields.minute || fields.fractionalSecondDigits || fields.timeZoneName))) {
    unsupported(`a date of only ${Object.keys(choose(fields, fieldChoices)).join(", ")}`, "add the fields in between");
  }
  const pattern = separate(onlyWeekday ? " " : fields.month === "long" ? " at " : ", ", date, time).split(/[{}]/);
  const shown = styled ? choose({ dateStyle, timeStyle }, otherChoices) : choose(fields, fieldChoices);
  return { fields, hourCycle, pattern, resolved: { ...(fields.hour && { hourCycle, hour12 }), ...shown } };
}
