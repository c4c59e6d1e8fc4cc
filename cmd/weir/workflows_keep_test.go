package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

// keptSource is a release in which AMOUNT is the name of a field. No release reads the field note.
const keptSource = `import * as weir from "@weir/sdk";
weir.edition(3);
const input = weir.json({ parse: (v: any) => ({ AMOUNT: v.AMOUNT ?? 0 }) });
const billed = weir.value("billed", weir.int);
weir.handle("t/bill", { input }, (c, v) => { billed.set(c, v.AMOUNT); c.reply("billed " + v.AMOUNT); });
weir.workflow("t/transfer", { input }, async (wf, v) => "transferred " + v.AMOUNT);
weir.workflow("t/order", { input }, async (wf, order) => {
  wf.compensate(() => wf.sleep(1));
  const next = (await wf.signal("go")).text(), message = { AMOUNT: order.AMOUNT, note: "x" };
  if (next === "send") wf.send("t/transfer", wf.key, message);
  if (next === "child") return (await wf.child("t/transfer", message)).text();
  return (await wf.call("t/bill", wf.key, message)).text();
});`

func TestRunsKeepTheirCodeOnAServer(t *testing.T) {
	version := func(field, comment string) string {
		dir := t.TempDir()
		write(t, dir, "main.ts", strings.ReplaceAll(keptSource, "AMOUNT", field)+`weir.handle("t/other", { input }, (c) => c.reply("`+comment+`"));`)
		write(t, dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app, compatibility: 0.6.0}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
		return dir
	}
	a := &upgradeApp{app: app{dir: version("cents", "first")}}
	a.startQuietDev(t)
	start := func(input string, keys ...string) {
		for _, key := range keys {
			noError(t, apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/t/order/"+key, http.Header{"Prefer": {"respond-async"}}, strings.NewReader(input), nil))
		}
	}
	signal := func(key, value string, want ...string) {
		t.Helper()
		a.says(t, 0, "workflows signal t/order "+key+" go "+value)
		a.says(t, 0, "workflows describe t/order "+key, want...)
	}
	start(`{"cents":42,"extra":1}`, "child", "send", "fixed", "allowed", "forced", "moved")
	a.says(t, 0, "deploy "+version("amount", "renames"), "6 workflow runs will stay on earlier code")
	a.awaitOutput(t, "(version", "jobs", "app")
	a.says(t, 0, "jobs app", "earlier code 6 runs of t/order on sha256:", "(version 1)")
	signal("child", "child")
	a.says(t, 0, "invoke t/order#result child", "transferred 42")
	signal("send", "send", "paused", "t/transfer has changed: it would drop the field $.cents, so")
	signal("fixed", "call", "paused", "t/bill has changed: it would drop the field $.cents, so")
	a.says(t, usererr.ExitFailed, "workflows resume t/order fixed", "$.cents")
	signal("allowed", "call", "paused")
	a.says(t, 0, "workflows allow t/order allowed --deliver")
	a.says(t, 0, "invoke t/order#result allowed", "billed 0")
	a.says(t, usererr.ExitFailed, "workflows move t/order --all", "cannot move 4 runs", "it would drop the field $.cents; to move")
	a.says(t, 0, "workflows move t/order forced --force", "moved 1 run")

	start(`{"amount":7}`, "cancelled")
	a.says(t, 0, "rollback app", "pauses 2 workflow runs on the withdrawn code")
	signal("cancelled", "call", "paused", "a rollback has withdrawn")
	a.says(t, 0, "workflows cancel t/order cancelled")
	a.says(t, usererr.ExitFailed, "invoke t/order#result cancelled", "cancelled")
	a.query(t, "SELECT count(*) AS n FROM workflow_steps WHERE key = 'cancelled' AND kind = 'call'", "0")

	a.says(t, 0, "deploy "+version("cents", "harmless"))
	a.says(t, 0, "workflows resume t/order fixed", "the run stays on its earlier code")
	a.says(t, 0, "invoke t/order#result fixed", "billed 42")
	a.says(t, 0, "workflows move t/order moved", "moved 1 run")
	a.says(t, 0, "workflows move t/order fixed --finished", "moved 1 run")
}

func TestRunsDoNotLoseAFieldToALooseObject(t *testing.T) {
	helpers, _, _ := strings.Cut(describedSource, "const none")
	version := func(field string) string {
		dir := describedVersion(t, newRules)
		write(t, dir, "main.ts", helpers+strings.ReplaceAll(`const input = object({ cents: 0, FIELD: 0 }, true);
weir.handle("t/bill", { input }, (c, v: any) => c.reply("billed " + (v.cents - v.FIELD)));
weir.workflow("t/order", { input }, async (wf, v: any) => {
  if ((await wf.signal("go")).text() === "again") return wf.continueAsNew(v);
  return (await wf.call("t/bill", wf.key, v)).text();
});`, "FIELD", field))
		return dir
	}
	a := &upgradeApp{app: app{dir: version("discount")}}
	a.startQuietDev(t)
	for key, discount := range map[string]string{"call": "300", "again": "300", "move": "300", "none": "0", "next": "0"} {
		input := strings.NewReader(`{"cents":1000,"extra":1,"discount":` + discount + "}")
		noError(t, apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/t/order/"+key, http.Header{"Prefer": {"respond-async"}}, input, nil))
	}
	a.says(t, 0, "deploy "+version("rebate"))
	a.says(t, usererr.ExitFailed, "workflows move t/order move", "it would drop the field $.discount;")
	for _, signal := range []string{"call go call", "again go again", "none go call", "next go again", "next go call"} {
		a.says(t, 0, "workflows signal t/order "+signal)
	}
	a.says(t, 0, "invoke t/order#result none", "billed 1000")
	a.says(t, 0, "invoke t/order#result next", "billed 1000")
	a.says(t, 0, "workflows describe t/order call", "paused", "it would drop the field $.discount,")
	a.says(t, 0, "workflows describe t/order again", "paused", "it would drop the field $.discount")
}
