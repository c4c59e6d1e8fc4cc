package checkpoint_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestATermLeadsUntilSomebodyElseAppends(t *testing.T) {
	storage := &checkpoint.MemoryStorage{}
	first, _ := begin(t, storage)
	for number := uint64(1); number <= 2; number++ {
		appendTo(t, first, number)
		if err := first.Leads(t.Context()); err != nil {
			t.Errorf("behind manifest %d: %v", number, err)
		}
	}
	second, _ := begin(t, storage)
	if err := errors.Join(first.Leads(t.Context()), second.Leads(t.Context())); err != nil {
		t.Errorf("who has only read has the log: %v", err)
	}
	for number := uint64(3); number <= 6; number++ {
		appendTo(t, second, number)
		if err := second.Sweep(t.Context(), number, func(string) bool { return false }); err != nil {
			t.Fatal(err)
		}
		if err := first.Leads(t.Context()); !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("when another has written manifest %d: %v", number, err)
		}
		if err := second.Leads(t.Context()); err != nil {
			t.Errorf("who has written manifest %d: %v", number, err)
		}
	}
}

func TestWhoLeadsIsToldSoWhileItsManifestIsWritten(t *testing.T) {
	for _, test := range []struct {
		name, step string
		others     uint64 // manifests that another leader appends meanwhile
		swept      bool
	}{
		{"before it is there", "write", 0, false},
		{"before it is durable", "sync", 0, false},
		{"another has the number", "write", 1, false},
		{"another has gone on from it", "sync", 1, false},
		{"the number is free again", "write", 3, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stalls atomic.Bool
				goOn := make(chan struct{})
				storage := &checkpoint.MemoryStorage{Fail: func(step, _ string) error {
					if step == test.step && stalls.Swap(false) {
						<-goOn
					}
					return nil
				}}
				first, _ := begin(t, storage)
				appendTo(t, first, 1)
				stalls.Store(true)
				go func() { _ = first.Append(t.Context(), &checkpoint.Manifest{Number: 2, Term: 1}) }() // see Leads
				synctest.Wait()
				second, latest := begin(t, storage)
				for n := range test.others {
					appendTo(t, second, latest.Number+1+n)
				}
				if test.swept {
					if err := second.Sweep(t.Context(), latest.Number+test.others, func(string) bool { return false }); err != nil {
						t.Fatal(err)
					}
				}
				told := make(chan error, 1)
				go func() { told <- first.Leads(t.Context()) }()
				synctest.Wait()
				if waits := len(told) == 0; waits != (test.others > 0) {
					t.Errorf("it waits for the manifest: %v", waits)
				}
				close(goOn)
				if err := <-told; errors.Is(err, checkpoint.ErrExists) != (test.others > 0) {
					t.Errorf("it is told %v", err)
				}
			})
		})
	}
}

// slowOpens makes a check of the log take longer than an Append.
type slowOpens struct{ checkpoint.Storage }

func (s slowOpens) Open(ctx context.Context, name string) (checkpoint.File, error) {
	time.Sleep(50 * time.Millisecond)
	return s.Storage.Open(ctx, name)
}

func TestLeadsReturnsWhileManifestsAreAppendedWithoutAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := checkpoint.OpenLog(slowOpens{&checkpoint.MemoryStorage{}}, "jobs/a")
		if _, err := log.Latest(t.Context()); err != nil {
			t.Fatal(err)
		}
		appendTo(t, log, 1)
		told := make(chan error, 1)
		go func() {
			time.Sleep(10 * time.Millisecond)
			told <- log.Leads(t.Context())
		}()
		for number := uint64(2); number < 20; number++ {
			appendTo(t, log, number)
		}
		if len(told) == 0 {
			t.Error("Leads has not returned during 18 appends")
		}
		if err := <-told; err != nil {
			t.Error(err)
		}
	})
}

func TestWhoWritesUnderANumberThatWasSweptDoesNotLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalls atomic.Bool
		goOn := make(chan struct{})
		storage := &checkpoint.MemoryStorage{Fail: func(step, _ string) error {
			if step == "sync" && stalls.Swap(false) {
				<-goOn
			}
			return nil
		}}
		first, _ := begin(t, storage)
		appendTo(t, first, 1)
		second, _ := begin(t, storage)
		for number := uint64(2); number <= 5; number++ {
			appendTo(t, second, number)
		}
		if err := second.Sweep(t.Context(), 5, func(string) bool { return false }); err != nil {
			t.Fatal(err)
		}
		stalls.Store(true)
		go func() { _ = first.Append(t.Context(), &checkpoint.Manifest{Number: 2, Term: 1}) }() // see Leads
		synctest.Wait()
		told := make(chan error, 1)
		go func() { told <- first.Leads(t.Context()) }()
		synctest.Wait()
		close(goOn)
		if err := <-told; !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("it is told %v", err)
		}
	})
}
