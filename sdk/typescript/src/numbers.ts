// JSON numbers that a double would round.

export const digitsOf = (token: string) => token.replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");

function isRounded(token: string): boolean {
  const n = Number(token);
  return /^-?\d+$/.test(token) ? !Number.isSafeInteger(n) : digitsOf(token) !== digitsOf(String(n));
}

/** Like JSON.parse, but logs a warning for a rounded number, or returns it as a string if exact is set. */
export function parseJson(text: string, exact?: boolean): unknown {
  const value: unknown = JSON.parse(text);
  let key = "$";
  const quoted = text.replace(/("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[-\d][\d.eE+-]*/g, (token, string?: string, colon?: string) => {
    if (string && colon) key = string;
    if (string || !isRounded(token)) return token;
    if (!exact && String(Number(token)) !== token) console.warn(`JSON number ${token} at ${key} is rounded; to keep its digits, wrap the schema in weir.exact`);
    return `"${token}"`;
  });
  return exact ? JSON.parse(quoted) : value;
}
