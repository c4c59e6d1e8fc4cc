// The values of JSON numbers that a double would round.
import { rules } from "../edition.ts";
import { digitsOf } from "../numbers.ts";

/** Reports whether a token spells a double. Some programs print more digits than needed, as in 0.10000000000000001. */
export function isDouble(token: string): boolean {
  const n = Number(token);
  const digits = digitsOf(token);
  if (digits === digitsOf(String(n))) return true;
  return /[.e]/i.test(token) && digits.length <= 100 && digits === digitsOf(n.toPrecision(digits.length));
}

/**
 * A JSON number with a fraction or an exponent that a `number` would round. Edition 2 reads such numbers as
 * this class, and writes them back unchanged. String(x) returns the digits, and Number(String(x)) rounds them.
 */
export class LongDecimal {
  constructor(readonly text: string) {
    if (typeof text !== "string" || !/^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i.test(text)) {
      throw new TypeError(`${JSON.stringify(text)} is not the text of a JSON number`);
    }
    Object.freeze(this);
  }

  toString(): string {
    return this.text;
  }

  toJSON(): string {
    return this.text;
  }

  /** Makes arithmetic throw instead of dropping digits. */
  valueOf(): number {
    if (isDouble(this.text)) return Number(this.text);
    throw new RangeError(`the JSON number ${this.text} does not fit a number; use String(x) for its digits, or Number(String(x)) to round it`);
  }
}

/**
 * Returns the value of a rounded token. In stored JSON, an integer that a double prints as stays a number,
 * because that is how every edition stores large numbers.
 */
export function longNumber(token: string, stored: boolean): number | bigint | LongDecimal {
  if (/[.e]/i.test(token)) return new LongDecimal(token);
  return stored && String(Number(token)) === token ? Number(token) : BigInt(token);
}

/** Adds the fix to the error of code that took a long integer for a number. */
export function explainBigInt(error: unknown): void {
  if (error instanceof TypeError && /mix BigInt|BigInt (value )?to (a )?number|serialize a BigInt|BigInt are forbidden/.test(error.message) && rules().exactJson) {
    error.message += "; a JSON integer of 2^53 or more is a bigint, so use BigInt arithmetic, String(x) for its digits, or Number(x) to round it";
  }
}
