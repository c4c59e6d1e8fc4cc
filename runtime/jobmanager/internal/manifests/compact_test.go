package manifests

import (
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
	fold := &compaction{deltas: refs("1 2 3"), file: &checkpoint.FileRef{Name: "base"}}
	join := &compaction{deltas: refs("4 5"), merge: true, file: &checkpoint.FileRef{Name: "4-5"}}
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

func TestAResultThatALeaderBeforeAskedForIsNotTaken(t *testing.T) {
	for _, merge := range []bool{false, true} {
		c := &compaction{name: "base/7-1-40-fold", merge: merge}
		p := &Compactor{}
		if merge {
			p.join = c
		} else {
			p.fold = c
		}
		p.Compacted(&wire.Folded{Name: "base/6-1-30-fold", Merge: merge, File: checkpoint.FileRef{Name: "base/6-1-30-fold"}}, discard)
		p.Compacted(&wire.Folded{Name: "base/6-1-30-fold", Merge: merge, Error: "disk full"}, discard)
		if p.fold != nil && p.fold.file != nil || p.join != nil && p.join.file != nil || p.fold == nil && p.join == nil {
			t.Fatalf("merge %v: %+v, %+v", merge, p.fold, p.join)
		}
		p.Compacted(&wire.Folded{Name: c.name, Merge: merge, File: checkpoint.FileRef{Name: c.name}}, discard)
		if done := p.TakeCompacted(); len(done) != 1 || done[0].file.Name != c.name {
			t.Errorf("merge %v: %+v", merge, done)
		}
	}
}

func TestFoldsThatGoOnFailingComeFewerAndHoldNoJoinBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Compactor{}
		var folds, joins []int
		for second := range 100 { // an epoch is committed in each, and whoever is asked for a fold or a join answers
			p.Compact(overdue, false, func(*wire.Fold) {})
			if p.fold != nil {
				folds = append(folds, second)
				p.Compacted(&wire.Folded{Name: p.fold.name, Error: "no room"}, discard)
			}
			if p.join != nil {
				joins = append(joins, second)
				answer := &wire.Folded{Name: p.join.name, Merge: true}
				if len(joins) == 1 {
					answer.Error = "no room"
				}
				p.Compacted(answer, discard)
				p.TakeCompacted()
			}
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
		new(Compactor).Compact(overdue, false, func(f *wire.Fold) { got = append(got, f) })
		if len(got) != 1 || got[0].Now != time.Now().UnixMilli() {
			t.Errorf("%+v", got)
		}
	})
}

// overdue has too many deltas.
var overdue = Head{Manifest: &checkpoint.Manifest{Deltas: refs(strings.Repeat("delta ", 100))}}

var discard = slog.New(slog.DiscardHandler)
