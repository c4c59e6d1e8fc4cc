package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

func TestRunsStayOnEarlierCodeOnAServer(t *testing.T) {
	version := func(source, greeting string) string {
		dir := t.TempDir()
		write(t, dir, "main.ts", `import * as weir from "@weir/sdk";`+source)
		write(t, dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app, config: {greeting: "+greeting+"}}\n---\nkind: weir.v1/module\nspec: {file: app.wasm}\n")
		return dir
	}
	a := &upgradeApp{app: app{dir: version(`weir.edition(2);
const greeting = weir.config("greeting");
weir.workflow("t/flow", { input: weir.int }, async (wf) => {
  wf.onQuery("code", () => "old code");
  await wf.signal("go");
  return "old code says " + greeting.get(wf);
});`, "hello")}}
	a.startQuietDev(t)
	for _, key := range []string{"stays", "restarted"} {
		err := apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/t/flow/"+key, http.Header{"Prefer": {"respond-async"}}, strings.NewReader("1"), nil)
		if err != nil {
			t.Fatal(err)
		}
	}
	a.says(t, 0, "deploy "+version(`weir.edition(3);
weir.workflow("t/flow", { input: weir.int }, async (wf) => {
  wf.onQuery("code", () => "new code");
  await wf.signal("inserted");
  await wf.signal("go");
});`, "welcome"), "an estimated 2 workflow runs will stay on earlier code", `stays t/flow "stays": diverged at step 1`)

	a.says(t, 0, "workflows query t/flow stays code", "old code")
	a.says(t, usererr.ExitFailed, "workflows reset t/flow restarted --to-step 2", "differs from step 1 on")
	a.says(t, 0, "workflows restart t/flow restarted")
	a.says(t, 0, "workflows query t/flow restarted code", "new code")
	a.says(t, 0, "workflows list", "stays 1, on earlier code sha256:", "restarted 1 running")
	a.query(t, "SELECT key, earlier_code, length(module) FROM workflow_runs ORDER BY key", "restarted 0 71 stays 1 71")
	counted := func() (bool, error) {
		return strings.Contains(a.weir(t, "jobs", "app"), "1 run of t/flow on sha256:"), nil
	}
	if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, counted); err != nil {
		t.Fatal(err)
	}
	a.says(t, 0, "workflows signal t/flow stays go")
	a.says(t, 0, "invoke t/flow#result stays", "old code says welcome") // settings are current
}
