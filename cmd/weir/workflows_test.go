package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/testenv/guest"
)

// upgradeApp runs the old edition of testdata/upgrade. old and next are the documents of both editions.
type upgradeApp struct {
	app
	old, next string
}

func TestOperateAndUpgradeWorkflows(t *testing.T) {
	dir := t.TempDir()
	a := &upgradeApp{app: app{dir: t.TempDir()}, old: filepath.Join(dir, "old.yaml"), next: filepath.Join(dir, "new.yaml")}
	for _, edition := range []string{"old", "new"} {
		module := filepath.Join(dir, edition+".wasm")
		if err := guest.Build(t.Context(), module, "./testdata/upgrade", "-ldflags=-X main.edition="+edition); err != nil {
			t.Fatal(err)
		}
		write(t, dir, edition+".yaml", "kind: weir.v1/job\nspec: {name: app, autoscale: {min: 0, max: 1, idleAfter: 1s}, config: {step: approved}}\n---\n"+
			"kind: weir.v1/module\nspec: {file: '"+module+"', retry: {attempts: 1}}\n---\n"+
			"kind: io.statefun.kafka.v1/ingress\nspec: {id: test/in, address: embedded, topics: [{topic: in, create: 1, targets: [test/order]}]}\n")
	}
	write(t, a.dir, "module.yaml", string(readFile(t, a.old)))
	a.startDev(t)
	go func() { // weir dev blocks unless its output is read
		for a.dev.lines.Scan() {
		}
	}()
	for _, run := range []string{"order/early", "order/late", "order/done", "order/done", "buggy/b1", "buggy/b2", "versioned/v", "removed/r"} {
		err := apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/test/"+run, http.Header{"Prefer": {"respond-async"}}, strings.NewReader("tea"), nil)
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Run("inspect", a.inspect)
	t.Run("refuse", a.refuse)
	t.Run("override", a.override)
	t.Log(a.weir(t, "events", "app"))
	t.Run("stopped", a.stopped)
}

// says checks the exit code of a command line, and parts of its output with single spaces.
func (a *upgradeApp) says(t *testing.T, code int, line string, parts ...string) {
	t.Helper()
	stdout, stderr := a.run(t, code, words(t, line))
	output := strings.Join(strings.Fields(stdout+" "+stderr), " ")
	wantParts(t, output, parts...)
}

func (a *upgradeApp) query(t *testing.T, statement, rows string) {
	t.Helper()
	wantParts(t, strings.Join(strings.Fields(a.weir(t, "sql", "app", statement)), " "), rows)
}

func (a *upgradeApp) inspect(t *testing.T) {
	a.says(t, 0, "workflows signal test/order late approved ann", "waiting for signal old")
	for range 2 {
		a.says(t, 0, "workflows signal test/order done old --idempotency-key once")
	}
	a.says(t, 0, "workflows describe test/order done", "input tea", "1 duplicate start, 0 with a different input unread signal old STEP", "1 signal approved waiting")
	a.says(t, 0, "workflows signal test/order done extra 7")
	a.says(t, 0, "workflows signal test/order done approved bob", "status completed", "result tea for bob")
	a.says(t, 0, "workflows describe test/order done", "unread signal extra 7")
	a.says(t, 0, "workflows signal test/order 'a/../&?' approved x", "a/../&? status pending", "no run with this key has started")
	a.says(t, 0, "workflows list --status paused --prefix b1", "DETAIL test/buggy b1 1 paused", "a bug")
	a.says(t, 0, "workflows list test/order --status unfinished -n 2", "2 of 3 runs; for the next page")
	a.query(t, "SELECT key, status, waiting_for, input, result FROM workflow_runs WHERE key IN ('b1', 'done', 'late') ORDER BY 1",
		"b1 paused NULL tea NULL done completed NULL tea tea for bob late running signal old tea NULL")
	a.query(t, "SELECT step, kind, target, status, result FROM workflow_steps WHERE key = 'late'",
		"1 signal approved completed ann 2 signal old waiting NULL")
	a.says(t, 0, "state count app", "test/order 4 4")
	for line, want := range map[string]string{
		"workflows describe test/order none":    "no such run",
		"workflows describe test/person 1":      "no such workflow",
		"workflows cancel test/person 1":        "no such workflow",
		"workflows cancel test/order done":      "finished",
		"workflows signal test/order late a/b":  "invalid signal name",
		"workflows list --status stuck":         "invalid run status",
		"workflows list --cursor x":             "invalid cursor",
		"workflows resume test/buggy --all":     "2 runs paused again",
		"state get test/order late":             "is a workflow",
		"state list test/order":                 "is a workflow",
		"state delete test/order late":          "is a workflow",
		"state drop app test/order '$workflow'": "is a workflow",
	} {
		a.says(t, usererr.ExitFailed, line, want)
	}
}

func (a *upgradeApp) refuse(t *testing.T) {
	a.says(t, 0, "savepoints create app --name before")
	a.says(t, 0, "invoke test/person ann true")
	a.says(t, 0, "deploy --shadow "+a.next, `state "age" of test/person: this version cannot decode`, "cannot continue 3 unfinished runs")
	a.says(t, usererr.ExitFailed, "shadow promote app", "cannot continue 3 unfinished runs")
	a.says(t, 0, "shadow discard app")
	asleep := func() (bool, error) { return strings.Contains(a.weir(t, "jobs"), "sleeping"), nil }
	if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, asleep); err != nil {
		t.Fatal(err)
	}
	for _, flags := range []string{"--dry-run", ""} {
		a.says(t, usererr.ExitFailed, "deploy "+a.next+" "+flags, "cannot continue 3 unfinished runs",
			`test/order "late": diverged at step 2`, `test/versioned "v": version 1 of the workflow is missing`, `test/removed "r": the workflow is missing`)
	}
	a.says(t, 0, "workflows list", "late")
	a.says(t, 0, "jobs", "sleeping")
	a.says(t, 0, "workflows cancel test/removed r --reason obsolete", "status cancelled reason obsolete")
}

