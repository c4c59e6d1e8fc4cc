import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { test } from "node:test";
import { Harness } from "@weir/sdk/testing";
import { Settings } from "luxon";
import { nodeZones } from "../src/testing/primitives.ts";
import { inSandbox } from "../src/testing/sandbox.ts";
import { createIntl } from "../src/web/intl.ts";
import { calls } from "./web/calls.ts";
import { run } from "./web/main.ts";

process.env.TZ = "UTC";
const ours = createIntl(nodeZones) as typeof Intl;

let seed = 1;

/** Sets about half of the options, to pseudo-random choices. */
function pick(choices: Record<string, unknown[]>): object {
  const random = (n: number) => (seed = (seed * 48271) % 0x7fffffff) % n;
  return Object.fromEntries(Object.entries(choices).flatMap(([name, values]) => (random(5) < 3 ? [[name, values[random(values.length)]]] : [])));
}

/** Checks that each result equals that of Node.js or is refused, and that not too many are refused. */
function compare(count: number, choices: Record<string, unknown[]>, use: (intl: typeof Intl, options: object) => unknown): void {
  let refused = 0;
  for (let i = 0; i < count; i++) {
    const options = pick(choices);
    const [got, want] = [ours, Intl].map((intl) => {
      try {
        return use(intl, options);
      } catch (error) {
        return /does not support/.test(String(error)) ? "refused" : (error as Error).name;
      }
    });
    if (got === "refused") refused++;
    else assert.deepEqual({ options, result: got }, { options, result: want });
  }
  assert.ok(refused < count * 0.8, `${refused} of ${count} were refused`);
}

test("DateTimeFormat agrees with Node.js", () => {
  const digits = ["numeric", "2-digit"];
  const words = ["long", "short", "narrow"];
  const styles = ["full", "long", "medium", "short"];
  const common = { hourCycle: ["h11", "h12", "h23", "h24"], timeZone: ["America/Los_Angeles", "Asia/Kathmandu"] };
  const date = { weekday: words, year: digits, month: [...digits, ...words], day: digits };
  const time = { hour: digits, minute: digits, second: digits, timeZoneName: ["short", "long", "shortOffset", "longOffset"] };
  const use = (intl: typeof Intl, options: object) => {
    const format = new intl.DateTimeFormat("en-US", options);
    // Node.js 20 has a narrow space before AM and PM, and Node.js 26 an ordinary one.
    const parts = format.formatToParts(432e5).map(({ type, value }) => [type, value.replace("\u202f", " ")]);
    return [[-1e14, 0, 1088651109012].map((time) => format.format(time)), parts, format.resolvedOptions()];
  };
  compare(1500, { ...common, ...date, ...time }, use);
  compare(1500, { ...common, ...date, ...time, era: words, fractionalSecondDigits: [1, 2, 3] }, use);
  compare(300, { ...common, dateStyle: styles, timeStyle: styles }, use);
});

test("NumberFormat and ListFormat agree with Node.js", () => {
  const numbers = [0, -0, 1, 1.005, -0.0004, 2.5, 999999.9999, 1e21, 1.5e-7, NaN, -Infinity, 2n ** 70n];
  const choices = {
    style: ["percent", "currency", "currency", "unit"],
    currency: ["eur", "JPY", "KWD", "CHF", "CAD", "XOF"],
    currencyDisplay: ["symbol", "code"],
    minimumIntegerDigits: [1, 4],
    minimumFractionDigits: [0, 1, 4],
    maximumFractionDigits: [0, 2, 20],
    useGrouping: [true, false],
    signDisplay: ["never", "always", "exceptZero", "negative"],
  };
  compare(600, choices, (intl, options) => {
    const format = new intl.NumberFormat("en", { currency: "USD", unit: "day", unitDisplay: "long", ...options });
    return numbers.map((n) => format.formatToParts(n));
  });
  compare(50, { type: ["disjunction"], style: ["short", "narrow"] }, (intl, options) =>
    ["", "a", "ab", "abc"].map((items) => new intl.ListFormat("en", options).format(items)),
  );
});

test("packages give the same results in the harness as in plain Node.js", async () => {
  const got = [];
  for (const call of calls) got.push((await new Harness().invoke("test/web", "k", call))?.text());
  Settings.resetCaches();
  for (const [i, call] of calls.entries()) assert.deepEqual([call, got[i]], [call, await run(call)]);
});

test("unsupported cryptography is refused, even with keys that Node.js made", async () => {
  const { subtle } = crypto;
  const data = new Uint8Array(16);
  const pss = { name: "RSA-PSS", hash: "SHA-256", modulusLength: 1024, publicExponent: Uint8Array.of(1, 0, 1), saltLength: 0 };
  const pair = await subtle.generateKey(pss, true, ["sign", "verify"]);
  const weak = generateKeyPairSync("rsa", { modulusLength: 512 });
  const [weakPublic, weakPrivate] = [weak.publicKey.export({ format: "jwk" }), weak.privateKey.export({ format: "jwk" })];
  for (const [message, use] of [
    [/AES-GCM/, () => subtle.importKey("raw", data, "AES-GCM", false, ["encrypt"])],
    [/private keys/, () => subtle.sign(pss, pair.privateKey, data)],
    [/private keys/, () => subtle.importKey("jwk", weakPrivate, pss, false, ["sign"])],
    [/512 bits/, () => subtle.importKey("jwk", weakPublic, pss, false, ["verify"])],
    [/without a salt/, () => subtle.verify(pss, pair.publicKey, data, data)],
  ] as const) {
    await assert.rejects(inSandbox(async () => void (await use())), { name: "NotSupportedError", message });
  }
});

test("packages replay in a workflow", async () => {
  for (const call of new Map(calls.toReversed().map((call) => [call[0], call])).values()) {
    assert.equal((await new Harness().invoke("test/flow", "k", call))?.text(), await run(call));
  }
});
