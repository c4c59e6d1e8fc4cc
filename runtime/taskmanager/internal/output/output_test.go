package output

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
)

func newBuffer(t *testing.T) *Buffer {
	return New(tasktest.NewScope(t, nil), quota.NewAccount(&quota.Tenant{}), &LogLimiter{}, nil)
}

func TestAtLeastOnceOutputIsInEverySnapshotUntilAcknowledged(t *testing.T) {
	o, record := newBuffer(t), &router.EgressRecord{Topic: []byte("out"), Value: []byte("v")}
	o.Emit(0, functions.ExactlyOnce, record)
	o.Emit(0, functions.AtLeastOnce, record)
	var sent *Batch
	o.Flush(func(b *Batch) { sent = b })
	seal := func(outbox, unacked int) {
		t.Helper()
		if s := o.Seal(); Size(s.Outboxes[0]) != outbox || Size(s.Unacked[0]) != unacked {
			t.Errorf("sealed %d and %d bytes, want %d and %d", Size(s.Outboxes[0]), Size(s.Unacked[0]), outbox, unacked)
		}
	}
	seal(record.Size(), record.Size())
	seal(0, record.Size())
	o.Acknowledge(sent)
	seal(0, 0)
}

// compacted is an egress that refuses records without a key.
type compacted struct{ tasktest.Sink }

func (compacted) Check(r *router.EgressRecord) error {
	if r.Key == nil {
		return router.ErrNoKey
	}
	return nil
}

func TestAKeylessDeadLetterReachesACompactedTopic(t *testing.T) {
	o := newBuffer(t)
	o.scope.Plan.Clusters[0].Egress = compacted{}
	if err := o.DeadLetter(&Letter{Topic: "letters", Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	for r, err := range router.EgressRecords(o.Seal().Outboxes[0][0]) {
		if err != nil || r.Key == nil || string(r.Value) != "v" {
			t.Errorf("got %+v, error %v; want an empty key and the value", r, err)
		}
	}
}
