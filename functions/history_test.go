package functions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestHistorySettings(t *testing.T) {
	for spec, want := range map[string]functions.HistoryLimit{
		"":                                       {},
		"functions: [a/b]":                       {Last: 20, KeepFor: 72 * time.Hour},
		"functions: [a/b], last: 1, keepFor: 1s": {Last: 1, KeepFor: time.Second},
		"functions: [a/b], last: 1000, keepFor: 1h": {Last: 1000, KeepFor: time.Hour},
	} {
		job, err := parseModes("history: {"+spec+"}", "")
		if err != nil {
			t.Fatalf("%s: %v", spec, err)
		}
		same(t, job.History.HistoryLimit, want)
	}
	for spec, want := range map[string]string{
		"last: 5":                          "names no functions",
		"functions: [a/b], last: 0":        "history.last",
		"functions: [a/b], last: 1001":     "history.last",
		"functions: [a/b], keepFor: 999ms": "history.keepFor",
		"functions: [a/b], keepFor: 0s":    "history.keepFor",
	} {
		_, err := parseModes("history: {"+spec+"}", "")
		if err == nil || !strings.Contains(err.Error(), "module.yaml:2:") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q in line 2", spec, err, want)
		}
	}
}

func TestHistoryRefusesFunctionsThatCannotHaveIt(t *testing.T) {
	spec := func(name string) functions.FunctionSpec {
		return functions.FunctionSpec{Type: functions.TypeName{Namespace: "a", Name: name}}
	}
	plain, step, workflow, windows := spec("plain"), spec("step"), spec("workflow"), spec("windows")
	step.Step, workflow.Workflow, windows.States = true, &functions.WorkflowSpec{}, []functions.StateSpec{{Name: "w", Type: "json", Windows: &functions.Windows{}}}
	for name, want := range map[string]string{
		"a/plian": "no module has function", "a/*": "no module has function", "a/plain#pay": "no module has function",
		"a/step": "is a step", "a/workflow": "is a workflow", "a/windows": "has windows",
	} {
		job, err := parseModes("history: {functions: [a/plain, '"+name+"']}", "")
		if err != nil {
			t.Fatal(err)
		}
		job.Modules[0].Description = &functions.Description{ABI: 1, Functions: []functions.FunctionSpec{plain, step, workflow, windows}}
		if err := job.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "a/plain is") {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}

func TestHistoryStartsANewPeriodAfterItWasOff(t *testing.T) {
	var d functions.Dictionary
	for i, want := range []int{0, 1, 1, -1, -1, 2} {
		var job functions.Job
		if want > 0 {
			job.History.Functions = []string{"a/b"}
		}
		if d = d.Extend(&job); d.History["a/b"] != want {
			t.Errorf("version %d: period %d, want %d", i+1, d.History["a/b"], want)
		}
	}
}

// The error becomes that of the invocation.
func TestTheErrorForACallsPathOmitsItsQuery(t *testing.T) {
	for _, path := range []string{"/pay?card=secret 1", "pay?card=secret", "/../pay?card=secret"} {
		_, err := (&functions.Service{URL: "http://127.0.0.1"}).Resolve(path)
		if err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "pay") {
			t.Errorf("%s: %v", path, err)
		}
	}
}
