export const tenYears = 10 * 365 * 24 * 3600 * 1000;

/** Checks a delay or TTL and rounds it up to a whole millisecond. */
export function duration(what: string, ms: number): number {
  if (!(ms > 0 && ms <= tenYears)) {
    throw new RangeError(`${what} is ${ms} ms; it must be more than 0 and at most 10 years`);
  }
  return Math.ceil(ms);
}

export const noWatermark = -1;

/** The watermark after bounded input has ended: the last millisecond of 9999. */
export const endOfTime = 253402300799999;

/** Checks an event time and rounds it down to Unix milliseconds. */
export function eventMillis(time: number | Date): number {
  const ms = time instanceof Date ? time.getTime() : time;
  if (!(typeof ms === "number" && ms >= 0 && ms <= endOfTime)) {
    throw new RangeError(`event time ${ms} must be a Date or Unix milliseconds in the years 1970 to 9999`);
  }
  return Math.floor(ms);
}
