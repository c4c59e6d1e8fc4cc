package functions

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// WorkflowState names the state that holds a workflow's runs. The dictionary adds it, and no module
// can declare it.
const WorkflowState = "$workflow"

// The handlers that the host provides for every workflow.
const (
	WorkflowResult    = "result"
	WorkflowStatus    = "status"
	WorkflowCancel    = "cancel"
	WorkflowInterrupt = "interrupt"
	WorkflowKill      = "kill"
	WorkflowResume    = "resume"
	WorkflowSignal    = "signal." // followed by the signal's name
	WorkflowUpdate    = "update."
	WorkflowQuery     = "query."
)

// WorkflowSpec marks a function as a workflow.
type WorkflowSpec struct {
	Versions []uint32 `json:"versions"` // new runs use the highest
}

// Workflows is the workflows section of a job. A zero field selects the default of sdk/workflow.
type Workflows struct {
	Retention  time.Duration `json:"retention,omitempty"` // of finished runs
	MaxSteps   int           `json:"maxSteps,omitempty"`
	MaxJournal int64         `json:"maxJournal,omitempty"` // bytes
	// RunsBehind is MoveRunsBehind, KeepRunsBehind or empty. It applies when runs begin to keep their
	// code, to those that have had no event since the running version was deployed.
	RunsBehind string `json:"runsBehind,omitempty"`
}

// The values of Workflows.RunsBehind.
const (
	MoveRunsBehind = "move"
	KeepRunsBehind = "keep"
)

// WorkflowAccess returns the access level of a workflow's handler, or "" if there is none.
func WorkflowAccess(handler string) string {
	switch handler {
	case WorkflowStatus:
		return abi.AccessRead
	case WorkflowResult, WorkflowCancel, WorkflowInterrupt, WorkflowKill, WorkflowResume:
		return abi.AccessWrite
	}
	switch prefix, _ := SplitWorkflowHandler(handler); prefix {
	case WorkflowSignal, WorkflowUpdate:
		return abi.AccessWrite
	case WorkflowQuery:
		return abi.AccessRead
	}
	return ""
}

// SplitWorkflowHandler splits the handler of a signal, update or query after its prefix, such as
// [WorkflowSignal]. It returns empty strings for any other handler.
func SplitWorkflowHandler(handler string) (prefix, name string) {
	for _, prefix := range [...]string{WorkflowSignal, WorkflowUpdate, WorkflowQuery} {
		if name, ok := strings.CutPrefix(handler, prefix); ok && abi.ValidSignal(name) {
			return prefix, name
		}
	}
	return "", ""
}

func parseWorkflows(o *object) Workflows {
	retention := o.field("retention").doc("How long a finished run keeps its result and its key. Default: 24h.")
	steps := o.field("maxSteps").doc("A run pauses if it needs more steps. Default: see [limits](limits.md#workflows).")
	journal := o.field("maxJournal").doc("A run pauses if its journal would be larger. Default: see [limits](limits.md#workflows).")
	w := Workflows{Retention: retention.duration(0), MaxSteps: steps.integer(0), MaxJournal: journal.size(0)}
	w.RunsBehind = o.field("runsBehind").doc("When the job adds `compatibility`: whether [runs that are behind](workflow-rules.md#adding-compatibility) "+
		"move to the version that was running, or keep their code. Default: the deployment is refused if there are such runs.", MoveRunsBehind, KeepRunsBehind).text("")
	positive := func(v value, name string, n int64) {
		if v.present() && n == 0 {
			v.problem("omit it to use the default", "workflows.%s must be above 0", name)
		}
	}
	positive(retention, "retention", int64(w.Retention))
	positive(steps, "maxSteps", int64(w.MaxSteps))
	positive(journal, "maxJournal", w.MaxJournal)
	o.done()
	return w
}

func (w *Workflows) check(f *findings) {
	if w.Retention != 0 && (w.Retention < time.Second || w.Retention.Milliseconds() > maxExpiryMillis) {
		f.add("workflows.retention", "", "the retention is %v; it must be 1 second to 10 years", w.Retention)
	}
	if w.RunsBehind != "" && w.RunsBehind != MoveRunsBehind && w.RunsBehind != KeepRunsBehind {
		f.add("workflows.runsBehind", "", "runsBehind is %.64q; it must be move or keep", w.RunsBehind)
	}
	if w.MaxSteps != 0 {
		within(f, "workflows.maxSteps", int64(w.MaxSteps), 1, 100_000)
	}
	if w.MaxJournal != 0 {
		within(f, "workflows.maxJournal", w.MaxJournal, 1<<10, 64<<20)
	}
}

func checkWorkflow(f *findings, path string, spec *FunctionSpec) {
	if spec.Workflow == nil {
		return
	}
	if len(spec.States)+len(spec.Handlers) > 0 || spec.EventTime != nil || spec.Step {
		f.add(path, "move them to a function that the workflow calls", "workflow %s cannot have states, named handlers or event time, or be a step", spec.Type)
	}
	versions := slices.Sorted(slices.Values(spec.Workflow.Versions))
	if n := len(versions); n == 0 || n > maxParts || versions[0] == 0 || versions[n-1] > math.MaxInt32 || len(slices.Compact(versions)) != n {
		f.add(path, "", "workflow %s must have 1 to %d different versions, each from 1 to %d", spec.Type, maxParts, math.MaxInt32)
	}
}

// storedStates returns the states that need a number in the dictionary.
func (s *FunctionSpec) storedStates() []StateSpec {
	if s.Workflow != nil {
		return []StateSpec{{Name: WorkflowState, Type: "workflow"}}
	}
	return s.States
}

// checkScheduledRuns refuses an overlap policy that would have no effect.
func (j *Job) checkScheduledRuns(f *findings, specs map[TypeName]*FunctionSpec) {
	for i := range j.Schedules {
		s := &j.Schedules[i]
		if spec := specs[s.Target]; s.Overlap == OverlapAllow && (spec == nil || spec.Workflow == nil || s.Handler != "") {
			f.add(fmt.Sprintf("schedules[%d].overlap", i), "use queue or skip",
				"overlap: allow applies only to a schedule that starts a workflow; %s handles the messages of a key in order", s.Target)
		}
	}
}

// SerializesRuns reports whether a schedule starts a workflow whose runs must not overlap.
func (j *Job) SerializesRuns(s *Schedule) bool {
	isTarget := func(f FunctionSpec) bool { return f.Type == s.Target && f.Workflow != nil && s.Handler == "" }
	for i := range j.Modules {
		if m := &j.Modules[i]; m.Description != nil && slices.ContainsFunc(m.Description.Functions, isTarget) {
			return s.Overlap == OverlapSkip || s.Overlap == OverlapQueue && m.Edition().QueuesScheduledRuns()
		}
	}
	return false
}

// ReplayIgnoresBody reports whether a workflow's request goes to a service with that setting. A fetch
// has no service name, and its path is a URL.
func (j *Job) ReplayIgnoresBody(service, path string) bool {
	s := j.Service(service)
	if service == "" {
		s, _ = j.ServiceFor(path)
	}
	return s != nil && s.ReplayIgnoresBody
}
