// The values of JSON numbers that a double would round.
import { rules } from "../edition.ts";
import { digitsOf } from "../numbers.ts";

/** Which long numbers this instance has met. Most meet none, and skip the searches for them. */
export const met = { decimal: false, integer: false };

/** Reports whether a token counts as a double although its last digit may change. See IsFloat in sdk/abi. */
function isShortFraction(token: string): boolean {
  const size = Math.abs(Number(token));
  return size >= 2 ** -1022 && size < 1e6 && digitsOf(token).length <= 17;
}

/** Reports whether a token spells a double. Some programs print more digits than needed, as in 0.100000000000000006. */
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
    met.decimal = true;
    Object.freeze(this);
  }

  toString(): string {
    return this.text;
  }

  /** Makes JSON.stringify write the number. */
  toJSON(): unknown {
    const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
    if (!rawJSON) throw new TypeError(`JSON.stringify needs Node.js 21 or later to write ${this.text}; upgrade it, or use String(x)`);
    return rawJSON(this.text);
  }

  toFixed(places?: number): string {
    return this.format((n) => n.toFixed(places));
  }

  toPrecision(digits?: number): string {
    return this.format((n) => n.toPrecision(digits));
  }

  toExponential(places?: number): string {
    return this.format((n) => n.toExponential(places));
  }

  /** Throws if the result needs more digits than a number has. */
  private format(print: (n: number) => string): string {
    const text = print(Number(this.text));
    return /^\d{0,15}$/.test(text.replace(/e.*|[-.]/g, "").replace(/^0+/, "")) ? text : print(this.valueOf());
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
  if (/[.e]/i.test(token)) return isShortFraction(token) ? Number(token) : new LongDecimal(token);
  met.integer = true;
  return stored && String(Number(token)) === token ? Number(token) : BigInt(token);
}

/** Adds the fix to the error of code that took a long integer for a number. */
export function explainBigInt(error: unknown): void {
  if (error instanceof TypeError && /mix BigInt|BigInt (value )?to (a )?number|serialize a BigInt|BigInt are forbidden/.test(error.message) && rules().exactJson) {
    error.message += "; a JSON integer of 2^53 or more is a bigint, so use BigInt arithmetic, String(x) for its digits, or Number(x) to round it";
  } else if (error instanceof TypeError && met.integer && /(^|\.to(Fixed|Precision|Exponential) is )not a function$/.test(error.message)) {
    error.message += "; if this is a method of numbers, note that a JSON integer of 2^53 or more is a bigint, and Number(x) rounds it";
  }
}
