const compactFormat = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const dateFormat = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
const round = (n: number): number => (Math.abs(n) >= 100 ? Math.round(n) : Number(n.toPrecision(2)));

export const count = (n: number): string => n.toLocaleString("en");
export const compact = (n: number): string => compactFormat.format(Math.round(n * 100) / 100);
export const rate = (n: number): string => `${compact(n)}/s`;
export const percent = (share: number): string => (share > 0 && share < 0.005 ? "<1%" : `${Math.round(share * 100)}%`);
export const plural = (n: number, noun: string): string => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
export const sentence = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);
export const sum = <T>(items: T[], value: (item: T) => number): number =>
  items.reduce((total, item) => total + value(item), 0);

export function bytes(n: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${round(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

const units = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
] as const;

export function duration(millis: number): string {
  const [unit, size] = units.find(([, size]) => Math.abs(millis) >= size) ?? ["ms", 1];
  return `${round(millis / size)} ${unit}`;
}

/** Formats a local time, with its date unless that is today. */
export function time(at: string | number): string {
  const date = new Date(at),
    now = new Date();
  const clock = date.toTimeString().slice(0, 8);
  if (date.toDateString() === now.toDateString()) return clock;
  return `${dateFormat.format(date)}${date.getFullYear() === now.getFullYear() ? "" : ` ${date.getFullYear()}`}, ${clock}`;
}

/** Summarizes an error or a value. The message of a validation error, for one, spans many lines. */
export function oneLine(text: string, limit = 200): string {
  const [message = ""] = text.slice(0, 20 * limit).split(/\n\s*(?:at |goroutine \d|wasm stack trace|Traceback )/);
  const characters = [...message.replace(/\s+/g, " ").trim()];
  return characters.slice(0, limit).join("") + (characters.length > limit ? "…" : "");
}
