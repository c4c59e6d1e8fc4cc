// Keys are arbitrary bytes. The console holds them in the CLI's notation: a printable key stands
// for itself, and any other key is in double quotes with \xHH escapes.

const escaped = /^"(?=.*\\x)(?:[^"\\]|\\x[0-9a-fA-F]{2})*"$/;
const unprintable = /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/u;
const utf8 = (text: string): number[] => [...new TextEncoder().encode(text)];

export const hex = (byte: number): string => byte.toString(16).padStart(2, "0");
export const fromBase64 = (text: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

/** Returns the notation of a key in an API response. */
export function formatKey({ key, keyBytes }: { key: string; keyBytes?: string }): string {
  if (!keyBytes && !unprintable.test(key) && key.trim() === key && !escaped.test(key)) return key;
  const characters = Array.from(keyBytes ? fromBase64(keyBytes) : utf8(key), (byte) => {
    const character = String.fromCharCode(byte);
    return /[^!-~]|["'\\]/.test(character) ? `\\x${hex(byte)}` : character;
  });
  return `"${characters.join("")}"`;
}

/** Escapes the characters of users' text that are invisible or reorder it. Line breaks stay only in `lines`. */
export const visible = (text: string, lines = false): string =>
  text.replace(new RegExp(unprintable, "gu"), (c) =>
    lines && c === "\n" ? c : `\\u{${c.codePointAt(0)?.toString(16) ?? ""}}`,
  );

/** Percent-encodes the bytes that a key's notation stands for. */
export function encodeKey(notation: string): string {
  if (!escaped.test(notation)) return encodeURIComponent(notation);
  return encodeURIComponent(notation.slice(1, -1)).replaceAll("%5Cx", "%");
}

/** Returns the bytes that a key's notation stands for, in base64. */
export const keyToBase64 = (notation: string): string =>
  btoa(encodeKey(notation).replace(/%(..)/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 16))));
