package eventlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// chronicler is one JobManager's part in the history of a job.
type chronicler struct {
	*Log
	background errgroup.Group
	ctx        context.Context
	end        context.CancelFunc
}

func chronicles(t *testing.T, storage checkpoint.Storage) *chronicler {
	c := &chronicler{Log: New(storage, "ab12", nil, slog.New(slog.NewTextHandler(t.Output(), nil)))}
	c.ctx, c.end = context.WithCancel(t.Context())
	t.Cleanup(c.kill)
	c.Persist(c.ctx, &c.background)
	return c
}

func (c *chronicler) kill() { c.end(); _ = c.background.Wait() }

// note notes an event of an attempt under a claim.
func (c *chronicler) note(claim, attempt uint64, detail string) {
	c.Append([]Event{{Time: time.Now(), State: lifecycle.Running, Kind: Savepoint, Attempt: attempt, Detail: detail}}, claim)
	c.Persist(c.ctx, &c.background)
}

// told is what the history says, once it is settled.
func (c *chronicler) told() string {
	c.Flush(c.ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	var b strings.Builder
	for _, e := range c.events {
		fmt.Fprintf(&b, "%d%s ", e.Number, e.Detail)
	}
	return strings.TrimSpace(b.String())
}

func expectTold(t *testing.T, c *chronicler, want string) {
	t.Helper()
	if got := c.told(); got != want {
		t.Errorf("told %q, want %q", got, want)
	}
}

func TestAJobManagerThatWasReplacedAddsNoEventBehindTheNextOnes(t *testing.T) {
	synctest.Test(t, replacedAddsNothing)
}

func replacedAddsNothing(t *testing.T) {
	storage := &checkpoint.MemoryStorage{}
	first := chronicles(t, storage)
	first.note(3, 1, "a")
	first.note(3, 1, "b")
	expectTold(t, first, "1a 2b")
	second := chronicles(t, storage)
	expectTold(t, second, "1a 2b")
	first.note(3, 1, "c") // before the job is claimed, but behind what the second has read
	expectTold(t, first, "1a 2b 3c")
	second.note(7, 1, "d")
	expectTold(t, second, "1a 2b 3c 4d")
	first.note(3, 1, "e")
	expectTold(t, first, "1a 2b 3c 4e")
	expectTold(t, chronicles(t, storage), "1a 2b 3c 4d")
	second.note(7, 1, "f")
	expectTold(t, second, "1a 2b 3c 4d 5f")
	expectTold(t, chronicles(t, storage), "1a 2b 3c 4d 5f")
	late := chronicles(t, storage) // it has claimed the job before the second did, and looks at the storage only now
	late.note(5, 1, "x")
	expectTold(t, late, "1a 2b 3c 4d 5f 6x")
	expectTold(t, chronicles(t, storage), "1a 2b 3c 4d 5f")
	first.note(0, 1, "g") // it learns that the job is not its own, and claims it again
	first.note(9, 2, "h")
	expectTold(t, first, "1a 2b 3c 4d 5f 6g 7h")
}

func TestEventsThatTheStorageRefusesWaitAndNobodyWaitsForThem(t *testing.T) {
	for _, step := range []string{"list", "open", "create", "write", "sync", "ack"} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var refuses atomic.Bool
				storage := &checkpoint.MemoryStorage{Fail: func(at, _ string) error {
					if refuses.Load() && at == step {
						return errors.New("no space left")
					}
					return nil
				}}
				chronicles(t, storage).note(1, 1, "a")
				synctest.Wait()
				refuses.Store(true)
				c := chronicles(t, storage)
				c.note(2, 1, "b")
				began := time.Now()
				if got := c.told(); !strings.HasSuffix(got, "b") || time.Since(began) > FlushTimeout {
					t.Errorf("after %v: %q", time.Since(began), got)
				}
				c.note(2, 1, "c")
				refuses.Store(false)
				time.Sleep(2 * retryDelay)
				expectTold(t, c, "1a 2b 3c")
				c.kill()
				expectTold(t, chronicles(t, storage), "1a 2b 3c")
				if names, err := storage.List(t.Context(), historyPrefix); err != nil || len(names) > 2 {
					t.Errorf("%v, %v", names, err)
				}
			})
		})
	}
}

func TestAStorageThatHangsHoldsUpAReaderForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := make(chan struct{})
		c := chronicles(t, &checkpoint.MemoryStorage{Fail: func(string, string) error { <-hangs; return nil }})
		defer close(hangs)
		c.note(2, 1, "a")
		began := time.Now()
		expectTold(t, c, "1a")
		if took := time.Since(began); took != FlushTimeout {
			t.Errorf("after %v", took)
		}
	})
}

