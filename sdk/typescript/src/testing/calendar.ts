// The bounds of calendar windows, from the time zone data that Node.js includes.
import type { Windows } from "../host.ts";

// Saved now, because handlers run without the APIs that the sandbox lacks.
const { DateTimeFormat } = Intl;
const day = 86_400_000;
const meanMonth = 2_629_746_000;
const lengths = { day: [1, 0], week: [7, 0], month: [0, 1], quarter: [0, 3], year: [0, 12] } as const;

/** Converts between times and the numbers of days, weeks or other units since 1970. */
export class Calendar {
  private readonly format: Intl.DateTimeFormat;
  private readonly days: number;
  private readonly months: number;
  private readonly offset: number;

  constructor({ unit = "day", zone = "", offset }: Windows) {
    this.format = new DateTimeFormat("en-US", { timeZone: zone, timeZoneName: "longOffset" });
    const resolved = this.format.resolvedOptions().timeZone;
    // Unlike the server, Intl ignores case, and accepts offsets and abbreviations such as PST.
    const miscased = resolved !== zone && resolved.toLowerCase() === zone.toLowerCase();
    const abbreviated = /^[A-Z]{2}T$/.test(zone) && !/^([CEMW]ET|[EHM]ST|GMT|UCT)$/.test(zone);
    if (miscased || abbreviated || /(^|\/)[^A-Z]/.test(zone)) {
      throw new RangeError(`unknown time zone "${zone}"; use an IANA name such as Europe/Berlin or UTC`);
    }
    [this.days, this.months] = lengths[unit];
    this.offset = offset;
  }

  /** A repeated local time means its first occurrence, and a skipped one moves forward by the gap. */
  start(pane: number): number {
    const first = this.days === 7 ? -2 : 1; // 1970 began on a Thursday
    const local = Date.UTC(1970, pane * this.months, first + pane * this.days) + this.offset;
    const [before, after] = [this.utcOffset(local - day), this.utcOffset(local + day)];
    return local - ([before, after].find((offset) => this.utcOffset(local - offset) === offset) ?? before);
  }

  pane(time: number): number {
    let pane = Math.floor(time / (this.days * day + this.months * meanMonth));
    while (this.start(pane) > time) pane--;
    while (this.start(pane + 1) <= time) pane++;
    return pane;
  }

  date(time: number): string {
    return new Date(time + this.utcOffset(time)).toISOString().slice(0, 10);
  }

  private utcOffset(time: number): number {
    const [, sign, h = 0, m = 0, s = 0] = /GMT(\D)(\d+):(\d+)(?::(\d+))?/.exec(this.format.format(time)) ?? [];
    return (sign === "+" ? 1000 : -1000) * (+h * 3600 + +m * 60 + +s);
  }
}
