import { jsonParser } from "./exact/read.ts";
import { Format, type Host, type Source } from "./host.ts";

/** The verified claims of an end user's token. */
export interface Claims {
  /** The user's ID at the issuer. */
  sub: string;
  [name: string]: unknown;
}

/** An integer that a number cannot hold becomes a string, because rounding could make two IDs equal. */
export function parseClaims(json: string): Claims {
  const exact = (token: string) => (/^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token);
  return jsonParser.parse(/[:,[]\s*-?\d{16}/.test(json) ? json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][\d.eE+-]*/g, exact) : json, Format.Json) as Claims;
}

export type Method = "POST" | "PUT" | "PATCH" | "DELETE";

/** A record for a named handler has its position in a pseudo-header: partition, offset and topic. */
export function sourceOf(host: Host): Source | undefined {
  const source = host.source();
  const bytes = source ? undefined : host.headers().find(([name]) => name === ":source")?.[1];
  if (!bytes) return source;
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const topic = new TextDecoder().decode(bytes.subarray(12));
  return { topic, partition: view.getInt32(0, true), offset: Number(view.getBigInt64(4, true)) };
}

export function encodeSource({ topic, partition, offset }: Source): Uint8Array {
  const bytes = new TextEncoder().encode("\0".repeat(12) + topic);
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  view.setInt32(0, partition, true);
  view.setBigInt64(4, BigInt(offset), true);
  return bytes;
}
