package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/routertest"
)

// numbers is an outbox of records for a topic.
func numbers(topic string, from, to int) [][]byte {
	var outbox []byte
	for n := from; n < to; n++ {
		outbox = router.AppendEgress(outbox, &router.EgressRecord{Topic: []byte(topic), Key: fmt.Appendf(nil, "k%d", n%10), Value: fmt.Appendf(nil, "%d", n), Time: time.Now().UnixMilli()})
	}
	return [][]byte{outbox}
}

// Repairing a torn commit needs the end offsets from the lane's recovery. A lane that was recovered
// for a version without a topic has none for it.
func TestAnEmbeddedLaneIsNotAdoptedForATopicThatItWasNotRecoveredFor(t *testing.T) {
	_, k := fake(t)
	k.Create(t, "a", 4)
	k.Create(t, "b", 4)
	open := func(topic string) router.Egress {
		e, err := k.egress(true)(routertest.EgressTopic{Name: topic})
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = e.Run(t.Context()) }()
		return e
	}
	recovered := func(e router.Egress, last uint64, cookie []byte, pending ...router.Pending) router.Lane {
		lane, err := e.Lane("lane")
		if err == nil {
			err = lane.Recover(t.Context(), last > 0, last, cookie, pending)
		}
		if err != nil {
			t.Fatal(err)
		}
		return lane
	}
	lane := recovered(open("a"), 0, nil)
	if err := lane.Publish(t.Context(), 1, numbers("a", 0, 20)); err != nil {
		t.Fatal(err)
	}
	lane = recovered(open("b"), 1, lane.Cookie())
	back := open("a")
	if !back.Adopt(lane) {
		lane = recovered(back, 1, lane.Cookie())
	}
	// Recover as after a crash before publication.
	recovered(open("a"), 2, lane.Cookie(), router.Pending{Number: 2, Outbox: numbers("a", 20, 40)})
	if got := k.Read(t, "a"); len(got) != 40 {
		t.Errorf("the topic has %d records, want 40", len(got))
	}
}

func TestARecoveryThatIsBrokenOffLeavesNothingOpenBehindDiscard(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "a", 1)
	e, err := k.egress(false)(routertest.EgressTopic{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	lane, err := e.Lane("lane")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
		cancel()
		return nil, errors.New("the connection is lost"), true
	})
	if err := lane.Recover(ctx, false, 0, nil, nil); err == nil {
		t.Fatal("the recovery was not broken off")
	}
	lane.Discard(t.Context())
	if err := lane.Close(); err != nil {
		t.Error(err)
	}
	ends, err := k.adm.ListEndOffsets(t.Context(), "weir-markers")
	if err != nil {
		t.Fatal(err)
	}
	stable, err := k.adm.ListCommittedOffsets(t.Context(), "weir-markers")
	if err != nil {
		t.Fatal(err)
	}
	for partition, end := range ends["weir-markers"] {
		if at := stable["weir-markers"][partition].Offset; at < end.Offset {
			t.Errorf("partition %d: readers get to %d of %d", partition, at, end.Offset)
		}
	}
}
