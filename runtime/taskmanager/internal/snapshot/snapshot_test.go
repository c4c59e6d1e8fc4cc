package snapshot

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/commitpath"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAnEpochWaitsForItsTriggerAndCarriesAbortedSnapshots(t *testing.T) {
	tracker := NewTracker(2, Cut{})
	snapshots := []*Snapshot{{Trigger: 1}, {Trigger: 1, Task: 1}, {Trigger: 2}, {Trigger: 2, Task: 1}}
	tracker.Trigger(&wire.Trigger{Trigger: 1}, nil)
	tracker.Add(snapshots[0])
	tracker.Abort(1)
	for i, s := range snapshots[1:] {
		if tracker.Add(s) != nil {
			t.Fatalf("an epoch is ready after snapshot %d, before its trigger", i+1)
		}
	}
	e := tracker.Trigger(&wire.Trigger{Trigger: 2, Number: 7}, nil)
	if e == nil || !slices.Equal(slices.Collect(e.All), snapshots) {
		t.Fatalf("got %+v, want an epoch with all 4 snapshots in order", e)
	}
	if _, err := tracker.Commit(2, 7); err != nil || len(tracker.Uncommitted()) > 0 || tracker.Last.Number != 7 {
		t.Errorf("after the commit: %+v, error %v", tracker, err)
	}
	if _, err := tracker.Commit(1, 8); err == nil {
		t.Error("a forgotten epoch can be committed")
	}
}

// losing loses every write whose caller has promised to recover from that.
type losing struct {
	checkpoint.MemoryStorage
	lost int
}

func (l *losing) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if !commitpath.Write.In(ctx) {
		return l.MemoryStorage.Create(ctx, name, write)
	}
	l.lost++
	return errors.Join(write(io.Discard), commitpath.ErrLost)
}

func TestALostSnapshotIsWrittenAgain(t *testing.T) {
	storage := &losing{}
	writeAndRead(t, storage)
	if storage.lost != 1 {
		t.Errorf("%d writes were lost, want 1", storage.lost)
	}
}

func TestAWrittenEpochReadsBackInSenderOrder(t *testing.T) {
	writeAndRead(t, &checkpoint.MemoryStorage{})
}

func writeAndRead(t *testing.T, storage checkpoint.Storage) {
	run := func(key string) []byte {
		return functions.AppendMessage(nil, &functions.Message{Key: []byte(key)})
	}
	var ack wire.Acknowledge
	w := Writer{Storage: storage, Name: func(id string) string { return id }, Send: func(wire.Message) {}}
	w.Write(t.Context(), &Epoch{Trigger: 1, Snapshots: []*Snapshot{
		{Task: 0, Queued: []queue.Part{{Run: run("3")}}, Settled: []string{"a", "b"}},
		{Task: 1, Mailbox: []queue.Part{{Run: run("1")}}, Recorded: [][]byte{run("2")}, Unsettled: []string{"b"}},
	}}, &ack)
	files, err := Open(t.Context(), w.Storage, &checkpoint.Manifest{Snapshots: []checkpoint.FileRef{ack.File}})
	if err != nil {
		t.Fatal(ack.Error, err)
	}
	defer files.Close()
	keys := ""
	err = files.Messages(func([]byte) bool { return true }, func(m *functions.Message, _ bool) { keys += string(m.Key) }, nil)
	if err != nil || keys != "123" {
		t.Errorf("read %q, error %v; want 123", keys, err)
	}
	if p, err := files.Positions(); err != nil || !p.Started("a", nil) || p.Started("b", nil) {
		t.Errorf("got %+v, error %v; want only ingress a started", p, err)
	}
}
