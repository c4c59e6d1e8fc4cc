// Encodes public keys as SubjectPublicKeyInfo (RFC 5280), so that the server parses only one format.
import { concat } from "./bytes.ts";

function der(tag: number, ...parts: ArrayLike<number>[]): Uint8Array {
  const body = concat(...parts);
  const n = body.length;
  return concat([tag], n < 0x80 ? [n] : n < 0x100 ? [0x81, n] : [0x82, n >> 8, n & 0xff], body);
}

const sequence = (...parts: Uint8Array[]) => der(0x30, ...parts);
const oid = (...encoded: number[]) => der(6, encoded);
const spki = (key: Uint8Array, ...algorithm: Uint8Array[]) => sequence(sequence(...algorithm), der(3, [0], key));

function integer(unsigned: Uint8Array): Uint8Array {
  const digits = unsigned.subarray(unsigned.findIndex((byte) => byte !== 0));
  return der(2, digits[0]! >= 0x80 ? [0] : [], digits);
}

/** The object identifier of each curve, and the size of a coordinate in bytes. */
export const curves = new Map([
  ["P-256", { size: 32, id: oid(0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7) }],
  ["P-384", { size: 48, id: oid(0x2b, 0x81, 4, 0, 0x22) }],
  ["P-521", { size: 66, id: oid(0x2b, 0x81, 4, 0, 0x23) }],
]);

export const rsaSpki = (n: Uint8Array, e: Uint8Array) =>
  spki(sequence(integer(n), integer(e)), oid(0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1), der(5));

export const pointSpki = (curve: string, point: Uint8Array) =>
  curve === "Ed25519" ? spki(point, oid(0x2b, 0x65, 0x70)) : spki(point, oid(0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1), curves.get(curve)!.id);
