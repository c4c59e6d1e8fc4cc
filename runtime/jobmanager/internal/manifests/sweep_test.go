package manifests

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// A leader may lead for months, while epochs, folds and attempts fail.
func TestASweepTakesWhatNoManifestWillEverName(t *testing.T) {
	const own = "jobs/ab12/"
	storage := &checkpoint.MemoryStorage{}
	log := checkpoint.OpenLog(storage, own)
	at := Head{
		Term: 7, Attempt: wire.Attempt{Job: "ab12", Attempt: 4},
		Manifest: &checkpoint.Manifest{Number: 30, Deltas: refs(own + "data/7-3-9-named " + own + "data/7-4-10-named")},
	}
	pinned := map[*checkpoint.Manifest]bool{{Deltas: refs(own + "data/7-3-2-pinned")}: true}
	if _, err := log.Latest(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := log.Append(t.Context(), at.Manifest); err != nil {
		t.Fatal(err)
	}
	stay := strings.Fields(`
		base/7-4-28-running base/7-4-30-later base/8-4-1-next-leader base/7-5-1-next-attempt
		data/7-3-2-pinned data/7-3-9-named data/7-4-10-named data/7-4-12-open data/7-4-13-later data/8-4-1-next-leader data/7-5-1-next-attempt
		manifest-0000000000000030
		spill/6-4-1-taken-over spill/7-4-1-own spill/8-5-1-next-attempt`)
	gone := strings.Fields(`
		base/6-4-29-leader-before base/7-3-40-attempt-before base/7-4-27-failed base/7-4-29-replaced
		data/6-4-12-leader-before data/7-3-40-attempt-before data/7-4-11-declined
		spill/7-3-1-attempt-before`)
	for _, name := range slices.Concat(stay, gone) {
		if strings.HasPrefix(name, "manifest") {
			continue
		}
		if err := storage.Create(t.Context(), own+name, func(io.Writer) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	inUse := at.NamesInUse(pinned, refs(own+"base/7-4-28-running"), 12) // trigger 12 is in progress
	if err := new(Sweeper).Plan(log, at, Keep{InUse: inUse, Points: noPoints})(t.Context()); err != nil {
		t.Fatal(err)
	}
	left, err := storage.List(t.Context(), own)
	for i := range left {
		left[i] = strings.TrimPrefix(left[i], own)
	}
	slices.Sort(stay)
	if err != nil || !slices.Equal(left, stay) {
		t.Errorf("left are %q %v, want %q", left, err, stay)
	}
}

func noPoints(context.Context) (map[string][]checkpoint.FileRef, error) { return nil, nil }

// A job that mostly sleeps may never commit many epochs under one leader.
func TestASweepCountsTheManifestsOfEarlierLeadersAndAttempts(t *testing.T) {
	var s Sweeper
	m := &checkpoint.Manifest{Number: sweepEvery}
	if !s.Due(m) {
		t.Fatal("a new leader does not sweep")
	}
	s.Plan(nil, Head{Manifest: m}, Keep{})
	s.sweeping.Store(false)
	if s.Due(&checkpoint.Manifest{Number: 2*sweepEvery - 1}) || !s.Due(&checkpoint.Manifest{Number: 2 * sweepEvery}) {
		t.Errorf("the next sweep is not due after %d manifests", sweepEvery)
	}
}
