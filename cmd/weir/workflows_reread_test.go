package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

// rereadSource is a release in which AMOUNT is the name of a field, and PRELUDE precedes the steps of
// t/signal. No release reads the field note.
const rereadSource = `import * as weir from "@weir/sdk";
weir.edition(3);
const Money = { parse: (v: any) => ({ AMOUNT: v.AMOUNT ?? 0 }) }, input = weir.int;
weir.handle("t/price", { input }, (c, n) => c.reply({ AMOUNT: n, note: "x" }));
weir.workflow("t/quote", { input }, async (wf, n) => ({ AMOUNT: n }));
const pay = async (wf: any, money: any) => { await wf.signal("go"); return "paid " + money.AMOUNT; };
weir.workflow("t/input", { input: weir.json(Money) }, pay);
weir.workflow("t/reply", { input }, async (wf, n) => pay(wf, (await wf.call("t/price", "tea", n)).json(Money)));
weir.workflow("t/child", { input }, async (wf, n) => pay(wf, (await wf.child("t/quote", n)).json(Money)));
weir.workflow("t/signal", { input }, async (wf) => { PRELUDE; return pay(wf, (await wf.signal("price")).json(Money)); });
weir.workflow("t/buffered", { input }, async (wf) => { await wf.signal("first"); return pay(wf, (await wf.signal("price")).json(Money)); });
weir.workflow("t/guarded", { input }, async (wf) => (await wf.signal("first")).text() === "yes" && pay(wf, (await wf.signal("price")).json(Money)));
weir.workflow("t/late", { input }, async (wf, n) => { const price = await wf.call("t/price", "tea", n); await wf.signal("first"); return pay(wf, price.json(Money)); });
weir.workflow("t/bug", { input }, async (wf) => { const money = (await wf.signal("price")).json(Money); if ("AMOUNT" === "cents") throw new Error("a bug"); return pay(wf, money); });
weir.workflow("t/unread", { input }, async (wf) => { await wf.sleep(3_600_000); return pay(wf, (await wf.signal("price")).json(Money)); });`

// startRun starts a workflow without waiting for its result.
func (a *app) startRun(t *testing.T, workflow, key, input string) {
	t.Helper()
	header := http.Header{"Prefer": {"respond-async"}}
	noError(t, apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/"+workflow+"/"+key, header, strings.NewReader(input), nil))
}

func TestRepairsCompareWhatBothCodesRead(t *testing.T) {
	version := func(field, prelude, compatibility string) string {
		return release(t, strings.NewReplacer("AMOUNT", field, "PRELUDE", prelude).Replace(rereadSource), compatibility)
	}
	a := &upgradeApp{app: app{dir: version("cents", "", "0.7.0")}}
	a.startQuietDev(t)
	for _, key := range []string{"a", "b", "c"} {
		a.startRun(t, "t/input", key, `{"cents":42,"note":1}`)
		for _, name := range []string{"t/reply", "t/child", "t/signal", "t/unread", "t/buffered", "t/guarded", "t/late"} {
			a.startRun(t, name, key, "42")
		}
		a.says(t, 0, `workflows signal t/signal `+key+` price {"cents":42,"note":1}`)
		for _, name := range []string{"t/unread ", "t/buffered ", "t/guarded "} {
			a.says(t, 0, `workflows signal `+name+key+` price {"cents":42}`)
		}
	}
	a.startRun(t, "t/reply", "zero", "0")
	a.startRun(t, "t/bug", "a", "0")
	a.says(t, 0, `workflows signal t/bug a price {"cents":42}`)
	a.awaitOutput(t, "paused", "workflows", "describe", "t/bug", "a")
	refuses := func(command string, want ...string) {
		t.Helper()
		a.says(t, usererr.ExitFailed, "workflows "+command, want...)
	}
	pays := func(run, want string) {
		t.Helper()
		a.says(t, 0, "workflows signal "+run+" go")
		a.says(t, 0, "invoke "+strings.Replace(run, " ", "#result ", 1), "paid "+want)
	}

	if plan := a.weir(t, "deploy", version("cents", "await wf.sleep(1)", "0.7.0")); strings.Contains(plan, "cannot check") {
		t.Errorf("the plan warns of runs whose SDK can check:\n%s", plan)
	}
	for _, name := range []string{"t/reply", "t/buffered", "t/late"} {
		a.says(t, 0, "workflows move "+name+" c", "moved 1 run")
	}
	refuses("move t/guarded c", `in signal "price", it may lose fields`)
	a.says(t, 0, "workflows signal t/guarded c first yes")
	a.says(t, 0, "workflows move t/guarded c", "moved 1 run")
	a.says(t, 0, "workflows restart t/signal c", "restarted 1 run")
	pays("t/signal c", "42")
	a.says(t, 0, "deploy "+version("cents", `await wf.call("t/price", "tea", 1)`, "0.7.0"))
	refuses("restart t/signal a", `in signal "price", it may read nothing`)

	const drops = ", it would drop the field $.cents;"
	a.says(t, 0, "deploy "+version("amount", "await wf.sleep(1)", "0.7.0"))
	refuses("move t/reply --all", "cannot move 3 runs", "moved 1 run", "in the result of t/price (step 1)"+drops)
	refuses("move t/child a", "in the result of t/quote (step 1)"+drops)
	refuses("move t/unread a", `in signal "price"`+drops)
	refuses("move t/bug a", `in signal "price", it would ignore $.cents, and use the default of $.amount`)
	refuses("move t/buffered a", `in signal "price"`+drops)
	refuses("move t/late a", "in the result of t/price (step 1)"+drops)
	refuses("restart t/input a", "in the input"+drops)
	refuses("restart t/input a --dry-run", "in the input"+drops)
	refuses("restart t/signal a", `in signal "price"`+drops)
	refuses("restart t/child a", "t/quote (step 1)"+drops)
	refuses("reset t/reply a --to-step 2", "t/price (step 1)"+drops)
	a.says(t, 0, "workflows restart t/reply a --dry-run", "would be restarted 1 run")
	a.query(t, "SELECT sum(resets) AS n FROM workflow_runs WHERE key = 'a'", "0")
	a.says(t, 0, "workflows restart t/reply a") // the function replies again
	pays("t/reply a", "42")
	pays("t/input a", "42")
	a.says(t, 0, "workflows restart t/input b --force", "Warning: ", "$.cents")
	pays("t/input b", "0")

	a.says(t, 0, "deploy "+version("amount", "", "0.6.0"))
	a.says(t, 0, "workflows move t/signal b", "moved 1 run", "Warning: ", "$.cents")
	a.says(t, 0, "workflows restart t/input c", "restarted 1 run", "Warning: ", "$.cents")
}
