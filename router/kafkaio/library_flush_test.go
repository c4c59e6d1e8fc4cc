package kafkaio

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// A producer that is busy with the last run may send before Flush. This one always does.
func TestARecordThatLeavesEarlyDoesNotSpeakForItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "there"))
		cl, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(dial), kgo.WithHooks(batching{}), kgo.DisableClientMetrics())
		if err != nil {
			t.Fatal(err)
		}
		w := libraryWriter{cl: cl, delays: &delays{}, log: slog.New(slog.DiscardHandler)}
		defer w.close()
		if _, err := w.flush(t.Context(), []*kgo.Record{{Topic: "there"}, {Topic: "absent"}}); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.Errorf("flush: %v, want %v", err, kerr.UnknownTopicOrPartition)
		}
	})
}

// libraryLane returns a recovered lane that uses franz-go's producer.
func libraryLane(t *testing.T, dial kconn.Dial, log *slog.Logger) *Lane {
	l := virtualLane(t, dial, log)
	l.e.cfg.Library = true
	if err := l.Recover(t.Context(), false, 0, nil, nil); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestALaneThatWaitsForItsFirstHandNoticesThatItIsTakenOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		l := libraryLane(t, dial, nil)
		inits := []kmsg.Key{kmsg.InitProducerID}
		waits := c.Fault(kfake.Fault{Keys: inits, TxnID: l.hands[0].id, Err: kerr.ConcurrentTransactions, Count: -1})
		time.AfterFunc(time.Minute, func() {
			c.Fault(kfake.Fault{Keys: inits, TxnID: l.hands[1].id, Err: kerr.ProducerFenced, Count: -1})
		})
		defer time.AfterFunc(time.Minute+2*kconn.RequestTimeout, waits.Remove).Stop()
		defer l.use()()
		began := time.Now()
		if err := l.handOver(t.Context()); !fenced(err) || time.Since(began) >= time.Minute+2*kconn.RequestTimeout {
			t.Errorf("after %v: %v, want it fenced before it gets the hand", time.Since(began), err)
		}
	})
}

func TestARunThatWaitsSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "well", "stuck"))
		var log bytes.Buffer
		l := libraryLane(t, dial, slog.New(slog.NewTextHandler(&log, nil)))
		time.AfterFunc(3*stuckTime, c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "stuck", Err: kerr.NotEnoughReplicas, Count: -1}).Remove)
		box := router.AppendEgress(router.AppendEgress(nil, &router.EgressRecord{Topic: []byte("well")}), &router.EgressRecord{Topic: []byte("stuck")})
		if err := l.Publish(t.Context(), 1, [][]byte{box}); err != nil {
			t.Fatal(err)
		}
		if said := log.String(); strings.Count(said, `waiting for a partition" lane=lane topic=stuck`) != 1 || strings.Count(said, "topic resumed") != 1 {
			t.Errorf("it says\n%s", said)
		}
	})
}

// The topic's limit is lower than assumed, as when DescribeConfigs is denied.
func TestRunsStayShortForAWhileAfterOneWasTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		l := libraryLane(t, dial, nil)
		large := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "out", Err: kerr.MessageTooLarge, Count: -1, When: func(req kmsg.Request) bool {
			return len(req.AppendTo(nil)) > 4000
		}})
		var box []byte
		for range 100 {
			box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte("out"), Value: make([]byte, 100)})
		}
		for n, step := range []struct {
			after    time.Duration
			refusals int
		}{{0, 1}, {cutTime / 2, 1}, {cutTime, 2}} {
			time.Sleep(step.after)
			if err := l.Publish(t.Context(), uint64(n+1), [][]byte{box}); err != nil {
				t.Fatal(err)
			}
			if got := large.Hits(); got != step.refusals {
				t.Errorf("%d refusals up to outbox %d, want %d", got, n+1, step.refusals)
			}
		}
	})
}

func TestTheLibraryHoldsFewAndSmallFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const brokers, rounds = 2 * libraryFetches, 10
		var ports []int
		for n := range brokers {
			ports = append(ports, 9092+n)
		}
		c, dial := kafkatest.Virtual(t, kfake.NumBrokers(brokers), kfake.Ports(ports...), kfake.SeedTopics(brokers, "in"))
		for p := range int32(brokers) {
			if err := c.MoveTopicPartition("in", p, p); err != nil {
				t.Fatal(err)
			}
		}
		var asked atomic.Int64 // bytes
		c.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			asked.Add(int64(req.(*kmsg.FetchRequest).MaxBytes))
			return nil, nil, false
		})
		in, err := OpenIngress(IngressConfig{Tasks: 1, Dial: dial, Library: true, Ingress: functions.Ingress{
			ID: "in", Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []functions.IngressTopic{{Topic: "in"}}, Start: functions.Start{Type: "latest"},
		}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- in.Run(ctx) }()
		time.Sleep(rounds * libraryFetchWait)
		asked.Store(0)
		time.Sleep(rounds * libraryFetchWait)
		if got := asked.Load() / (rounds + 1); got == 0 || got > topiclog.FetchBytes {
			t.Errorf("%d bytes are asked for at a time, want up to %d", got, topiclog.FetchBytes)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
