package functions

import (
	"fmt"
	"slices"
	"time"
)

const (
	// MaxHistory is the largest History.Last.
	MaxHistory = 1000

	defaultHistory     = 20
	defaultKeepHistory = 72 * time.Hour
	minKeepHistory     = time.Second
)

// History says which functions keep the last invocations of each key.
type History struct {
	Functions []string `json:"functions,omitempty"`
	HistoryLimit
}

// HistoryLimit says how much history a key keeps.
type HistoryLimit struct {
	Last    int           `json:"last,omitempty"`    // entries
	KeepFor time.Duration `json:"keepFor,omitempty"` // from each entry's time
}

// HistoryOf returns the limit for a function as users name it, and whether the function has history.
// An entry holds values of state, so KeepFor is at most the shortest TTL that the function declares.
func (j *Job) HistoryOf(function TypeName) (limit HistoryLimit, on bool) {
	if !slices.Contains(j.History.Functions, function.String()) {
		return limit, false
	}
	limit = j.History.HistoryLimit
	for _, m := range j.Modules {
		if m.Description == nil {
			continue
		}
		for _, f := range m.Description.Functions {
			for _, s := range f.States {
				if f.Type == function && s.Expires != nil && s.Expires.Millis < limit.KeepFor.Milliseconds() {
					limit.KeepFor = time.Duration(s.Expires.Millis) * time.Millisecond
				}
			}
		}
	}
	return limit, true
}

// periodsAfter returns Dictionary.History for a version with these settings.
func (h *History) periodsAfter(before map[string]int) map[string]int {
	if len(before)+len(h.Functions) == 0 {
		return nil
	}
	periods := map[string]int{}
	for name, n := range before {
		periods[name] = min(n, -n)
	}
	for _, name := range h.Functions {
		if periods[name] = before[name]; before[name] <= 0 {
			periods[name] = 1 - before[name]
		}
	}
	return periods
}

func (p *parsing) history(o *object) (h History) {
	listed := o.field("functions").doc("The functions, such as `shop/order`, whose keys keep their last invocations. " +
		"Workflows, windows and steps cannot have history.")
	h.Functions = listed.texts()
	last := o.field("last").doc("How many entries each key keeps, at most 1,000. Default: 20.")
	h.Last = last.integer(defaultHistory)
	keep := o.field("keepFor").doc("How long an entry is kept, at least 1s. It is lowered to the shortest TTL of the function's states. Default: 72h.")
	h.KeepFor = keep.duration(defaultKeepHistory)
	o.done()
	if len(h.Functions) == 0 && !last.present() && !keep.present() {
		return History{}
	}
	return h
}

func (h *History) check(f *findings) {
	switch {
	case len(h.Functions) == 0 && h.HistoryLimit == HistoryLimit{}:
	case len(h.Functions) == 0:
		f.add("history", "list them, such as functions: [shop/order], or remove history", "history names no functions")
	case h.Last < 1 || h.Last > MaxHistory:
		f.add("history.last", "omit it to keep 20 entries", "history.last %d is not from 1 to %d", h.Last, MaxHistory)
	case h.KeepFor < minKeepHistory:
		f.add("history.keepFor", "omit it to keep entries for 72h", "history.keepFor %v is below %v", h.KeepFor, minKeepHistory)
	}
}

// checkHistoryTargets refuses names whose history would stay empty.
func (j *Job) checkHistoryTargets(f *findings, specs map[TypeName]*FunctionSpec, names []string) {
	for i, name := range j.History.Functions {
		path := fmt.Sprintf("history.functions[%d]", i)
		t, err := ParseTypeName(name)
		switch spec := specs[t]; {
		case err != nil || t.Name == Wildcard || spec == nil && !j.mayHaveFunction(t):
			f.add(path, didYouMean(name, names), "no module has function %.512q", name)
		case spec == nil:
		case spec.Workflow != nil:
			f.add(path, "remove it; each run has a journal, which weir workflows describe shows", "%s is a workflow, and cannot have history", name)
		case spec.Step:
			f.add(path, "list the function that receives its records", "%s is a step, and cannot have history", name)
		case slices.ContainsFunc(spec.States, func(s StateSpec) bool { return s.Windows != nil }):
			f.add(path, "list the function that receives its results", "%s has windows, and cannot have history", name)
		}
	}
}
