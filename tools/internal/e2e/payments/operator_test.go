//go:build payments

package payments

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// These match the cause of a run that has paused before a step that its repair did not plan.
var (
	unplannedStep = regexp.MustCompile(`step (\d+) is not in the plan`)
	quotedAccount = regexp.MustCompile(`with body "{\\"account\\":\\"([\w-]+)`)
	replacement   = regexp.MustCompile(`--same-keys (\d+=\d+)`)
)

// change applies an operation such as "restart?newKeys=none", and reports whether it may have
// changed the run.
func (w *world) change(r *trial, operation string) bool {
	url := fmt.Sprintf("%s/v1/jobs/%s/workflows/%s&workflow=%[2]s/run&key=%[4]s", w.server.URL, r.language, operation, r.Root)
	var result jobmanager.RepairedRuns
	status, body := w.send("POST", url, nil, nil)
	return status == 0 || status >= 500 || json.Unmarshal(body, &result) == nil && result.Repaired == 1
}

// repair restarts a run if step is 0, and otherwise resets it.
func (w *world) repair(r *trial, step int) {
	run, name, query := w.describe(r), "restart", "?newKeys=none"
	if step > 0 {
		name, query = "reset", fmt.Sprint(query, "&toStep=", 1+step%(run.StepCount+1))
	}
	r.repaired = w.change(r, name+query)
	if r.repaired {
		w.paths.add(fmt.Sprintf("%s: %s of a %s run", r.language, name, run.Status))
	}
}

// allow resolves a pause as a careful operator would, after a look at the bank's records. The run
// stays paused if those do not show whether the step is new.
func (w *world) allow(r *trial) {
	run := w.describe(r)
	if run.Status != "paused" {
		return
	}
	step, same := unplannedStep.FindStringSubmatch(run.Error), replacement.FindStringSubmatch(run.Error)
	if step == nil {
		if !strings.HasPrefix(run.Error, "diverged") { // a reset may keep steps that the new code lacks
			w.Errorf("%s/run %s is paused: %s", r.language, r.Root, run.Error)
		}
		return
	}
	w.paths.add(r.language + ": paused outside the plan")
	unplanned, planned, _ := strings.Cut(run.Error, "has not repeated")
	account, replaced := quotedAccount.FindStringSubmatch(unplanned), quotedAccount.FindStringSubmatch(planned)
	switch {
	case account == nil:
	case same != nil && slices.Equal(account, replaced):
		if w.change(r, "allow?sameKeys="+same[1]) {
			w.paths.add("allowed with the same key")
		}
	case !w.bank.knows(account[1]) && !dependsOnASignal(account[1], slices.Concat(r.Parts...)):
		if w.change(r, "allow?newKeys="+step[1]) {
			w.paths.add("allowed with a new key")
		}
	}
}

// dependsOnASignal reports whether another order of events could have replaced a payment.
func dependsOnASignal(account string, ops []op) bool {
	return slices.ContainsFunc(ops, func(o op) bool {
		if o.Do == "wait" || o.Do == "bills" {
			return o.Ms != never && (o.Ops[0].Account == account || o.Ops[1].Account == account)
		}
		return dependsOnASignal(account, o.Ops)
	})
}
