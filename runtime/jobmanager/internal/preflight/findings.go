package preflight

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// maxBroken ends a replay early, because further runs cannot change its outcome.
	maxBroken = 1000
	// maxExamples is the number of runs that a refusal or warning names.
	maxExamples = 5

	overrideFlag = "--allow-incompatible-workflows"
)

// findings collects the results of replays. It is safe for concurrent use.
type findings struct {
	mu             sync.Mutex
	passed, paused int   // paused counts those of passed that are paused
	broken         tally // healthy now, but not with the next version
	stuck          tally // healthy with neither version
	staying        tally // remain on their own code, because the next version cannot replay them
	moving         int   // those of passed that will meet other code
	kept           int   // remain on their own code because of the job's rules
	withdrawn      int   // those of kept that a rollback pauses
	behind         tally // were about to move to the current version, when the next one keeps runs on their code
	behindMove     int   // those of behind that still will
	unchecked      int   // stay on earlier code with an SDK that cannot check what they read
	calleeChanges  bool  // the next version has other code for a function that a run could call
	stayOn         map[*checkpoint.RunCode]int
}

// tally counts runs or keys, and keeps the first descriptions in sorted order.
type tally struct {
	count    int
	examples []string
}

func (l *tally) String() string {
	if l.count > len(l.examples) {
		return fmt.Sprintf("%s\nand %d more", strings.Join(l.examples, "\n"), l.count-len(l.examples))
	}
	return strings.Join(l.examples, "\n")
}

func (f *findings) replayed(run *statequery.Run, moves bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if moves {
		f.moving++
	}
	if f.passed++; run.Status == workflow.Paused {
		f.paused++
	}
}

// add records a run that the next version cannot continue. It returns errEnough after maxBroken.
func (f *findings) add(run *statequery.Run, cause string, stuck bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken.count == maxBroken {
		return errEnough
	}
	list := &f.broken
	if stuck {
		list = &f.stuck
	}
	list.addRun(run, cause)
	return nil
}

// stays records a run that remains on its own code.
func (f *findings) stays(run *statequery.Run, own *checkpoint.RunCode, cause string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.needs(own)
	f.staying.addRun(run, cause)
}

// keeps records a run that keeps its code, and whether a rollback pauses it.
func (f *findings) keeps(own *checkpoint.RunCode, withdrawn bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.needs(own)
	f.kept++
	if withdrawn {
		f.withdrawn++
	} else if !own.Reports {
		f.unchecked++
	}
}

func (f *findings) needs(own *checkpoint.RunCode) {
	if f.stayOn == nil {
		f.stayOn = map[*checkpoint.RunCode]int{}
	}
	f.stayOn[own]++
}

func (l *tally) addRun(run *statequery.Run, cause string) {
	example := fmt.Sprintf("%s %.200q: %s", run.Workflow, run.Key, oneLine(cause))
	l.count++
	at, _ := slices.BinarySearch(l.examples, example)
	l.examples = slices.Insert(l.examples, at, example)[:min(l.count, maxExamples)]
}

// report adds the findings to a report, or returns the refusal. All replays must have ended.
func (f *findings) report(override bool, report *Report) error {
	broken := count(f.broken.count, "unfinished run")
	if f.broken.count == maxBroken {
		broken = "at least " + broken
	}
	switch {
	case f.broken.count == 0:
	case override:
		report.Warnings = append(report.Warnings, fmt.Sprintf("this version cannot continue %s; each pauses at its next event\n%s", broken, &f.broken))
	default:
		return status.Error(status.Conflict, "workflow-incompatible", "incompatible workflow change", fmt.Sprintf(
			"this version cannot continue %s; nothing was changed\n%s\n"+
				"keep the code that these runs use, and add the change as a new workflow version; or let the runs finish, or cancel them\n"+
				"to switch anyway and have these runs pause, use %s", broken, &f.broken, overrideFlag))
	}
	if f.stuck.count > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"this version cannot continue %s that had already paused or diverged\n%s\n"+
				"deploy code that matches and run weir workflows resume, go back to a step with weir workflows reset, or end a run with weir workflows cancel --force", count(f.stuck.count, "run"), &f.stuck))
	}
	f.reportCode(report)
	if f.passed > 0 {
		checked := count(f.passed, "workflow run") + " replayed"
		if f.paused > 0 {
			checked += fmt.Sprintf(" (%d paused until weir workflows resume)", f.paused)
		}
		report.Checked = append(report.Checked, checked)
	}
	return nil
}

// reportCode says which code the runs will be on, and what that risks.
func (f *findings) reportCode(report *Report) {
	report.StayingRuns, report.StayingExamples = f.staying.count+f.kept, f.staying.examples
	if f.withdrawn > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"this rollback pauses %s on the withdrawn code; see weir workflows list --status paused\n%s", count(f.withdrawn, "workflow run"), runcode.Choices))
	}
	if kept := f.kept - f.withdrawn; kept > 0 {
		report.Notes = append(report.Notes, fmt.Sprintf(
			"%s will stay on earlier code; to bring a change to them, use weir workflows move", count(kept, "workflow run")))
	}
	if f.calleeChanges && f.unchecked > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"the SDK of %s on earlier code cannot check the replies and signals of this version's functions\n"+
				"keep the fields and units of each reply until those runs have ended or moved, or add a handler for the new form", count(f.unchecked, "workflow run")))
	}
	var risks []string
	if f.moving > 0 {
		risks = append(risks, fmt.Sprintf("%s will move to this code, which may read stored inputs and results differently, as after a change of a field's name or unit",
			count(f.moving, "workflow run")))
	}
	if f.staying.count > 0 {
		report.Notes = append(report.Notes, fmt.Sprintf(
			"an estimated %s will stay on earlier code; a run moves when it continues as new, or with weir workflows reset or restart", count(f.staying.count, "workflow run")))
		risks = append(risks, fmt.Sprintf("%s on earlier code will call this version's functions and children, which may ignore fields that the earlier code sends",
			count(f.staying.count, "workflow run")))
	}
	if len(risks) > 0 {
		report.Warnings = append(report.Warnings, strings.Join(risks, "\n")+
			"\nwith edition 3 and compatibility: 0.7.0 in module.yaml, runs and their children keep their code, and their messages are checked")
	}
}
