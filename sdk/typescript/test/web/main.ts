// Uses of the web APIs and of real packages. Their results must equal those in plain Node.js.
import { TZDate, tzName } from "@date-fns/tz";
import * as weir from "@weir/sdk";
import { formatInTimeZone, fromZonedTime } from "date-fns-tz";
import dayjs from "dayjs";
import timezone from "dayjs/plugin/timezone.js";
import utc from "dayjs/plugin/utc.js";
import * as jose from "jose";
import { DateTime } from "luxon";

dayjs.extend(utc);
dayjs.extend(timezone);

type KeyAlgorithm = Parameters<typeof crypto.subtle.importKey>[2];

const utf8 = (text: string) => new TextEncoder().encode(text);
const base64 = (data: ArrayBuffer) => jose.base64url.encode(new Uint8Array(data));
const sorted = (object: object) => Object.entries(object).sort(([a], [b]) => (a < b ? -1 : 1));
const topLevelKey = await crypto.subtle.importKey("raw", utf8("secret"), { name: "HMAC", hash: "SHA-1" }, false, ["sign"]);

const cases = {
  digest: async (hash: string, text: string) => base64(await crypto.subtle.digest(hash, utf8(`.${text}`).subarray(1))),
  hmac: async (text: string) => base64(await crypto.subtle.sign("hmac", topLevelKey, utf8(text))),
  sign: (alg: string, secret: string) => new jose.SignJWT({ sub: "ann" }).setProtectedHeader({ alg }).sign(utf8(secret)),
  secret: async (alg: string) => (await jose.exportJWK(await jose.generateSecret(alg, { extractable: true }))).k?.length,
  jwks: async (token: string, key: jose.JWK) => (await jose.jwtVerify(token, key.k ? key : jose.createLocalJWKSet({ keys: [key] }))).payload,

  async pem(this: void, token: string, pem: string, alg: string) {
    const key = await jose.importSPKI(pem, alg);
    return [(await jose.jwtVerify(token, key)).payload, await jose.exportSPKI(key), await jose.calculateJwkThumbprint(key)];
  },

  async convert(this: void, jwk: jose.JWK, algorithm: KeyAlgorithm, format: "raw" | "spki") {
    const bytes = await crypto.subtle.exportKey(format, await crypto.subtle.importKey("jwk", jwk, algorithm, true, ["verify"]));
    const key = await crypto.subtle.importKey(format, bytes, algorithm, true, ["verify"]);
    const exported = { ...(await crypto.subtle.exportKey("jwk", key)), ...(jwk.kty === "OKP" && { alg: "varies by version" }) };
    return [base64(bytes), key.type, key.usages, sorted(key.algorithm), sorted(exported)];
  },

  zone: (timeZone: string, times: number[]) =>
    (["long", "full"] as const).flatMap((timeStyle) => {
      const format = new Intl.DateTimeFormat("en-US", { timeZone, dateStyle: "medium", timeStyle });
      return [format.resolvedOptions().timeZone, ...times.map((time) => format.format(time))];
    }),

  luxon(this: void, zone: string, local: string) {
    const t = DateTime.fromISO(local, { zone });
    const length = t.plus({ days: 1, minutes: 1 }).diff(t, ["hours", "minutes"]);
    return [
      [t.toISO(), t.invalidReason, t.startOf("week", { useLocaleWeeks: true }).toISO(), t.toFormat("ffff ZZZZ")],
      [t.toLocaleString(DateTime.DATETIME_MED), length.toHuman(), length.toFormat("hh:mm"), t.toRelative({ base: t.minus(length.isValid ? length : 0) })],
    ];
  },

  parse: (zone: string, local: string) => DateTime.fromFormat(`May 25, 1982 ${local.slice(11)} ${zone}`, "DDD HH:mm z").toISO(),
  dayjs: (zone: string, local: string) => [dayjs.tz(local, zone).format(), dayjs.utc(local).tz(zone).format(), dayjs.tz(local, zone).startOf("day").format()],
  dateFnsTz: (zone: string, local: string) => formatInTimeZone(fromZonedTime(local, zone), zone, "yyyy-MM-dd HH:mm xxx zzz zzzz"),
  dateFns: (zone: string, local: string) => [new TZDate(`${local}Z`, zone).toISOString(), tzName(zone, new Date(`${local}Z`))],
  money: (amount: number, currency: string) => amount.toLocaleString("en-US", { style: "currency", currency }),
};

export type Call = { [K in keyof typeof cases]: [K, ...Parameters<(typeof cases)[K]>] }[keyof typeof cases];

/** Returns the result as JSON, or the name of the error. */
export async function run([name, ...args]: Call): Promise<string> {
  try {
    // Releases of Node.js differ in the space before AM and PM.
    return JSON.stringify(await Reflect.apply(cases[name], undefined, args)).replace(/\u202f(?=[AP]M)/g, " ");
  } catch (error) {
    return (error as Error).name;
  }
}

weir.workflow("test/flow", { input: weir.json<Call>() }, async (wf, call) => {
  const result = await run(call);
  await wf.call("test/echo", wf.key, result); // a replay must send the same
  return result;
});

weir.handle("test/echo", { input: weir.string }, (ctx, text) => ctx.reply(text));
weir.handle("test/web", { input: weir.json<Call>() }, weir.replying((_ctx, call) => run(call)));
