// crypto.subtle for the sandbox and the harness.
import { type Algorithm, type AlgorithmId, hashSize, signatureAlgorithm, unsupported } from "./algorithms.ts";
import { bytesOf } from "./bytes.ts";
import { type CryptoKey, exportKey, importKey, materialOf } from "./keys.ts";
import type { Cryptography } from "./primitives.ts";

type Method = (...args: never[]) => unknown;

function saltLengthOf({ name, saltLength }: Algorithm): number {
  if (name !== "RSA-PSS") return 0;
  // Go would accept a salt of any length.
  if (saltLength === 0) unsupported("RSA-PSS without a salt", "use a saltLength of at least 1");
  if (!(saltLength! >= 1 && saltLength! <= 1024)) throw new TypeError("RSA-PSS needs a saltLength of 1 to 1024");
  return Math.floor(saltLength!);
}

function equalInConstantTime(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.reduce((difference, byte, i) => difference | (byte ^ b[i]!), 0) === 0;
}

function methods(host: Cryptography): Record<string, Method> {
  function open(id: AlgorithmId, key: CryptoKey, usage: string) {
    const algorithm = signatureAlgorithm(id);
    const material = materialOf(host, key);
    if (key.algorithm.name !== algorithm.name || !key.usages.includes(usage)) {
      throw new DOMException(`the key was not imported to ${usage} with ${algorithm.name}`, "InvalidAccessError");
    }
    return { algorithm, material, hash: algorithm.name === "Ed25519" ? 0 : hashSize(key.algorithm.hash ?? algorithm.hash) };
  }

  return {
    digest: (id: AlgorithmId, data: unknown) => host.digest(hashSize(id), bytesOf(data)),
    importKey: importKey.bind(undefined, host),
    exportKey: exportKey.bind(undefined, host),

    generateKey(id: AlgorithmId, extractable: boolean, usages: string[]) {
      const { name, hash, length } = signatureAlgorithm(id);
      if (name !== "HMAC") unsupported("private keys");
      const size = length === undefined ? (hashSize(hash) > 32 ? 128 : 64) : Math.ceil(length / 8);
      return importKey(host, "raw", crypto.getRandomValues(new Uint8Array(size)), id, extractable, usages);
    },

    sign(id: AlgorithmId, key: CryptoKey, data: unknown) {
      const { hash, material } = open(id, key, "sign"); // only HMAC keys have this usage
      return host.hmac(hash, material, bytesOf(data));
    },

    verify(id: AlgorithmId, key: CryptoKey, signature: unknown, data: unknown) {
      const { algorithm, hash, material } = open(id, key, "verify");
      if (algorithm.name === "HMAC") return equalInConstantTime(host.hmac(hash, material, bytesOf(data)), bytesOf(signature));
      return host.verify(hash, saltLengthOf(algorithm), material, bytesOf(signature), bytesOf(data));
    },
  };
}

/** Returns crypto.subtle. Its promises are already settled, so their order is the same on every replay. */
export function createSubtle(host: Cryptography): Record<string, Method> {
  const subtle = methods(host);
  for (const name of ["encrypt", "decrypt", "deriveBits", "deriveKey", "wrapKey", "unwrapKey"]) subtle[name] = () => unsupported(name);
  for (const [name, method] of Object.entries(subtle)) {
    subtle[name] = (...args) =>
      new Promise((resolve) => {
        const result = method(...args);
        resolve(result instanceof Uint8Array ? new Uint8Array(result).buffer : result);
      });
  }
  return subtle;
}
