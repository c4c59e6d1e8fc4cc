// The primitives of the web APIs, implemented with Node.js.
import { Buffer } from "node:buffer";
import { constants, createHash, createHmac, createPublicKey, KeyObject, verify } from "node:crypto";
import { isCryptoKey } from "node:util/types";
import type { Cryptography, Zones } from "../web/primitives.ts";

const hashName = (size: number) => (size === 20 ? "sha1" : `sha${size * 8}`);
const publicKey = (key: Uint8Array) => createPublicKey({ key: Buffer.from(key), format: "der", type: "spki" });

export const nodeCryptography: Cryptography = {
  digest: (hash, data) => createHash(hashName(hash)).update(data).digest(),
  hmac: (hash, key, data) => createHmac(hashName(hash), key).update(data).digest(),
  describeKey(key) {
    try {
      return publicKey(key).export({ format: "jwk" });
    } catch {
      return undefined;
    }
  },
  verify(hash, saltLength, key, signature, data) {
    const pss = saltLength ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength } : {};
    return verify(hash ? hashName(hash) : null, data, { key: publicKey(key), dsaEncoding: "ieee-p1363", ...pss }, signature);
  },
  foreignKey(key) {
    if (!isCryptoKey(key)) return undefined;
    return key.type === "secret" ? KeyObject.from(key).export() : KeyObject.from(key).export({ format: "der", type: "spki" });
  },
};

const { DateTimeFormat } = Intl;
const zones = new Map<string, { id: string; formats: Intl.DateTimeFormat[] } | undefined>();

function openZone(timeZone: string) {
  if (!/^[a-z]/i.test(timeZone)) return undefined; // only newer versions of Node.js accept offsets
  try {
    const styles = ["longOffset", "short", "long"] as const;
    const formats = styles.map((timeZoneName) => new DateTimeFormat("en-US", { timeZone, timeZoneName, day: "numeric" }));
    return { id: formats[0]!.resolvedOptions().timeZone, formats };
  } catch {
    return undefined;
  }
}

export const nodeZones: Zones = (name, unixSeconds) => {
  if (!zones.has(name)) zones.set(name, openZone(name));
  const zone = zones.get(name);
  if (!zone) return undefined;
  const [gmt = "", ...names] = zone.formats.map((format) => format.format(unixSeconds * 1000).replace(/^\d+, /, ""));
  const [hours = 0, minutes = 0, seconds = 0] = gmt.slice(4).split(":").map(Number);
  const [short = "", long = ""] = names.map((text) => (/^GMT[+-]/.test(text) ? "" : text));
  return { id: zone.id, offset: (gmt[3] === "-" ? -1 : 1) * (hours * 3600 + minutes * 60 + seconds), short, long };
};
