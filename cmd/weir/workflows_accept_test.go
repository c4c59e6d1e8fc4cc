package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

// misreadSource is a release whose amounts have the field AMOUNT. The key of an order selects how it gets
// one, after the signal "go".
const misreadSource = `import * as weir from "@weir/sdk";
weir.edition(3);
const parse = (v: any) => ({ AMOUNT: v.AMOUNT ?? 0, coupon: v.coupon ?? "" });
const describe = () => ({ type: "object", properties: { AMOUNT: {}, coupon: {} } });
const Money: any = { parse, "~standard": { version: 1, vendor: "test", validate: (v: any) => ({ value: parse(v) }), jsonSchema: { input: describe } } };
const demand = (v: any) => { if (!v.AMOUNT) throw new Error("no amount"); return v; };
const Required: any = { parse: demand, "~standard": { ...Money["~standard"], validate: (v: any) => ({ value: demand(v) }) } };
const money = { AMOUNT: 42, coupon: "" };
weir.handle("t/bank", { input: weir.string }, (c, handler) => c.send("t/order#" + handler, c.key, money));
weir.handle("t/sloppy", { input: weir.string }, (c) => c.send("t/order#signal.paid", c.key, { AMOUNT: 42, note: "x" }));
weir.handle("t/price", { input: weir.string }, (c) => c.reply(money));
weir.workflow("t/quote", { input: weir.string }, async () => money);
weir.workflow("t/order", { input: weir.string }, async (wf) => {
  let amount: any;
  if (wf.key === "update") wf.onUpdate("paid", (m) => void (amount = m.json(Money)));
  if (wf.key === "required") wf.onSignal("paid", (m) => void (amount = m.json(Required)));
  await wf.signal("go");
  if (wf.key === "update" || wf.key === "required") await wf.condition(() => amount);
  else if (wf.key === "reply") amount = (await wf.call("t/price", "k", "")).json(Money);
  else if (wf.key === "result") amount = (await wf.call("t/quote#result", "k", "")).json(Money);
  else if (wf.key === "finished") amount = (await wf.call("t/quote#result", "old", "")).json(Money);
  else {
    const paid = await wf.signal("paid");
    if (wf.key === "late") await wf.sleep(1);
    amount = paid.json(Money);
  }
  return "got " + amount.AMOUNT;
});`

func misreadVersion(t *testing.T, field, compatibility string) string {
	dir := t.TempDir()
	write(t, dir, "main.ts", strings.ReplaceAll(misreadSource, "AMOUNT", field))
	write(t, dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app, compatibility: "+compatibility+"}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
	return dir
}

func TestAWaitingRunPausesBeforeARenamedField(t *testing.T) {
	a := &upgradeApp{app: app{dir: misreadVersion(t, "cents", "0.7.0")}}
	a.startQuietDev(t)
	post := func(path, body string) {
		t.Helper()
		noError(t, apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/t/"+path, http.Header{"Prefer": {"respond-async"}}, strings.NewReader(body), nil))
	}
	for _, key := range []string{"signal", "late", "update", "reply", "result", "client", "same", "moved", "accepted", "future", "revoked", "warned", "required"} {
		post("order/"+key, "")
		if key != "reply" && key != "result" {
			a.says(t, 0, "workflows signal t/order "+key+" go")
		}
	}
	post("sloppy/same", "")
	a.says(t, 0, "invoke t/quote old")
	a.says(t, 0, "invoke t/order#result same", "got 42")
	a.says(t, 0, "deploy "+misreadVersion(t, "amount", "0.7.0"))
	a.says(t, 0, "invoke t/quote k")
	paused := func(key, source, ignored, defaulted string) {
		t.Helper()
		a.awaitOutput(t, "renamed:", "workflows", "describe", "t/order", key)
		a.says(t, 0, "workflows describe t/order "+key, "paused", "other code wrote "+source,
			"weir workflows accept t/order --ignored '"+ignored+"'", "--defaulted '"+defaulted+"'")
	}
	for key, source := range map[string]string{"signal": `signal "paid"`, "late": `signal "paid"`, "moved": `signal "paid"`, "update": `update "paid"`} {
		post("bank/"+key, strings.Fields(source)[0]+".paid")
		paused(key, source, "$.amount", "$.cents")
	}
	for key, source := range map[string]string{"reply": "the result of t/price", "result": "the result of t/quote#result"} {
		post("order/"+key+"/signal.go", "")
		paused(key, source, "$.amount", "$.cents")
	}
	post("order/finished", "")
	post("order/finished/signal.go", "")
	paused("finished", "the result of t/quote#result", "$.cents", "$.amount")
	a.says(t, 0, "workflows cancel t/order finished --force")
	post("order/client/signal.paid", `{"amount":42}`)
	a.says(t, 0, "invoke t/order#result client", "got 0")
	a.says(t, usererr.ExitFailed, "workflows resume t/order signal", "ignores $.amount and defaults the missing $.cents")
	post("bank/required", "signal.paid")
	paused("required", `signal "paid", which the run rejects`, "$.amount", "$.cents")
	for _, key := range []string{"moved", "late", "required"} {
		a.says(t, 0, "workflows move t/order "+key)
		a.says(t, 0, "invoke t/order#result "+key, "got 42")
	}

	post("sloppy/accepted", "")
	paused("accepted", `signal "paid"`, "$.amount", "$.cents")
	a.says(t, usererr.ExitFailed, "workflows accept t/order --ignored amount --defaulted $.cents", "not the path of a field")
	var point struct{ Checkpoint int }
	noError(t, json.Unmarshal([]byte(a.weir(t, "restore-points", "create", "app", "-o", "json")), &point))
	a.says(t, 0, "workflows accept t/order --ignored $.amount --defaulted $.cents", "accepted 1 new pair", "resumed 5 runs", "paused again 1 run")
	a.says(t, 0, "invoke t/order#result signal", "got 0")
	a.says(t, 0, fmt.Sprint("restore app --yes --at ", point.Checkpoint), "keeps accepted runs of t/order ignore $.amount and default $.cents")
	a.says(t, 0, "jobs app", "accepted runs of t/order ignore $.amount and default $.cents")
	a.says(t, 0, "workflows resume t/order signal")
	a.says(t, usererr.ExitFailed, "workflows resume t/order accepted", "--defaulted '$.coupon'")

	a.says(t, 0, "deploy "+misreadVersion(t, "amount", "0.6.0"))
	post("sloppy/warned", "")
	a.says(t, 0, "invoke t/order#result warned", "got 0")
	a.awaitOutput(t, "[misread-value,", "jobs", "app")

	a.says(t, 0, "deploy "+misreadVersion(t, "amount", "0.7.0"))
	post("bank/future", "signal.paid")
	a.says(t, 0, "invoke t/order#result future", "got 0")
	a.says(t, 0, "workflows accept t/order --ignored $.amount --defaulted $.cents --revoke", "revoked 1 pair")
	post("bank/revoked", "signal.paid")
	paused("revoked", `signal "paid"`, "$.amount", "$.cents")
}
