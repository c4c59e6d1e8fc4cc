// The primitives of the web APIs, implemented by the server's internal/guest/stdhost.
import type { Cryptography, Jwk, Zones } from "../src/web/primitives.ts";
import { engine, features } from "./engine.ts";

features.push("web-apis");

enum Operation {
  Digest = 20,
  Hmac,
  DescribeKey,
  Verify,
  Zone,
}

function call(operation: Operation, n: number, ...buffers: Uint8Array[]): number {
  const result = engine.library(operation, n, ...buffers);
  if (result >= 0) return result;
  throw new DOMException("the server declined the operation; in FIPS mode it does no cryptography for functions", "NotSupportedError");
}

function bytes(operation: Operation, capacity: number, ...inputs: Uint8Array[]): Uint8Array {
  const out = new Uint8Array(capacity);
  return out.subarray(0, call(operation, capacity, out, ...inputs));
}

export const cryptography: Cryptography = {
  digest: (hash, data) => bytes(Operation.Digest, hash, data),
  hmac: (hash, key, data) => bytes(Operation.Hmac, hash, key, data),
  describeKey(key) {
    const text = engine.decodeText(bytes(Operation.DescribeKey, 2 * key.length, key), false);
    return text ? (JSON.parse(text) as Jwk) : undefined;
  },
  verify: (hash, saltLength, key, signature, data) =>
    call(Operation.Verify, saltLength, signature, key, hash ? cryptography.digest(hash, data) : data) === 1,
};

export const zones: Zones = (name, unixSeconds) => {
  const time = new Uint8Array(BigInt64Array.of(BigInt(unixSeconds)).buffer);
  const lines = engine.decodeText(bytes(Operation.Zone, 256, engine.encodeText(name), time), false).split("\n");
  return lines[0] ? { id: lines[0], offset: Number(lines[1]), short: lines[2]!, long: lines[3]! } : undefined;
};
