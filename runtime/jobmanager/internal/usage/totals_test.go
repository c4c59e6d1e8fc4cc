package usage

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// unreliable fails a third of its writes, and another third after they took effect.
type unreliable struct {
	checkpoint.Storage
	random *rand.Rand
}

func (u unreliable) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	switch u.random.IntN(3) {
	case 0:
		return io.ErrClosedPipe
	case 1:
		return errors.Join(u.Storage.Create(ctx, name, write), io.ErrClosedPipe)
	}
	return u.Storage.Create(ctx, name, write)
}

func TestFailedWritesAndReplacedLeadersNeverLowerOrRepeatATotal(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	storage, log := unreliable{&checkpoint.MemoryStorage{}, random}, slog.New(slog.DiscardHandler)
	leader, replaced := New(storage, log), New(storage, log)
	var done, shown, unflushed, lost int64
	for range 2000 {
		switch random.IntN(10) {
		case 0:
			leader, replaced = New(storage, log), leader
			lost, unflushed = lost+unflushed, 0
		case 1:
			_ = replaced.Flush(t.Context(), nil)
		}
		leader.Add(Totals{"red": {Requests: 1}})
		done++
		unflushed++
		if leader.Flush(t.Context(), nil) == nil {
			unflushed = 0
		}
		total := leader.Stored()["red"].Requests
		if total < shown || total > done || total < done-lost-unflushed {
			t.Fatalf("the total went from %d to %d after %d requests, of which %d may be missing", shown, total, done, lost+unflushed)
		}
		shown = total
	}
}

func TestRestoringABackupTwiceCountsItOnce(t *testing.T) {
	s := New(&checkpoint.MemoryStorage{}, nil)
	for range 2 {
		s.Add(Totals{"red": {Requests: 1}})
		if err := s.Flush(t.Context(), Totals{"red": {Requests: 100}}); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.Stored()["red"].Requests; got != 102 {
		t.Errorf("got %d requests, want 102", got)
	}
}

func TestGoldenFileOfFormat1(t *testing.T) {
	s := New(checkpoint.DirectoryAsItIs("testdata/v1"), nil)
	want := wire.UsageTotals{Invocations: 1, Requests: 2, Fuel: 3e19, BytesIn: 4, BytesOut: 5}
	if err := s.Flush(t.Context(), nil); err != nil || s.Stored()["ads"] != want {
		t.Errorf("got %v, %v", s.Stored(), err)
	}
}

func TestARepeatedFlushSurvivesAPowerLoss(t *testing.T) {
	storage, log := &checkpoint.MemoryStorage{Fail: func(step, _ string) error {
		if step == "sync" {
			return io.ErrClosedPipe
		}
		return nil
	}}, slog.New(slog.DiscardHandler)
	store := New(storage, log)
	store.Add(Totals{"red": {Requests: 1}})
	if store.Flush(t.Context(), nil) == nil {
		t.Fatal("a failed sync was not reported")
	}
	if err := store.Flush(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	storage.Crash()
	if f, _, err := store.read(t.Context()); err != nil || f.Totals["red"].Requests != 1 {
		t.Errorf("after a power loss: %+v, %v", f, err)
	}
}
