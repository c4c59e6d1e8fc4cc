// CryptoKey, and its conversion from and to the raw, JWK and SPKI formats.
import { type Algorithm, type AlgorithmId, hashName, signatureAlgorithm, unsupported } from "./algorithms.ts";
import { bytesOf, concat, fromBase64Url, toBase64Url } from "./bytes.ts";
import type { Cryptography, Jwk } from "./primitives.ts";
import { curves, pointSpki, rsaSpki } from "./spki.ts";

/** The secret or the SPKI of each key. It is not a property, so that logs do not show it. */
const materials = new WeakMap<object, Uint8Array>();

export class CryptoKey {
  constructor(
    readonly type: "secret" | "public" | "private",
    readonly extractable: boolean,
    readonly algorithm: Algorithm,
    readonly usages: string[],
  ) {
    // Without enumerable properties, storing a key as JSON throws instead of losing its bytes.
    for (const name of Object.keys(this)) Object.defineProperty(this, name, { enumerable: false, writable: false });
  }

  get [Symbol.toStringTag](): string {
    return "CryptoKey";
  }
}

export function materialOf(host: Cryptography, key: CryptoKey): Uint8Array {
  if (key?.type === "private") unsupported("private keys");
  const material = materials.get(key) ?? host.foreignKey?.(key);
  if (!material) throw new TypeError("expected a CryptoKey; await the result of crypto.subtle.importKey");
  return material;
}

function invalid(reason: string): never {
  throw new DOMException(`invalid key: ${reason}`, "DataError");
}

/** Returns the members that a JWK for the algorithm has. */
function jwkHeader({ name, hash, namedCurve: crv }: Algorithm): Jwk {
  if (name === "Ed25519") return { kty: "OKP", crv: name, alg: name };
  if (name === "ECDSA") {
    if (crv === undefined) throw new TypeError("ECDSA needs a namedCurve");
    if (!curves.has(crv)) unsupported(`the curve ${crv}`, "use P-256, P-384 or P-521");
    return { kty: "EC", crv, alg: crv === "P-521" ? "ES512" : `ES${crv.slice(2)}` };
  }
  const bits = hashName(hash).slice(4);
  return name === "HMAC" ? { kty: "oct", alg: `HS${bits}` } : { kty: "RSA", alg: `${name === "RSA-PSS" ? "PS" : "RS"}${bits}` };
}

function member(jwk: Jwk, name: "k" | "n" | "e" | "x" | "y"): Uint8Array {
  try {
    return fromBase64Url(jwk[name]!);
  } catch {
    invalid(`"${name}" of the JWK must be base64url`);
  }
}

function pointOf(jwk: Jwk): Uint8Array {
  const size = curves.get(jwk.crv!)?.size;
  if (!size) return member(jwk, "x");
  // Some issuers drop the leading zeros of a coordinate, or add one for the sign.
  const coordinate = (digits: Uint8Array) => {
    if (digits.subarray(0, -size).some(Boolean)) invalid(`a coordinate is too large for ${jwk.crv}`);
    return concat(new Uint8Array(size), digits).subarray(-size);
  };
  return concat([4], coordinate(member(jwk, "x")), coordinate(member(jwk, "y")));
}

function fromJwk(jwk: Jwk, want: Jwk, extractable: boolean, usages: string[]): Uint8Array {
  if (typeof jwk !== "object" || !jwk) throw new TypeError("a JWK must be an object; parse its JSON first");
  const alg = jwk.alg === "EdDSA" ? "Ed25519" : (jwk.alg ?? want.alg);
  for (const [name, got] of [["kty", jwk.kty], ["crv", want.crv && jwk.crv], ["alg", alg]] as const) {
    if (got !== want[name]) invalid(`"${name}" of the JWK is ${got}, but the algorithm needs ${want[name]}`);
  }
  const allowed = jwk.key_ops ?? usages;
  if (usages.length > 0 && (jwk.use ?? "sig") !== "sig") invalid(`"use" of the JWK is not "sig"`);
  if (!Array.isArray(allowed) || new Set(allowed).size < allowed.length || !usages.every((usage) => allowed.includes(usage))) {
    invalid(`"key_ops" of the JWK must list each usage once`);
  }
  if (jwk.ext === false && extractable) invalid("the JWK is not extractable");
  if (want.crv) return pointSpki(want.crv, pointOf(jwk));
  return want.kty === "oct" ? member(jwk, "k") : rsaSpki(member(jwk, "n"), member(jwk, "e"));
}

