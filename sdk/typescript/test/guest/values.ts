// Checks of JSON, codecs and locales, which must have the same results in the engine and the harness.
import * as weir from "@weir/sdk";
import { consoleMethods, sandboxGlobals } from "../../src/testing/globals.ts";
import { equal, throws } from "./checks.ts";

const richCodec = weir.richJson();
const plain = weir.value("plain", weir.json());
const rich = weir.value("rich", richCodec);
const service = weir.service("pay");

function lostValues(ctx: weir.Context): void {
  const writers: ((value: weir.Payload) => void)[] = [
    (value) => plain.set(ctx, value),
    (value) => ctx.send(ctx.type, "k", value),
    (value) => ctx.sendAfter(1, ctx.type, "k", value),
    (value) => ctx.emit("out", "k", value),
    (value) => ctx.reply(value),
    (value) => ctx.complete("t", value),
    (body) => service.call(ctx, { handler: "done", body }),
  ];
  const objects = [new Map(), new (class extends Set {})(), Promise.resolve(), new Date(NaN), new ArrayBuffer(1), [1].values(), new Error("x")];
  for (const write of writers) {
    for (const value of [NaN, -Infinity, { toJSON: () => new Set() }, ...objects]) {
      throws(() => write(value), /JSON cannot represent .* at \$;/);
      throws(() => write({ ok: { a: [] }, items: [0, { "a b": value }] }), / at \$\.items\[1\]\["a b"\];/);
    }
    throws(() => write({ n: 1n }), /a BigInt at \$\.n; convert it, or use weir.richJson/);
    throws(() => write([new URLSearchParams()]), /URLSearchParams at \$\[0\]/);
  }
  plain.set(ctx, [Object.assign(new Set([1]), { toJSON: () => [1] }), new URL("http://a/"), new Uint8Array(), null]);
  equal(plain.get(ctx), [[1], "http://a/", {}, null]);
}

function richValues(ctx: weir.Context): void {
  const value = [new Map([[1n, new Set([new Date(5)])]]), -Infinity, undefined, Uint8Array.of(7), { $weir: "Set" }, { ["__proto__"]: 1 }];
  const stored =
    '[{"$weir":"Map","value":[[{"$weir":"BigInt","value":"1"},{"$weir":"Set","value":[{"$weir":"Date","value":"1970-01-01T00:00:00.005Z"}]}]]},' +
    '{"$weir":"Number","value":"-Infinity"},{"$weir":"undefined"},{"$weir":"Uint8Array","value":[7]},' +
    '{"$weir":"Object","value":[["$weir","Set"]]},{"__proto__":1}]';
  rich.set(ctx, value);
  equal([richCodec.encode(value), richCodec.encode(rich.get(ctx))], [stored, stored]);
  throws(() => rich.set(ctx, { a: [Promise.resolve()] }), /a promise at \$\.a\[0\]; add await/);
  const loop = new Set<unknown>();
  throws(() => rich.set(ctx, loop.add(loop)), /circular/);
}

function locales(): void {
  const date = new Date("2024-07-01T23:30:00Z");
  for (const call of [
    () => date.toLocaleDateString("en-GB"),
    () => date.toLocaleString(["de"]),
    () => (1234.5).toLocaleString("en-IN"),
    () => 1234n.toLocaleString("de"),
    () => [1234].toLocaleString("de"),
    () => Int32Array.of(1234).toLocaleString("de"),
    () => "i".toLocaleUpperCase("tr-TR"),
    () => "ä".localeCompare("z", "sv"),
    () => "я".localeCompare("z", "en"),
    () => "10".localeCompare("9", undefined, { numeric: true }),
  ]) {
    throws(call, /does not support (this locale or these options|the locale|the character)/);
  }
  equal([date.toLocaleString([]), [1234.5].toLocaleString(), date.getHours()], ["07/01/2024, 11:30:00 PM", "1234.5", 23]);
  equal("i".toLocaleUpperCase("en-US"), "I");
  equal(["b", "Z", "ab", "aC", "ä", "A", "a", "_"].sort((x, y) => x.localeCompare(y)).join(" "), "_ a A ä ab aC b Z");
}

weir.handle("test/values", { input: weir.bytes, states: [plain, rich] }, (ctx) => {
  for (const check of [lostValues, richValues, locales]) check(ctx);
  ctx.reply(new URLSearchParams({ passed: "a b" }));
});

weir.handle("test/apis", { input: weir.string, states: [] }, async (ctx, api) => {
  await Promise.resolve();
  if (api === "subtle") await crypto.subtle.digest("MD5", new Uint8Array());
  if (api === "Intl") new Intl.PluralRules();
  ctx.reply([...sandboxGlobals.filter((name) => !(name in globalThis)), ...consoleMethods.filter((name) => !(name in console))]);
});
