package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/internal/testenv/workload"
)

// copied says that of every effect that came there is a copy.
func (w *world) copied() bool {
	if !w.plan.has("copies") || w.plan.has("atMostOnce") {
		return true
	}
	copies := map[Record]bool{}
	for _, partition := range w.records(Copies) {
		for _, r := range partition {
			copies[r] = true
		}
	}
	for _, partition := range w.records(workload.Effects) {
		for _, r := range partition {
			if !copies[r] {
				return false
			}
		}
	}
	return true
}

// judgeCopies compares at-least-once output with the effects, which were found good.
func (w *world) judgeCopies() {
	if w.plan.has("atMostOnce") {
		w.judgeAtMostOnce()
		return
	}
	if !w.plan.has("copies") {
		return
	}
	if err := CheckCopies(w.records(workload.Effects), w.records(Copies)); err != nil {
		w.violate("copies", "%v", err)
	}
}

// origin is what every run of an input makes the same in an output. A key's running numbers depend on the order in which
// messages of several senders came.
type origin struct {
	token workload.Token
	hops  uint8
	from  uint16
}

func originOf(o *workload.Output) origin { return origin{o.Token, o.Hops, o.From} }

// CheckCopies compares at-least-once output with the effects that it is of, both by partition: there is a copy of each, in
// the order of each key, between which others may come again; and nothing else is there, except what a crash has taken back
// and another run of the same input has made anew.
func CheckCopies(effects, copies [][]Record) error {
	caused := map[string]map[origin]bool{}
	owed := map[string][]string{}
	for _, partition := range effects {
		for _, r := range partition {
			owed[r.Key] = append(owed[r.Key], r.Value)
			if caused[r.Key] == nil {
				caused[r.Key] = map[origin]bool{}
			}
			output, err := workload.ParseOutput(r.Value)
			if err != nil {
				return fmt.Errorf("effect %q: %w", r.Value, err)
			}
			caused[r.Key][originOf(&output)] = true
		}
	}
	for _, partition := range copies {
		for _, r := range partition {
			output, err := workload.ParseOutput(r.Value)
			if err != nil {
				return fmt.Errorf("copy %q at %s: %w", r.Value, r.Key, err)
			}
			if !caused[r.Key][originOf(&output)] {
				return fmt.Errorf("copy %q at %s is of no effect", r.Value, r.Key)
			}
			if next := owed[r.Key]; len(next) > 0 && next[0] == r.Value {
				owed[r.Key] = next[1:]
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(owed)) {
		if missing := owed[key]; len(missing) > 0 {
			return fmt.Errorf("copy %q at %s is lost, or out of order", missing[0], key)
		}
	}
	return nil
}