func (a *upgradeApp) override(t *testing.T) {
	a.says(t, 0, "invoke test/person 1 30")
	a.says(t, 0, "deploy --allow-incompatible-workflows "+a.next, "version 2 (was 1)", "cannot continue 2 unfinished runs", "3 workflow runs replayed (2 paused",
		`state "age" of test/person: this version cannot decode 1 of 2 checked values, as for key "ann"`,
		`state "ages" of test/person: this version cannot decode 1 of 2`, `as for key "ann": migration of state "size"`)
	a.says(t, 0, "workflows resume test/buggy --all", "resumed 2 runs")
	a.says(t, 0, "state diff app before", "b1", "completed at step 0: fixed")
	a.says(t, 0, "workflows signal test/order late old", "status paused", "diverged at step 2")

	// Neither the paused run nor the one whose version is already gone blocks the next deployment.
	write(t, filepath.Dir(a.next), "larger.yaml", strings.Replace(string(readFile(t, a.next)), "retry:", "limits: {time: 60ms}, retry:", 1))
	a.says(t, 0, "deploy --dry-run "+filepath.Join(filepath.Dir(a.next), "larger.yaml"), "2 runs that had already paused or diverged")
	a.says(t, usererr.ExitFailed, "workflows cancel test/versioned v --reason unwanted", "reason unwanted", "--force")
	a.says(t, 0, "workflows cancel test/versioned v --force", "status cancelled")

	a.says(t, 0, "workflows signal test/order early approved cy", "waiting for signal new")
	a.says(t, usererr.ExitFailed, "rollback app", `test/order "early": diverged at step 2`)
	a.says(t, 0, "rollback app --allow-incompatible-workflows", "cannot continue 1 unfinished run")
	a.says(t, 0, "workflows resume test/order late", "result tea for ann")
}

func (a *upgradeApp) stopped(t *testing.T) {
	a.says(t, 0, "stop app")
	a.says(t, 0, "workflows list app --status running", "early")
	a.says(t, 0, "workflows describe test/order late --at before", "waiting for signal old")
	a.says(t, usererr.ExitFailed, "workflows signal test/order early old", "the job is stopped")
	a.says(t, 0, "deploy --dry-run "+a.next, "1 workflow run replayed")
	a.says(t, 0, "delete app")
	a.says(t, usererr.ExitFailed, "deploy --savepoint before --allow-non-restored-state "+a.next, `test/order "late": diverged at step 2`)
}

