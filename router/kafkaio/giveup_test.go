package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// strict makes a cluster fence a producer that reinitialises during an open transaction. Apache
// Kafka 3.9 does so, by aborting under an epoch that it does not reveal.
func strict(c *kfake.Cluster) {
	var open atomic.Bool
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		switch req := req.(type) {
		case *kmsg.AddPartitionsToTxnRequest:
			open.Store(true)
		case *kmsg.EndTxnRequest:
			open.Store(false)
		case *kmsg.InitProducerIDRequest:
			if req.ProducerID >= 0 && open.Load() {
				resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
				resp.ErrorCode = kerr.ProducerFenced.Code
				return resp, nil, true
			}
		}
		return nil, nil, false
	})
}

// laneTo opens an egress to a topic, and an unrecovered lane.
func laneTo(t *testing.T, k *kafka, topic string) (*kafkaio.Egress, router.Lane) {
	t.Helper()
	e, err := kafkaio.OpenEgress(kafkaio.EgressConfig{Cluster: k.cluster(), Library: k.library, Topics: []kafkaio.EgressTopic{{Name: topic}}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := e.Lane("lane")
	if err != nil {
		t.Fatal(err)
	}
	return e, l
}

// The lane aborts a prepared transaction explicitly, then for another outbox, and then after the
// broker refuses a batch.
func TestALaneGivesUpATransactionWithoutBeingFenced(t *testing.T) {
	c, k := fake(t, older())
	strict(c)
	k.Create(t, "out", 1)
	e, l := laneTo(t, k, "out")
	box := func(values ...string) [][]byte {
		var b []byte
		for _, v := range values {
			b = router.AppendEgress(b, &router.EgressRecord{Topic: []byte("out"), Value: []byte(v)})
		}
		return [][]byte{b}
	}
	within(t, "publish", func(ctx context.Context) error {
		err := l.Recover(ctx, false, 0, nil, nil)
		l.Prepare(ctx, 1, box("never"))
		l.Discard(ctx)
		err = errors.Join(err, l.Publish(ctx, 1, box("a", "b")))
		l.Prepare(ctx, 2, box("never"))
		l.Prepare(ctx, 3, box("c"))
		err = errors.Join(err, l.Publish(ctx, 3, box("c")))
		c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			return refusal(req, kerr.TransactionAbortable), nil, true
		})
		return errors.Join(err, l.Publish(ctx, 4, box("d", "e")))
	})
	got := ""
	for _, r := range k.Read(t, "out") {
		got += fmt.Sprintf("%s ", r.Value)
	}
	if want := "a b c d e "; got != want {
		t.Errorf("read %q, want %q", got, want)
	}
	if err := errors.Join(l.Close(), e.Close()); err != nil {
		t.Fatal(err)
	}
}

// prepareInterrupted prepares a lane's first epoch, and cancels before it is acknowledged.
func prepareInterrupted(ctx context.Context, c *kfake.Cluster, l router.Lane) {
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		cancel()
		return nil, nil, false
	})
	l.Prepare(attempt, 1, faultBox("out", 0))
}

// A lane is canceled before its records are acknowledged. Its aborted transaction must block
// neither consumers nor lanes that read their markers.
func TestACancelledPrepareIsGivenUp(t *testing.T) {
	for version, opts := range map[string][]kfake.Opt{"TransactionVersion1": {older()}, "TransactionVersion2": nil} {
		t.Run(version, func(t *testing.T) {
			c, k := fake(t, opts...)
			k.Create(t, "out", 1)
			e, l := laneTo(t, k, "out")
			within(t, "prepare", func(ctx context.Context) error {
				if err := l.Recover(ctx, false, 0, nil, nil); err != nil {
					return err
				}
				prepareInterrupted(ctx, c, l)
				l.Discard(ctx)
				return nil
			})
			within(t, "ask for offsets", func(ctx context.Context) error {
				ends, err := k.adm.ListEndOffsets(ctx, "out", "weir-markers")
				if err != nil {
					return err
				}
				stable, err := k.adm.ListCommittedOffsets(ctx, "out", "weir-markers")
				ends.Each(func(end kadm.ListedOffset) {
					if o, _ := stable.Lookup(end.Topic, end.Partition); o.Offset != end.Offset {
						t.Errorf("%s[%d] ends at %d, readers at %d", end.Topic, end.Partition, end.Offset, o.Offset)
					}
				})
				return err
			})
			if err := errors.Join(l.Close(), e.Close()); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A broker stalls on an EndTxn, a retry commits instead, and the stalled request resumes after the
// same producer has written a new, undecided transaction.
func TestALateCopyOfACommitCommitsNothingElse(t *testing.T) {
	for version, opts := range map[string][]kfake.Opt{"TransactionVersion1": {older()}, "TransactionVersion2": nil} {
		t.Run(version, func(t *testing.T) {
			c, k := fake(t, opts...)
			k.Create(t, "out", 1)
			e, l := laneTo(t, k, "out")
			within(t, "publish", func(ctx context.Context) error {
				if err := l.Recover(ctx, false, 0, nil, nil); err != nil {
					return err
				}
				var late kmsg.EndTxnRequest
				c.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
					late = *req.(*kmsg.EndTxnRequest)
					return nil, errors.New("no answer"), true
				})
				for n := range uint64(2) {
					if err := l.Publish(ctx, n+1, faultBox("out", n)); err != nil {
						return err
					}
				}
				l.Prepare(ctx, 3, faultBox("out", 2)) // uses the same hand as the first
				if _, err := k.cl.Request(ctx, &late); err != nil {
					return err
				}
				l.Discard(ctx)
				return nil
			})
			if got := k.Read(t, "out"); len(got) != 20 {
				t.Errorf("%d records are there, want the 20 that were published", len(got))
			}
			if err := errors.Join(l.Close(), e.Close()); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// The lane aborts records whose acknowledgement it never got, and then loses the new epoch that
// would distinguish the next records from them.
func TestWhatFollowsATransactionThatIsGivenUpByHalfIsWritten(t *testing.T) {
	for version, opts := range map[string][]kfake.Opt{"TransactionVersion1": {older()}, "TransactionVersion2": nil} {
		t.Run(version, func(t *testing.T) {
			c, k := fake(t, opts...)
			k.Create(t, "out", 1)
			e, l := laneTo(t, k, "out")
			within(t, "publish", func(ctx context.Context) error {
				if err := l.Recover(ctx, false, 0, nil, nil); err != nil {
					return err
				}
				prepareInterrupted(ctx, c, l)
				c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.UnknownServerError})
				l.Discard(ctx)
				return l.Publish(ctx, 1, faultBox("out", 1))
			})
			if got := k.Read(t, "out"); len(got) != 10 {
				t.Errorf("%d records are there, want 10", len(got))
			}
			if err := errors.Join(l.Close(), e.Close()); err != nil {
				t.Fatal(err)
			}
		})
	}
}
