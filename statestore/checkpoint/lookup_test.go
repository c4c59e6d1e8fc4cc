package checkpoint_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// watched counts how often files are opened, and how many are open.
type watched struct {
	checkpoint.Storage

	mu     sync.Mutex // guards what follows
	opened int
	open   int
	fails  error         // of the next Open
	holds  chan struct{} // if not nil, Open waits for it
}

type watchedFile struct {
	checkpoint.File
	in *watched
}

func (w *watched) Open(ctx context.Context, name string) (checkpoint.File, error) {
	w.mu.Lock()
	holds, err := w.holds, w.fails
	w.fails = nil
	w.mu.Unlock()
	if holds != nil {
		<-holds
	}
	if err != nil {
		return nil, err
	}
	f, err := w.Storage.Open(ctx, name)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.opened++
	w.open++
	return watchedFile{f, w}, err
}

func (f watchedFile) Close() error {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	f.in.open--
	return f.File.Close()
}

// want waits until idle, then checks the opens since its last call, and the files still open.
func (w *watched) want(t *testing.T, opened, open int) {
	t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.opened != opened || w.open != open {
		t.Errorf("%d files were opened and %d are open, want %d and %d", w.opened, w.open, opened, open)
	}
	w.opened = 0
}

// looked reads a manifest's whole state through single key group lookups.
func looked(t *testing.T, l *checkpoint.Lookups, m *checkpoint.Manifest) map[string]string {
	t.Helper()
	found := map[string]string{}
	for group := range functions.KeyGroup(foldGroups) {
		state, err := l.Open(t.Context(), m, group, 0)
		if err != nil {
			t.Fatal(err)
		}
		block, err := state.Group(t.Context(), group)
		if err != nil {
			t.Fatal(err)
		}
		if block != nil {
			for e, err := range statestore.Entries(block) {
				if err != nil {
					t.Fatal(err)
				}
				found[fmt.Sprint(e.State, " ", string(e.Key))] = fmt.Sprint(string(e.Value), " until ", e.Expires)
			}
		}
		if err := state.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return found
}

func TestLookupsOpenEachFileOnceAndKeepThoseOfTheNewestCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &watched{Storage: new(checkpoint.MemoryStorage)}
		deltas, _ := epochs(t, storage, 6)
		base, err := checkpoint.FoldFiles(t.Context(), storage, "base", nil, deltas[:4], 0, foldGroups, 0)
		if err != nil {
			t.Fatal(err)
		}
		storage.opened = 0
		l := checkpoint.NewLookups(storage)
		first := &checkpoint.Manifest{Number: 4, Deltas: deltas[:4]}
		second := &checkpoint.Manifest{Number: 6, Bases: []checkpoint.FileRef{base}, Deltas: deltas[4:]}
		for _, step := range []struct {
			m            *checkpoint.Manifest
			opened, open int
		}{{first, 4, 4}, {first, 0, 4}, {second, 3, 3}, {first, 4, 7}, {second, 0, 7}} {
			got, want := looked(t, l, step.m), restored(t, storage.Storage, step.m, 0)
			if fmt.Sprint(got) != fmt.Sprint(want) || len(want) == 0 {
				t.Errorf("checkpoint %d: %v, want %v", step.m.Number, got, want)
			}
			storage.want(t, step.opened, step.open)
		}
		third := &checkpoint.Manifest{Number: 7, Bases: second.Bases, Deltas: deltas[5:]}
		held, err := l.Open(t.Context(), second, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		looked(t, l, third)
		storage.want(t, 0, 3) // one still has a reader
		if _, err := held.Group(t.Context(), 0); err != nil {
			t.Error(err)
		}
		if err := held.Close(); err != nil {
			t.Error(err)
		}
		storage.want(t, 0, 2)
		time.Sleep(time.Minute)
		storage.want(t, 0, 0)
		looked(t, l, third)
		storage.want(t, 2, 2)
		time.Sleep(time.Minute)
	})
}

func TestALookupThatFailedIsTriedAgainByTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &watched{Storage: new(checkpoint.MemoryStorage)}
		deltas, _ := epochs(t, storage, 1)
		m := &checkpoint.Manifest{Number: 1, Deltas: deltas}
		l := checkpoint.NewLookups(storage)
		lost := errors.New("no answer")
		storage.fails = lost
		if _, err := l.Open(t.Context(), m, 0, 0); !errors.Is(err, lost) {
			t.Errorf("error %v, want %v", err, lost)
		}
		looked(t, l, m)

		// A canceled reader does not affect the file's other readers.
		time.Sleep(time.Minute)
		storage.holds = make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		go cancel()
		if _, err := l.Open(ctx, m, 0, 0); !errors.Is(err, context.Canceled) {
			t.Errorf("error %v, want %v", err, context.Canceled)
		}
		close(storage.holds)
		looked(t, l, m)
		time.Sleep(time.Minute)
		storage.opened = 0
		storage.want(t, 0, 0)
	})
}