func TestDescribeAndRepairRunsWithRequests(t *testing.T) {
	busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/no" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer busy.Close()
	a := &upgradeApp{app: app{dir: t.TempDir()}}
	write(t, a.dir, "main.ts", `import * as weir from "@weir/sdk";
const pay = weir.service("pay");
weir.workflow("t/order", { input: weir.string }, async (wf, path) => {
  await wf.request(pay, { path: "/ok", body: "x".repeat(80) + "end" });
  await wf.request(pay, { path });
  throw new Error("a bug");
});`)
	write(t, a.dir, "module.yaml", "kind: weir.v1/job\nspec: {name: app, checkpoints: {interval: 50ms}}\n---\nkind: weir.v1/module\nspec: {file: app.wasm, retry: {attempts: 1}}\n---\n"+
		"kind: weir.v1/service\nspec: {id: pay, url: '"+busy.URL+"', retry: {backoff: 1h, maxBackoff: 1h}}\n")
	a.startDev(t)
	for _, run := range []struct{ key, await, step string }{
		{"ok", "paused", "2 request pay POST /ok completed (200)"},
		{"no", "1 failed attempt: status 503; next at", "2 request pay POST /no retrying"},
	} {
		err := apiclient.New(a.server).Do(t.Context(), http.MethodPost, "/in/t/order/"+run.key, http.Header{"Prefer": {"respond-async"}}, strings.NewReader("/"+run.key), nil)
		if err != nil {
			t.Fatal(err)
		}
		shown := func() (bool, error) {
			return strings.Contains(a.weir(t, "workflows", "describe", "t/order", run.key), run.await), nil
		}
		if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, shown); err != nil {
			t.Errorf("waiting for %q: %v", run.await, err)
		}
		a.says(t, 0, "workflows describe t/order "+run.key, run.step, "xend")
	}
	a.repair(t)
}

func (a *upgradeApp) repair(t *testing.T) {
	a.says(t, 0, "workflows restart t/order ok --new-keys 2 --dry-run", "1 request pay POST /ok completed (200) same idempotency key",
		"2 request pay POST /ok completed (200) new idempotency key", "would be restarted 1 run")
	a.says(t, 0, "workflows reset t/order --status paused --to-step 2 --new-keys none", "discards 1 step", "reset 1 run")
	a.query(t, "SELECT key, resets FROM workflow_runs ORDER BY 1", "no 0 ok 1")
	a.says(t, 0, "workflows cancel t/order no --force", "unknown outcome step 2")
	a.query(t, "SELECT status, input, length(idempotency_key) FROM workflow_steps WHERE key = 'no'", "completed NULL 26 unknown NULL 26")
	for line, want := range map[string]string{
		"reset t/order no --to-step 9":    "from 1 to 3",
		"reset t/order no --to-step 3":    "did not record the outcome of step 2",
		"restart t/order no --new-keys x": "invalid steps",
		"restart t/order no --new-keys 7": "names step 7",
		"allow t/order ok --new-keys 2":   "has not paused at a step",
		"allow t/order ok --same-keys 2":  "such as 5=4",
		"restart t/order none":            "no such run",
		"purge t/order --status stuck":    "invalid run status",
		"query t/order ok a/b":            "invalid handler name",
	} {
		a.says(t, usererr.ExitFailed, "workflows "+line, want)
	}
	for _, line := range []string{"purge t/order", "purge t/order ok --all", "reset t/order ok", "allow t/order ok"} {
		a.says(t, usererr.ExitUsage, "workflows "+line, "pass ")
	}
	a.says(t, usererr.ExitFailed, "workflows purge t/order --all", "purged 1 run", "cannot purge 1 run", "--force")
	a.says(t, 0, "workflows purge t/order ok --force", "purged 1 run")
	a.says(t, usererr.ExitFailed, "workflows describe t/order ok", "no such run")
}

func TestWorkflowAndMessageRoutesNeedRolesAndAreAudited(t *testing.T) {
	s := newSecured(t)
	s.startServer("")
	s.weir(firstToken, "deploy", "billing")
	viewer, deployer, outsider := s.token("viewer", "ads"), s.token("deployer", "ads"), s.token("admin", "shop")
	s.weir(viewer, "workflows list billing --namespace ads", "^WORKFLOW")
	s.weir(outsider, "workflows list billing", "error: no such job")
	for _, command := range []string{"signal a/b k go", "cancel a/b k --force", "resume a/b k", "resume a/b --all",
		"restart a/b k", "reset a/b --all --to-step 2 --dry-run", "purge a/b k", "allow a/b k --new-keys 1", "query a/b k q", "update a/b k u"} {
		for token, want := range map[string]string{viewer: "error: forbidden", outsider: "error: no such job", deployer: "error: no such workflow"} {
			s.weir(token, "workflows "+command+" --job billing", want)
		}
	}
	s.weir(firstToken, "audit", "cancel-workflow-run.*force=true&key=k")
	s.weir(firstToken, "audit", "purge-workflow-runs.*key=k")

	s.weir(viewer, "messages count billing", "^0 pending messages")
	for token, want := range map[string]string{viewer: "error: forbidden", outsider: "error: no such job", deployer: "nothing was changed"} {
		s.weir(token, "messages drop billing --starts --yes", want)
	}
	s.weir(firstToken, "audit", `token:ads/deployer +ads +drop-messages +200 [^\n]* starts, messages: 0, awaited: 0`)
}