function fromBytes(format: string, data: Uint8Array, { kty, crv }: Jwk): Uint8Array {
  if (format === (kty === "oct" ? "raw" : "spki")) return data.slice();
  if (format !== "raw" || !crv) unsupported(`the format ${format} for this algorithm`, "use jwk");
  if (kty === "EC" && (data[0] === 2 || data[0] === 3)) unsupported("compressed points", "use the uncompressed form");
  return pointSpki(crv, data);
}

function secretAlgorithm({ name, hash, length }: Algorithm, secret: Uint8Array) {
  if (secret.length === 0) invalid("an HMAC key cannot be empty");
  if (length !== undefined && length !== secret.length * 8) invalid(`it has ${secret.length * 8} bits, not ${length}`);
  return { name, hash: { name: hashName(hash) }, length: secret.length * 8 };
}

function publicAlgorithm({ name, hash }: Algorithm, jwk: Jwk | undefined, { kty, crv }: Jwk) {
  if (!jwk || jwk.kty !== kty || jwk.crv !== crv) invalid(`the data is not a valid ${crv ?? kty} public key`);
  if (crv) return kty === "EC" ? { name, namedCurve: crv } : { name };
  const [n, publicExponent] = [member(jwk, "n"), member(jwk, "e")];
  const modulusLength = n.length * 8 + 24 - Math.clz32(n[0]!);
  const e = publicExponent.reduce((value, byte) => value * 256 + byte, 0);
  if (modulusLength < 1024 || modulusLength > 8192) unsupported(`RSA keys of ${modulusLength} bits`, "use 1024 to 8192");
  if (e < 3 || e >= 2 ** 31 || e % 2 === 0) unsupported(`the RSA exponent ${e}`, "use 65537");
  return { name, modulusLength, publicExponent, hash: { name: hashName(hash) } };
}

export function importKey(host: Cryptography, format: string, data: unknown, id: AlgorithmId, extractable: boolean, uses: string[]) {
  const algorithm = signatureAlgorithm(id);
  const header = jwkHeader(algorithm);
  const secret = algorithm.name === "HMAC";
  if (format === "pkcs8" || (data as Jwk | undefined)?.d !== undefined) unsupported("private keys");
  if (typeof uses !== "object") throw new TypeError('the usages of a key must be an array, such as ["verify"]');
  const usages = [...new Set(uses)];
  const allowed = secret ? ["sign", "verify"] : ["verify"];
  if (usages.some((usage) => !allowed.includes(usage)) || (secret && usages.length === 0)) {
    throw new DOMException(`the usages of this key must be ${allowed.join(" or ")}`, "SyntaxError");
  }
  const material = format === "jwk" ? fromJwk(data as Jwk, header, extractable, usages) : fromBytes(format, bytesOf(data), header);
  const described = secret ? secretAlgorithm(algorithm, material) : publicAlgorithm(algorithm, host.describeKey(material), header);
  const key = new CryptoKey(secret ? "secret" : "public", Boolean(extractable), described, usages);
  materials.set(key, material);
  return key;
}

export function exportKey(host: Cryptography, format: string, key: CryptoKey): Uint8Array | Jwk {
  const material = materialOf(host, key);
  if (!key.extractable) throw new DOMException("the key is not extractable", "InvalidAccessError");
  const { kty, alg } = jwkHeader(signatureAlgorithm(key.algorithm));
  if (format === (kty === "oct" ? "raw" : "spki")) return material;
  const jwk: Jwk = kty === "oct" ? { kty, k: toBase64Url(material) } : host.describeKey(material)!;
  if (format === "jwk") return { key_ops: [...key.usages], ext: true, ...jwk, ...(kty !== "EC" && { alg }) };
  return format === "raw" && jwk.crv ? pointOf(jwk) : unsupported(`the format ${format} for this key`, "use jwk");
}
