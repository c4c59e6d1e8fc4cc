package main

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/usererr"
)

// Both guests store and return documents, and have a workflow that passes its input on and then waits.
const (
	editionTypeScript = `import * as weir from "@weir/sdk";
const doc = weir.value("doc", weir.json<object>()), lease = weir.value("lease", weir.json<{ until: Date }>());
weir.handle("t/doc", { input: weir.json<object>() }, (ctx, v) => { if (v) doc.set(ctx, v); ctx.reply(doc.get(ctx)!); });
weir.handle("t/lease", { input: weir.string }, (ctx, action) => {
  if (action === "remind") return ctx.sendAfter(3_600_000, "t/doc", "later", [new Date(0)], { token: "reminder" });
  if (action === "cancel") return ctx.cancel("reminder");
  lease.set(ctx, { until: new Date(0) });
  ctx.reply({ expired: lease.get(ctx)!.until < new Date() });
});
weir.workflow("t/flow", { input: weir.json<object>() }, async (wf, v) => {
  const reply = await wf.call("t/doc", wf.key, v);
  await wf.signal("go");
  return reply.json();
});
weir.workflow("t/child", { input: weir.int }, async (wf, left) => left ? wf.continueAsNew(0) : wf.call("t/echo", "k", new Date(4)));
weir.workflow("t/parent", { input: weir.int }, async (wf, left) => (await wf.call("t/child", wf.key, left)).json<Date>().getTime());
weir.handle("t/echo", { input: weir.json<Date>() }, (ctx, date) => ctx.reply(date));
weir.handle("t/start", { input: weir.bytes }, (ctx, v) => ctx.send("t/flow", ctx.key, v));
weir.edition(EDITION);`

	editionGo = `package main

import (
	"encoding/json"

	weir "github.com/weir-run/weir/sdk/go"
)

var doc = weir.JSON[map[string]any]("doc")

func init() {
	weir.Handle("t/doc", func(c *weir.Call, v map[string]any) error {
		if v != nil {
			doc.Set(c, v)
		}
		return c.ReplyJSON(doc.Get(c))
	})
	weir.HandleWorkflow("t/flow", func(wf *weir.Workflow, v any) (any, error) {
		reply, err := weir.Invoke[any](wf, "t/doc", wf.Key(), v).Get()
		weir.Signal[[]byte](wf, "go").Get()
		return reply, err
	})
	weir.Handle("t/start", func(c *weir.Call, v json.RawMessage) error { c.SendJSON("t/flow", c.Key(), v); return nil })
	weir.Handle("t/float", func(c *weir.Call, v struct{ ID float64 }) error { return c.ReplyJSON(struct{ id float64 }{v.ID}) })
	weir.Handle("t/own", func(c *weir.Call, text []byte) error {
		var v any
		json.Unmarshal(text, &v)
		return c.ReplyJSON(v)
	})
	weir.Edition(EDITION)
}

func main() {}`

	exactID, roundedID = `{"id":1790000000000000001}`, `{"id":1790000000000000000}`
)

// moveToEdition2 starts a job in edition 1, calls before, and moves it with its state and a waiting run.
func moveToEdition2(t *testing.T, language, file, source string, before func(*upgradeApp)) *upgradeApp {
	project := func(edition string) *app {
		a := newApp(t, language)
		write(t, a.dir, file, strings.Replace(source, "EDITION", edition, 1))
		write(t, a.dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
		return a
	}
	a := &upgradeApp{app: *project("1")}
	a.startDev(t)
	go func() { // weir dev blocks unless its output is read
		for a.dev.lines.Scan() {
		}
	}()
	a.want(t, roundedID, "invoke", "t/doc", "ann", exactID)
	a.weir(t, "invoke", "t/start", "old", exactID)
	before(a)
	a.says(t, 0, "workflows signal t/flow old other") // waits for a later checkpoint
	a.says(t, 0, "jobs app -o json", `"edition": 1`, `"json-changes-value"`)

	a.says(t, 0, "deploy "+project("2").dir, "1 workflow run replayed")
	a.says(t, 0, "jobs app -o json", `"edition": 2`)
	a.want(t, roundedID, "invoke", "t/doc", "ann", "null")
	a.want(t, exactID, "invoke", "t/doc", "ann", exactID)
	a.weir(t, "invoke", "t/start", "new", exactID)
	a.says(t, 0, "scale app --parallelism 2") // new instances replay both runs
	for key, result := range map[string]string{"old": roundedID, "new": exactID} {
		a.says(t, 0, "workflows signal t/flow "+key+" go")
		a.want(t, result, "invoke", "t/flow", key, exactID)
	}
	return a
}

func TestATypeScriptJobMovesBetweenEditions(t *testing.T) {
	a := moveToEdition2(t, "typescript", "main.ts", editionTypeScript, func(a *upgradeApp) {
		a.want(t, `{"expired":false}`, "invoke", "t/lease", "ann", "set")
	})
	a.want(t, "4", "invoke", "t/parent", "ann", "1")
	a.want(t, `{"expired":true}`, "invoke", "t/lease", "ann", "set")
	a.says(t, usererr.ExitFailed, "rollback app --to 1", `such as state "lease" of t/lease "ann"; nothing was changed`)
	a.says(t, 0, "state delete t/lease ann lease")
	a.says(t, 0, "invoke t/lease ann remind")
	a.says(t, usererr.ExitFailed, "rollback app --to 1", "waits for a timer")
	a.says(t, 0, "invoke t/lease ann cancel")
	a.says(t, 0, "rollback app --to 1", "to edition 1, which can change stored values")
}

func TestAGoJobMovesBetweenEditions(t *testing.T) {
	a := moveToEdition2(t, "go", "main.go", editionGo, func(a *upgradeApp) { a.want(t, "{}", "invoke", "t/float", "ann", exactID) })
	wantParts(t, a.fails(t, "invoke", "t/float", "ann", exactID), "float64 rounds the JSON number 1790000000000000001 at $.id")
	wantParts(t, a.fails(t, "invoke", "t/float", "ann", `{"id":1}`), "at $.id; export the field")
	a.want(t, roundedID, "invoke", "t/own", "ann", exactID)
	a.says(t, 0, "rollback app --to 1", "to edition 1, which can change stored values")
}
