// StateFun's primitive types, which are Protobuf messages with one field. An empty message is the
// zero value. Both functions return undefined if the message has another type.
import { Format, type Host } from "./host.ts";

export function unwrapInteger(host: Host): bigint | undefined {
  const type = host.valueType();
  const long = type === "io.statefun.types/long";
  if (!long && type !== "io.statefun.types/int") return undefined;
  const data = host.input(Format.Bytes) as Uint8Array;
  const view = new DataView(data.buffer);
  if (data.length === 0) return 0n;
  if (long && data.length === 9 && data[0] === 0x09) return view.getBigInt64(1, true);
  if (!long && data.length === 5 && data[0] === 0x0d) return BigInt(view.getInt32(1, true));
  throw new TypeError(`the value is not an ${type}`);
}

export function unwrapString(host: Host): string | undefined {
  const type = host.valueType();
  if (type !== "io.statefun.types/string") return undefined;
  const data = host.input(Format.Bytes) as Uint8Array;
  if (data.length === 0) return "";
  const start = data.subarray(0, 6).findIndex((byte, i) => i > 0 && byte < 0x80) + 1;
  const length = data.subarray(1, start).reduceRight((n, byte) => n * 128 + (byte & 0x7f), 0);
  if (data[0] !== 0x0a || start + length !== data.length) throw new TypeError(`the value is not an ${type}`);
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(data.subarray(start));
}
