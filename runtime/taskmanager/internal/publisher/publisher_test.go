package publisher

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Go's select chooses by chance between an end and work: in so many tries each comes first.
func TestAnAttemptThatHasEndedBeginsNothingThatWaits(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	end()
	for range 64 {
		p := &Publisher{lane: idleLane{}, inbox: wire.NewInbox[publication](nil)}
		if wrong := waitsStill(ended, p.inbox, func(ctx context.Context) error { return p.Run(ctx, nil) }); wrong != "" {
			t.Fatalf("an outbox %s", wrong)
		}
	}
}

// waitsStill runs a goroutine's loop with something in its inbox, and says what is wrong.
func waitsStill[T any](ctx context.Context, inbox *wire.Inbox[T], run func(context.Context) error) string {
	inbox.Put(*new(T))
	if err := run(ctx); err != nil {
		return err.Error()
	}
	if len(inbox.Take(nil)) == 0 {
		return "was begun"
	}
	return ""
}

// idleLane has nothing open.
type idleLane struct{ router.Lane }

func (idleLane) Discard(context.Context) {}

// recordingLane keeps the outboxes that it has published, and the one in its open transaction.
type recordingLane struct {
	router.Lane
	open, published string
}

func (*recordingLane) Cookie() []byte            { return nil }
func (l *recordingLane) Discard(context.Context) { l.open = "" }

func (l *recordingLane) Prepare(_ context.Context, _ uint64, outbox [][]byte) {
	l.open = string(bytes.Join(outbox, nil))
}

func (l *recordingLane) Publish(_ context.Context, _ uint64, outbox [][]byte) error {
	l.open, l.published = "", l.published+string(bytes.Join(outbox, nil))
	return nil
}

// runSet runs a Set of two tasks that share a lane for up to 2 bytes.
func runSet(t *testing.T) (*Set, *[2]recordingLane) {
	s, lanes := NewSet(Config{Tasks: []int{0, 1}, ShareBytes: 2}), new([2]recordingLane)
	p := &plan.Plan{Clusters: []*plan.Cluster{{}}}
	s.AddSpare(Lanes{p.Clusters[0].LaneID(0): &lanes[0], p.Clusters[0].LaneID(1): &lanes[1]})
	if _, err := s.Recover(t.Context(), p, &wire.Deploy{Manifest: &checkpoint.Manifest{}}); err != nil {
		t.Fatal(err)
	}
	for _, p := range s.Publishers() {
		go p.Run(t.Context(), func(uint64) {})
	}
	return s, lanes
}

func epochWith(number uint64, outboxes ...string) *snapshot.Epoch {
	e := &snapshot.Epoch{Trigger: number, Number: number}
	for task, outbox := range outboxes {
		e.Snapshots = append(e.Snapshots, &snapshot.Snapshot{Task: task, Output: output.Sealed{Outboxes: [][][]byte{{[]byte(outbox)}}}})
	}
	return e
}

func TestOutputChangesLanesOnlyWhenNothingIsUnpublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, lanes := runSet(t)
		commit := func(e *snapshot.Epoch, want wire.Drain) {
			if _, drain := s.Prepare(e, &functions.Job{}); drain != want {
				t.Errorf("epoch %d: drain %v, want %v", e.Number, drain, want)
			}
			s.Publish(e, e.Number)
			synctest.Wait()
		}
		commit(epochWith(1, "a", "A"), wire.DrainUnlessAwaited)
		commit(epochWith(2, "bb", "BB"), wire.DrainFirst)
		s.Published()
		s.Published()
		commit(epochWith(3, "cc", "CC"), wire.DrainNot)
		if lanes[0].published != "aAbbBBcc" || lanes[1].published != "CC" {
			t.Errorf("the lanes published %q and %q", lanes[0].published, lanes[1].published)
		}
	})
}

func TestAnAbortedEpochPublishesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, lanes := runSet(t)
		s.Prepare(epochWith(1, "a", "A"), &functions.Job{})
		if synctest.Wait(); lanes[0].open != "aA" {
			t.Fatalf("the open transaction holds %q", lanes[0].open)
		}
		s.Discard(1)
		if synctest.Wait(); lanes[0].open+lanes[0].published != "" {
			t.Errorf("after the abort: %+v", lanes[0])
		}
	})
}
