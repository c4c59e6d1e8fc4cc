//go:build typescript

package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestZodPlansMatchRealLosses(t *testing.T) { testLosses(t, &zodDialect, *lossPairs) }

func TestZodRunsFindRenamedFields(t *testing.T) { testRunLosses(t, zodDialect, zodRuns, *lossPairs/2) }

var zodDialect = dialect{
	language: "typescript", file: "main.ts", function: `pair("NAME", TYPE);`, migration: `moved("NAME", TYPE, "FORGET");`,
	isDefault: func(*shape, any) bool { return false }, // all fields are optional
	kinds: map[string]string{
		"int": "z.int()", "float": "z.number()", "string": "z.string()", "nullable": "z.int().nullable()",
		"array": "z.array(ITEM)", "record": "z.record(z.string(), ITEM)",
	},
	object: func(_ string, loose bool, fields [][2]string) (string, string) {
		return map[bool]string{false: "z.object({", true: "z.looseObject({"}[loose] + joinFields("%s: %s.optional(),", fields) + "})", ""
	},
	module: `import * as weir from "@weir/sdk";
import { z } from "zod";
weir.edition(3);
function pair(name: string, schema?: z.ZodType) {
  const codec = weir.json(schema), v = weir.value("value", codec), l = weir.list("list", codec), m = weir.map("map", weir.string, codec);
  weir.handle(name, { input: codec, states: [v, l, m] }, (ctx, x) => {
    v.set(ctx, x); l.push(ctx, x); m.set(ctx, "k", x);
    ctx.sendAfter(3_600_000, name, ctx.key, x as object);
  });
  weir.handle(name + "#touch", { input: weir.bytes, states: [v] }, (ctx) => v.set(ctx, v.get(ctx)));
  const r = weir.value(name.slice(2), codec);
  weir.handle("t/all#" + name.slice(2), { input: weir.bytes, states: [r] }, (ctx) => r.set(ctx, r.get(ctx)));
}
function moved(name: string, schema: z.ZodType, forget: string) {
  const input = weir.json(schema), from = weir.value("from", input);
  const v = IS_NEXT ? weir.migrate(weir.value("to", input), from, (old) => JSON.parse(JSON.stringify(old, (k, x) => (k === forget ? undefined : x)))) : from;
  weir.handle(name, { input, states: [v] }, (ctx, x) => v.set(ctx, x));
  weir.handle(name + "#touch", { input: weir.bytes, states: [v] }, () => {});
}
weir.handle("t/all", { input: weir.bytes, states: [weir.value("ballast", weir.string)] }, () => {});
FUNCTIONS`,
	prepare: func(dir string) error {
		packages, err := filepath.Abs("../../sdk/typescript/node_modules")
		if err != nil {
			return err
		}
		return os.Symlink(packages, filepath.Join(dir, "node_modules"))
	},
	idioms: []idiom{
		{before: "z.object({ a: z.int() })", after: "undefined", value: `{"a":1}`},
		{before: "z.object({ a: z.int() })", after: "z.looseObject({})", value: `{"a":1}`, state: "unread $.a", message: "unread $.a"},
		{before: "z.looseObject({ a: z.int().default(0) })", after: "z.looseObject({ b: z.int().default(0) })", value: `{"a":0}`},
		{before: "z.object({ a: z.int() })", after: "z.preprocess((x: any) => ({ b: x.b ?? x.a }), z.looseObject({ b: z.int() }))", value: `{"a":1}`},
		{before: "z.preprocess((x) => x, z.looseObject({ a: z.int() }))", after: "z.preprocess((x) => x, z.looseObject({}))", value: `{"a":1}`, state: "unread $.a", message: "unread $.a"},
		{before: "z.object({ a: z.int() })", after: "z.record(z.string(), z.int())", value: `{"a":1}`},
		{before: "z.object({ a: z.int() })", after: "z.object({ a: z.coerce.string() })", value: `{"a":1}`, state: "changed $.a", message: "changed $.a"},
		{before: "z.object({ a: z.coerce.bigint(), b: z.int() })", after: "z.object({ a: z.coerce.bigint() })", value: `{"a":5,"b":1}`, state: "unread $.b", message: "unread $.b"},
		{before: "z.object({ a: z.coerce.date() })", after: "z.object({ a: z.coerce.date(), b: z.int().default(1) })", value: `{"a":"2026-01-02T00:00:00.000Z"}`},
		{before: "z.object({ a: z.coerce.date(), b: z.coerce.date() })", after: "z.object({ a: z.coerce.date() })", value: `{"a":0,"b":0}`, state: "unread $.b", message: "unread $.b"},
	},
}

var zodRuns = runDialect{
	workflow: `pair("NAME", TYPE);`,
	module: `import * as weir from "@weir/sdk";
import { z } from "zod";
weir.edition(3);
function pair(name: string, schema: z.ZodType) {
  weir.workflow(name, { input: weir.json(schema) }, async (wf, x) => {
    const path = wf.key.split("-")[0], text = async () => (await wf.signal("text")).bytes;
    if (path === "signal") { x = (await wf.signal("v")).json(schema); await wf.sleep(0); }
    if (path === "query") wf.onQuery("v", (v) => (v.json(schema), ""));
    if (path === "reply") x = (await wf.call("t/say", "k", await text())).json(schema);
    if (path === "child") x = (await wf.child("t/tell", await text())).json(schema);
    if (path === "update") {
      let got = false;
      wf.onUpdate("v", (v) => { x = v.json(schema); got = true; });
      await wf.condition(() => got);
    }
    await wf.signal("go");
    return x as object;
  });
}
const input = weir.bytes;
weir.handle("t/say", { input }, (c, b) => c.reply(b));
weir.handle("t/say#send", { input }, (c, b) => { const [to, key] = c.key.split(" "); c.send(to, key, b); });
weir.handle("t/say#later", { input }, (c, b) => { const [to, key] = c.key.split(" "); c.sendAfter(3_600_000, to, key, b); });
weir.workflow("t/ask", { input }, async (wf, b) => { const [to, key] = wf.key.split(" "); try { await wf.call(to, key, b); return ""; } catch (e) { return String(e); } });
weir.workflow("t/tell", { input }, async (_, b) => b);
FUNCTIONS`,
}
