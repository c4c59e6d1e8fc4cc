package manifests

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func refs(names string) (refs []checkpoint.FileRef) {
	for _, name := range strings.Fields(names) {
		refs = append(refs, checkpoint.FileRef{Name: name})
	}
	return refs
}

func names(refs []checkpoint.FileRef) string {
	var names []string
	for _, ref := range refs {
		names = append(names, ref.Name)
	}
	return strings.Join(names, " ")
}

func TestAFoldAndAJoinBesideItTakeThePlaceOfWhatTheyAreMadeOf(t *testing.T) {
	fold := &compaction{inputs: map[string]bool{"old": true, "1": true, "2": true, "3": true}, outputs: refs("base")}
	join := &compaction{inputs: map[string]bool{"4": true, "5": true}, merge: true, outputs: refs("4-5")}
	for what, test := range map[string]struct {
		done          []*compaction
		bases, deltas string
	}{
		"nothing":        {nil, "old", "1 2 3 4 5 6"},
		"the fold":       {[]*compaction{fold}, "base", "4 5 6"},
		"the join":       {[]*compaction{join}, "old", "1 2 3 4-5 6"},
		"both":           {[]*compaction{fold, join}, "base", "4-5 6"},
		"the join first": {[]*compaction{join, fold}, "base", "4-5 6"},
	} {
		m := &checkpoint.Manifest{Number: 7, Bases: refs("old"), Deltas: refs("1 2 3 4 5 6")}
		next := Next(m, &coordinator.Epoch{}, test.done, m.Time)
		if names(next.Bases) != test.bases || names(next.Deltas) != test.deltas {
			t.Errorf("%s: bases %s, deltas %s", what, names(next.Bases), names(next.Deltas))
		}
	}
}

func alone() *Compactor {
	p := &Compactor{}
	p.Assign(map[string][]int{"a": {0}}, 1, func(string) bool { return true })
	return p
}

func TestAResultThatALeaderBeforeAskedForIsNotTaken(t *testing.T) {
	for _, merge := range []bool{false, true} {
		p, name := alone(), ""
		p.Compact(overdue, merge, func(_ string, f *wire.Fold) { name = f.Name })
		p.Compacted(&wire.Folded{Name: "base/6-1-30-fold", Merge: merge, File: checkpoint.FileRef{Name: "base/6-1-30-fold"}}, discard)
		p.Compacted(&wire.Folded{Name: "base/6-1-30-fold", Merge: merge, Error: "disk full"}, discard)
		if got := names(p.Next(overdue.Manifest, &coordinator.Epoch{}, time.Now()).Files()); got != "delta" {
			t.Fatalf("merge %v: %s", merge, got)
		}
		p.Compacted(&wire.Folded{Name: name, Merge: merge, File: checkpoint.FileRef{Name: name}}, discard)
		if got := names(p.Next(overdue.Manifest, &coordinator.Epoch{}, time.Now()).Files()); got != name {
			t.Errorf("merge %v: %s", merge, got)
		}
	}
}

func TestFoldsThatGoOnFailingComeFewerAndHoldNoJoinBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := alone()
		var folds, joins []int
		for second := range 100 { // an epoch is committed in each, and whoever is asked for a fold or a join answers
			var answers []*wire.Folded
			p.Compact(overdue, false, func(_ string, f *wire.Fold) {
				answer := &wire.Folded{Name: f.Name, Merge: f.Merge, Error: "no room"}
				if !f.Merge {
					folds = append(folds, second)
				} else if joins = append(joins, second); len(joins) > 1 {
					answer.Error = ""
				}
				answers = append(answers, answer)
			})
			for _, answer := range answers {
				p.Compacted(answer, discard)
			}
			p.Next(overdue.Manifest, &coordinator.Epoch{}, time.Now())
			time.Sleep(time.Second)
		}
		if got := fmt.Sprint(folds, joins); !strings.HasPrefix(got, "[0 10 30 70] [1 11 12 ") {
			t.Errorf("folds and joins were asked for at %s", got)
		}
	})
}

func TestAFoldIsAskedForWithTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []*wire.Fold
		alone().Compact(overdue, false, func(_ string, f *wire.Fold) { got = append(got, f) })
		if len(got) != 1 || got[0].Now != time.Now().UnixMilli() {
			t.Errorf("%+v", got)
		}
	})
}

func TestAnotherTaskManagerRetriesAFailedCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 1, "broken", "healthy")
		for range 300 {
			m.epoch(modelGroups)
			m.answer(func(r request) error {
				if r.worker == "broken" {
					return errors.New("access denied")
				}
				return nil
			})
			time.Sleep(time.Second)
		}
		if n := len(m.at.Manifest.Deltas); n > 100 {
			t.Errorf("%d deltas have accumulated", n)
		}
	})
}

// overdue has too many deltas.
var overdue = Head{Manifest: &checkpoint.Manifest{Deltas: refs(strings.Repeat("delta ", 100))}}

var discard = slog.New(slog.DiscardHandler)
