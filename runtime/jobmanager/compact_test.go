package jobmanager

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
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
		next := nextManifest(m, &coordinator.Epoch{}, test.done, m.Time)
		if names(next.Bases) != test.bases || names(next.Deltas) != test.deltas {
			t.Errorf("%s: bases %s, deltas %s", what, names(next.Bases), names(next.Deltas))
		}
	}
}

func TestAResultThatALeaderBeforeAskedForIsNotTaken(t *testing.T) {
	for _, merge := range []bool{false, true} {
		c := &compaction{name: "base/7-1-40-fold", merge: merge}
		p := &compactor{}
		if merge {
			p.join = c
		} else {
			p.fold = c
		}
		p.compacted(&wire.Folded{Name: "base/6-1-30-fold", Merge: merge, File: checkpoint.FileRef{Name: "base/6-1-30-fold"}})
		p.compacted(&wire.Folded{Name: "base/6-1-30-fold", Merge: merge, Error: "disk full"})
		if p.fold != nil && p.fold.file != nil || p.join != nil && p.join.file != nil || p.fold == nil && p.join == nil {
			t.Fatalf("merge %v: %+v, %+v", merge, p.fold, p.join)
		}
		p.compacted(&wire.Folded{Name: c.name, Merge: merge, File: checkpoint.FileRef{Name: c.name}})
		if done := p.takeCompacted(); len(done) != 1 || done[0].file.Name != c.name {
			t.Errorf("merge %v: %+v", merge, done)
		}
	}
}

func TestFoldsThatGoOnFailingComeFewerAndHoldNoJoinBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := overdueCompactor(wire.NewNetwork())
		var folds, joins []int
		for second := range 100 { // an epoch is committed in each, and whoever is asked for a fold or a join answers
			p.compact(false)
			if p.fold != nil {
				folds = append(folds, second)
				p.compacted(&wire.Folded{Name: p.fold.name, Error: "no room"})
			}
			if p.join != nil {
				joins = append(joins, second)
				answer := &wire.Folded{Name: p.join.name, Merge: true}
				if len(joins) == 1 {
					answer.Error = "no room"
				}
				p.compacted(answer)
				p.takeCompacted()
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
		network := wire.NewNetwork()
		folds := network.Join("taskmanager")
		p := overdueCompactor(network)
		p.compact(false)
		got, err := folds.Receive()
		if err != nil || len(got) != 1 || got[0].Message.(*wire.Fold).Now != time.Now().UnixMilli() {
			t.Errorf("%+v %v", got, err)
		}
	})
}

// overdueCompactor returns a compactor whose manifest has too many deltas.
func overdueCompactor(network *wire.Network) *compactor {
	return &compactor{
		handle: &jobHandle{env: &environment{endpoint: network.Join("jobmanager")}, log: slog.New(slog.DiscardHandler)},
		store:  &jobStore{record: &registry.Record{}, manifest: &checkpoint.Manifest{Deltas: refs(strings.Repeat("delta ", 100))}},
		tasks:  &taskSet{workers: map[string][]int{"taskmanager": nil}},
	}
}