func TestFrequentEventsGoAndTheFirstFailureStays(t *testing.T) {
	var events []Event
	add := func(kind string, state lifecycle.JobState, detail string) {
		events = extend(events, Event{Kind: kind, State: state, Detail: detail})
	}
	add(Failed, lifecycle.Failing, "of the version before")
	add(Deployed, lifecycle.Created, "version 2")
	add(string(lifecycle.Running), lifecycle.Running, "")
	for i := range 2 * keptEvents {
		add(Failed, lifecycle.Failing, fmt.Sprintf("cause %d", i))
		add(string(lifecycle.Running), lifecycle.Running, "")
	}
	if len(events) != keptEvents || events[0].Kind != Deployed || events[1].Detail != "cause 0" || events[2].Number < lastNumber(events)-keptEvents {
		t.Errorf("%d events: %+v, %+v", len(events), events[0], events[1])
	}
	long, running := strings.Repeat("x", maxDetailBytes), lastNumber(events)
	for i := range keptEvents {
		add(CheckpointFailed, lifecycle.Running, fmt.Sprint(i, long))
	}
	if events[1].Detail != "cause 0" || events[stateSince(events)].Number != running || len(encodeHistory(events)) > maxHistoryBytes {
		t.Errorf("%d events in %d bytes: %+v, %+v", len(events), len(encodeHistory(events)), events[0], events[1])
	}
}

func chronicled() []Event {
	at := time.Date(2026, 11, 21, 10, 0, 0, 0, time.UTC)
	return []Event{
		{Number: 4, Time: at, State: lifecycle.Failing, Kind: Failed, Attempt: 3, Version: 2, Detail: "taskmanager tm2 is lost"},
		{Number: 9, Time: at.Add(time.Hour), State: lifecycle.Finished, Kind: string(lifecycle.Finished), Attempt: 5, Version: 2, Detail: "checkpoint 41 is the last", Result: &Result{In: 7, Keys: 2}},
	}
}

func TestEveryFlippedBitOfAHistoryIsDetected(t *testing.T) {
	whole := encodeHistory(chronicled())
	if events, err := decodeHistory(whole); err != nil || !reflect.DeepEqual(events, chronicled()) {
		t.Fatalf("%+v, error %v", events, err)
	}
	for bit := range 8 * len(whole) {
		b := append([]byte(nil), whole...)
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := decodeHistory(b); !errors.Is(err, checkpoint.ErrDamaged) {
			t.Fatalf("bit %d flipped: error %v", bit, err)
		}
	}
	golden, err := os.ReadFile("testdata/history-v1")
	if err != nil {
		t.Fatal(err)
	}
	if events, err := decodeHistory(golden); err != nil || !reflect.DeepEqual(events, chronicled()) {
		t.Errorf("the golden file is %+v, error %v", events, err)
	}
}

func TestAHistoryThatIsDamagedBeginsAnew(t *testing.T) {
	synctest.Test(t, damagedBeginsAnew)
}

func damagedBeginsAnew(t *testing.T) {
	storage := &checkpoint.MemoryStorage{}
	c := chronicles(t, storage)
	c.note(1, 1, "a")
	expectTold(t, c, "1a")
	names, err := storage.List(t.Context(), historyPrefix)
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	storage.Flip(names[0], 100)
	next := chronicles(t, storage)
	next.note(2, 1, "b")
	expectTold(t, next, "1b")
	expectTold(t, chronicles(t, storage), "1b")
}

func TestOutputThatWasDroppedBeforeThereWasAHistoryIsTold(t *testing.T) {
	synctest.Test(t, droppedBefore)
}

func droppedBefore(t *testing.T) {
	storage := &checkpoint.MemoryStorage{}
	c := &chronicler{Log: New(storage, "ab12", []Event{{Kind: OutputDiscarded, Detail: "x"}, {Kind: OutputDiscarded, Detail: "y"}}, slog.New(slog.DiscardHandler))}
	c.ctx, c.end = context.WithCancel(t.Context())
	t.Cleanup(c.kill)
	c.note(1, 1, "a")
	expectTold(t, c, "1x 2y 3a")
	expectTold(t, chronicles(t, storage), "1x 2y 3a")
}

func FuzzHistory(f *testing.F) {
	f.Add(encodeHistory(chronicled()))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := decodeHistory(b); err != nil && !errors.Is(err, checkpoint.ErrDamaged) && !errors.Is(err, checkpoint.ErrNewer) {
			t.Fatal(err)
		}
	})
}
