// The algorithms of crypto.subtle, and the checks of its arguments.

export interface Algorithm {
  name: string;
  hash?: AlgorithmId;
  namedCurve?: string;
  length?: number;
  saltLength?: number;
}

export type AlgorithmId = string | Algorithm;

/** The size of each hash's sum, in bytes. */
export const hashSizes: Record<string, number> = { "SHA-1": 20, "SHA-256": 32, "SHA-384": 48, "SHA-512": 64 };

const signatures = ["HMAC", "RSASSA-PKCS1-v1_5", "RSA-PSS", "ECDSA", "Ed25519"];

export function unsupported(what: string, advice = "it has digests, HMAC and signature verification"): never {
  throw new DOMException(`crypto.subtle does not support ${what} in functions; ${advice}`, "NotSupportedError");
}

function normalize(id: AlgorithmId | undefined, kind: string, known: string[]): Algorithm {
  const algorithm = typeof id === "string" ? { name: id } : id;
  if (typeof algorithm?.name !== "string") throw new TypeError(`the ${kind} is missing; use one of ${known.join(", ")}`);
  const name = known.find((name) => name.toUpperCase() === algorithm.name.toUpperCase());
  return { ...algorithm, name: name ?? unsupported(`the ${kind} ${algorithm.name}`, `use one of ${known.join(", ")}`) };
}

export const signatureAlgorithm = (id: AlgorithmId) => normalize(id, "algorithm", signatures);
export const hashName = (id: AlgorithmId | undefined) => normalize(id, "hash", Object.keys(hashSizes)).name;
export const hashSize = (id: AlgorithmId | undefined) => hashSizes[hashName(id)]!;
