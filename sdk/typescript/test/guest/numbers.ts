import * as weir from "@weir/sdk";
import { jsonParser } from "../../src/exact/read.ts";
import { Format, JsonFlag } from "../../src/host.ts";
import { parseJson } from "../../src/numbers.ts";

weir.handle("test/decode", { input: weir.json(), states: [] }, () => {});
weir.handle("test/exact-json", { input: weir.json(weir.exact()), states: [] }, (ctx, value) => ctx.reply([value]));
weir.handle("test/exact-text", { input: weir.string, states: [] }, (ctx, text) => ctx.reply([jsonParser.parse(text, Format.Json | JsonFlag.QuoteLong)]));
weir.handle("test/reference-exact", { input: weir.string, states: [] }, (ctx, text) => ctx.reply([parseJson(text, true)]));
