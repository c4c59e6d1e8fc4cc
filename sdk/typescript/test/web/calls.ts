// The inputs of main.ts. Node.js makes the keys and signatures.
import { generateKeyPairSync } from "node:crypto";
import * as jose from "jose";
import type { Call } from "./main.ts";

export const calls: Call[] = [["hmac", ""], ["hmac", "grüß"], ["money", -1234.005, "EUR"], ["money", 1e21, "jpy"], ["sign", "HS256", ""]];

for (const hash of ["SHA-1", "sha-256", "SHA-384", "SHA-512", "MD5"]) calls.push(["digest", hash, ""], ["digest", hash, "ä".repeat(50_000)]);

const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });

for (const alg of [...["HS", "RS", "PS", "ES"].flatMap((kind) => [256, 384, 512].map((bits) => kind + bits)), "EdDSA"]) {
  const secret = alg[0] === "H" && (await jose.generateSecret(alg, { extractable: true }));
  const { privateKey, publicKey } = secret ? { privateKey: secret, publicKey: secret } : alg[0] === "E" ? await jose.generateKeyPair(alg) : rsa;
  const sign = (sub: string) => new jose.SignJWT({ sub }).setProtectedHeader({ alg }).sign(privateKey);
  const [token, jwk] = [await sign("ann"), await jose.exportJWK(publicKey)];
  const unsigned = token.replace(/[^.]*$/, "");
  for (const variant of [token, unsigned, token.slice(0, -4), unsigned + (await sign("bob")).split(".")[2]]) calls.push(["jwks", variant, jwk]);
  if (secret) calls.push(["sign", alg, "k".repeat(200)], ["secret", alg]);
  else calls.push(["pem", token, await jose.exportSPKI(publicKey as jose.CryptoKey), alg]);

  const name = { HS: "HMAC", RS: "RSASSA-PKCS1-v1_5", PS: "RSA-PSS", ES: "ECDSA" }[alg.slice(0, 2)] ?? "Ed25519";
  const algorithm = jwk.crv ? { name, namedCurve: jwk.crv } : { name, hash: `SHA-${alg.slice(2)}` };
  for (const change of [{}, { use: "enc" }, { key_ops: ["sign"] }, { ext: false }, { kty: "other" }, { y: jwk.x }, { crv: "P-256" }]) {
    calls.push(["convert", { ...jwk, ...change }, algorithm, jwk.n ? "spki" : "raw"]);
  }
}

const zones = "UTC Europe/Berlin america/new_york Asia/Kolkata Australia/Lord_Howe Europe/London Pacific/Apia Etc/GMT+5 Mars/Base";
for (const zone of zones.split(" ")) {
  calls.push(["zone", zone, [-1e14, -3e12, -1, 0, 1711846799999, 1711846800000, 1e13]]);
  // These include skipped and repeated local times, noon and midnight.
  for (const local of ["2024-03-31T02:30", "2024-11-03T01:30", "2011-12-30T12:00", "2060-07-01T00:00"]) {
    for (const library of ["luxon", "parse", "dayjs", "dateFnsTz", "dateFns"] as const) calls.push([library, zone, local]);
  }
}
