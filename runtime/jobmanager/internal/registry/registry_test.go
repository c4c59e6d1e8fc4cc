package registry

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// saved makes a record of a job, and what a JobManager knows of it that is then left behind.
func saved(t *testing.T) (g *Registry, current, stale *Record) {
	t.Helper()
	g = &Registry{storage: &checkpoint.MemoryStorage{}}
	current = &Record{UID: "ab12", Name: "job", Desired: lifecycle.WantRunning, fresh: true}
	if err := g.Save(t.Context(), current); err != nil {
		t.Fatal(err)
	}
	known := *current
	return g, current, &known
}

func TestARecordIsNotWrittenWhereSuccessorsHaveGoneOn(t *testing.T) {
	for changes := 1; changes <= 2*keptRecords; changes++ {
		g, current, stale := saved(t)
		current.Desired = lifecycle.WantCanceled
		for range changes {
			if err := g.Save(t.Context(), current); err != nil {
				t.Fatal(err)
			}
		}
		if err := g.Save(t.Context(), stale); !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("%d changes by another: %v", changes, err)
		}
		records, err := g.Load(t.Context())
		if err != nil || len(records) != 1 || records[0].Desired != lifecycle.WantCanceled {
			t.Errorf("%d changes by another, and the records say %+v, %v", changes, records, err)
		}
	}
}

func TestARecordInDoubtThatCannotBeReadIsNotAnothers(t *testing.T) {
	g, current, _ := saved(t)
	for _, step := range []string{"ack", "open"} { // the second write finds the first one's file
		g.storage.(*checkpoint.MemoryStorage).Fail = func(at, _ string) error {
			if at == step {
				return syscall.EIO
			}
			return nil
		}
		if err := g.Save(t.Context(), current); !errors.Is(err, syscall.EIO) || errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("%s: %v", step, err)
		}
	}
	g.storage.(*checkpoint.MemoryStorage).Fail = nil
	if err := g.Save(t.Context(), current); err != nil || current.Sequence != 3 {
		t.Errorf("record %d: %v", current.Sequence, err)
	}
}

// makeAgain makes a job of the name of one that was deleted.
func makeAgain(t *testing.T, g *Registry) *Record {
	t.Helper()
	above, err := g.Vacate(t.Context(), "job")
	again := &Record{Sequence: above, fresh: true, UID: "cd34", Name: "job", Desired: lifecycle.WantRunning}
	if err = errors.Join(err, g.Save(t.Context(), again)); err != nil {
		t.Fatalf("the job cannot be made again: %v", err)
	}
	return again
}

func TestARecordIsNotWrittenBehindTheEndOfItsJob(t *testing.T) {
	g, current, stale := saved(t)
	current.Deleted, current.DeletedAt = true, time.Now()
	if err := errors.Join(g.Save(t.Context(), current), g.Remove(t.Context(), current.Tombstone())); err != nil {
		t.Fatal(err)
	}
	if err := g.Save(t.Context(), stale); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("a job that was deleted is changed: %v", err)
	}
	makeAgain(t, g)
	if err := g.Save(t.Context(), stale); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("the next job of that name is changed: %v", err)
	}
	if records, err := g.Load(t.Context()); err != nil || len(records) != 1 || records[0].UID != "cd34" {
		t.Errorf("%+v, %v", records, err)
	}
}

// A JobManager that was stopped while it deleted a job goes on deleting when another one has made
// the next.
func TestADeletionThatGoesOnLateLeavesTheNextJobOfTheName(t *testing.T) {
	for changes := range 3 * keptRecords {
		g, current, _ := saved(t)
		current.Deleted, current.DeletedAt = true, time.Now()
		if err := errors.Join(g.Save(t.Context(), current), g.Remove(t.Context(), current.Tombstone())); err != nil {
			t.Fatal(err)
		}
		again := makeAgain(t, g)
		for range changes {
			if err := g.Save(t.Context(), again); err != nil {
				t.Fatal(err)
			}
		}
		if err := g.Remove(t.Context(), current.Tombstone()); err != nil {
			t.Fatal(err)
		}
		if records, err := g.Load(t.Context()); err != nil || len(records) != 1 || records[0].UID != "cd34" {
			t.Errorf("%d changes of the new job: %+v, %v", changes, records, err)
		}
	}
}

func TestNothingIsLeftOfAJobThatWasDeletedADayAgo(t *testing.T) {
	g, current, _ := saved(t)
	current.Deleted, current.DeletedAt = true, time.Now().Add(-TombstoneRetention)
	if err := errors.Join(g.Save(t.Context(), current), g.Remove(t.Context(), current.Tombstone())); err != nil {
		t.Fatal(err)
	}
	if names, err := g.storage.List(t.Context(), ""); err != nil || len(names) > 0 {
		t.Errorf("%v %v", names, err)
	}
}

func TestTheCurrentVersionStaysHoweverManyFollow(t *testing.T) {
	for _, takenBack := range []bool{false, true} {
		r := &Record{Current: 1}
		for number := range 3 * keptVersions {
			next := &Version{TakenBack: takenBack}
			next.Number = number + 1
			r.add(next)
		}
		if r.Version(1) == nil || len(r.Versions) != keptVersions {
			t.Errorf("taken back %v: %d versions %+v", takenBack, len(r.Versions), r.Versions)
		}
	}
}
