const tenYears = 10 * 365 * 24 * 3600 * 1000;

/** Checks a delay or TTL and rounds it up to a whole millisecond. */
export function duration(what: string, ms: number): number {
  if (!(ms > 0 && ms <= tenYears)) {
    throw new RangeError(`${what} is ${ms} ms; it must be more than 0 and at most 10 years`);
  }
  return Math.ceil(ms);
}
