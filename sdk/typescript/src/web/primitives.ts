// What the web APIs need from their environment. The server provides it in the sandbox, and Node.js
// in the harness. All of it is synchronous and deterministic, so workflows can use it.

export interface Jwk extends Partial<Record<"kty" | "alg" | "use" | "crv" | "k" | "n" | "e" | "x" | "y" | "d", string>> {
  ext?: boolean;
  key_ops?: string[];
}

/** A hash is identified by the size of its sum in bytes, and a public key is in SPKI form. */
export interface Cryptography {
  digest(hash: number, data: Uint8Array): Uint8Array;
  hmac(hash: number, key: Uint8Array, data: Uint8Array): Uint8Array;
  /** Returns undefined if the key is invalid. */
  describeKey(key: Uint8Array): Jwk | undefined;
  /** hash is 0 for Ed25519, and saltLength is 0 except for RSA-PSS. */
  verify(hash: number, saltLength: number, key: Uint8Array, signature: Uint8Array, data: Uint8Array): boolean;
  /** Returns the bytes of a CryptoKey that Node.js made, as it does for top-level code in a test. */
  foreignKey?(key: unknown): Uint8Array | undefined;
}

export interface ZoneInfo {
  /** The canonical name. */
  id: string;
  /** Seconds east of UTC. */
  offset: number;
  /** The English names, or "" if the zone is only known by its offset. */
  short: string;
  long: string;
}

/** Describes a time zone at an instant, or returns undefined if there is no such zone. */
export type Zones = (name: string, unixSeconds: number) => ZoneInfo | undefined;
