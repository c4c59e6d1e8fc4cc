package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// deadline returns a context that ends after d on the test's clock.
func deadline(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// startEgress runs an egress on the virtual cluster until the test ends.
func startEgress(t *testing.T, cfg EgressConfig) *Egress {
	t.Helper()
	cfg.Cluster = functions.Cluster{Address: kafkatest.Address}
	e, err := OpenEgress(cfg)
	must(t, err)
	ran := make(chan error, 1)
	go func() { ran <- e.Run(t.Context()) }()
	t.Cleanup(func() { must(t, <-ran, e.Close()) })
	synctest.Wait()
	return e
}

func openLane(t *testing.T, e *Egress, id string) router.Lane {
	t.Helper()
	l, err := e.Lane(id)
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	return l
}

// startLane opens and recovers a lane that no manifest names.
func startLane(t *testing.T, e *Egress, id string) router.Lane {
	t.Helper()
	l := openLane(t, e, id)
	must(t, l.Recover(t.Context(), false, 0, nil, nil))
	return l
}

// outboxOf returns an outbox of keyed records whose values have size bytes.
func outboxOf(topic string, records, size int) [][]byte {
	var b []byte
	for n := range records {
		b = router.AppendEgress(b, &router.EgressRecord{
			Topic: []byte(topic), Key: fmt.Append(nil, n), Value: make([]byte, size), Time: time.Now().UnixMilli(),
		})
	}
	return [][]byte{b}
}

func publishMany(t *testing.T, l router.Lane, outboxes uint64, outbox [][]byte) {
	t.Helper()
	for n := range outboxes {
		must(t, l.Publish(t.Context(), n+1, outbox))
	}
}

// wantCommitted checks how many records a read_committed consumer gets from a topic.
func wantCommitted(t *testing.T, dial kconn.Dial, topic string, want int) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(dial), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(t, err)
	defer cl.Close()
	got := 0
	for ctx := deadline(t, 3*time.Second); ctx.Err() == nil; {
		got += cl.PollFetches(ctx).NumRecords()
	}
	if got != want {
		t.Errorf("%s has %d committed records, want %d", topic, got, want)
	}
}

// observe calls f for every request of a kind.
func observe[R kmsg.Request](c *kfake.Cluster, key kmsg.Key, f func(R)) {
	c.ControlKey(int16(key), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f(req.(R))
		return nil, nil, false
	})
}

// emptyFetch answers the next fetch with no records and no error, as a throttling broker may.
func emptyFetch(c *kfake.Cluster, end int64) {
	c.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		asked, resp := req.(*kmsg.FetchRequest).Topics[0], req.ResponseKind().(*kmsg.FetchResponse)
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.HighWatermark, p.LastStableOffset = asked.Partitions[0].Partition, end, end
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: asked.Topic, TopicID: asked.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		return resp, nil, true
	})
}

func TestRecoveryRetriesAnEmptyFetch(t *testing.T) {
	for _, outboxes := range []uint64{5, 600} {
		synctest.Test(t, func(t *testing.T) {
			c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
			e, box := startEgress(t, EgressConfig{Dial: dial}), outboxOf("out", 1, 1)
			l := startLane(t, e, "lane")
			cookie := l.Cookie()
			publishMany(t, l, outboxes, box)
			emptyFetch(c, 1<<20)
			must(t, openLane(t, e, "lane").Recover(t.Context(), true, outboxes, cookie, []router.Pending{{Number: outboxes, Outbox: box}}))
			wantCommitted(t, dial, "out", int(outboxes))
		})
	}
}

func TestRecoveryDoesNotWaitForAnotherLanesTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out", markerTopic))
		e, box := startEgress(t, EgressConfig{Dial: dial}), outboxOf("out", 1, 1)
		startLane(t, e, "stuck").Prepare(t.Context(), 1, nil)

		ctx, l := deadline(t, defaultTxnTimeout/2), openLane(t, e, "lane")
		must(t, l.Recover(ctx, false, 0, nil, nil))
		cookie := l.Cookie()
		must(t, l.Publish(ctx, 1, box))
		l.Prepare(ctx, 2, box) // recovery aborts this marker
		for range 2 {
			must(t, openLane(t, e, "lane").Recover(ctx, true, 2, cookie, []router.Pending{{Number: 1, Outbox: box}, {Number: 2, Outbox: box}}))
			wantCommitted(t, dial, "out", 2)
		}
	})
}

func TestRecoveryOfIdleAndNewLanesReadsOnlyRecentMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out", markerTopic))
		e, box := startEgress(t, EgressConfig{Dial: dial}), outboxOf("out", 1, 1)
		idle := startLane(t, e, "idle")
		publishMany(t, idle, 1, box)
		publishMany(t, startLane(t, e, "busy"), markerTail, nil) // 2 offsets each
		// An idle egress lists the marker ends only while its job takes checkpoints.
		for range 4 {
			time.Sleep(markerEndInterval)
			idle.Cookie()
		}

		lowest := int64(math.MaxInt64)
		observe(c, kmsg.Fetch, func(req *kmsg.FetchRequest) {
			for _, topic := range req.Topics {
				lowest = min(lowest, topic.Partitions[0].FetchOffset)
			}
		})
		startLane(t, e, "new")
		cookie, pending := idle.Cookie(), []router.Pending{{Number: 1, Outbox: box}, {Number: 2, Outbox: box}}
		must(t, openLane(t, e, "idle").Recover(t.Context(), true, 2, cookie, pending))
		if lowest < markerTail {
			t.Errorf("recovery read from offset %d, want %d or later", lowest, markerTail)
		}
		wantCommitted(t, dial, "out", 2)

		if err := openLane(t, e, "idle").Recover(t.Context(), true, 1, cookie, nil); !errors.Is(err, router.ErrMarker) {
			t.Errorf("recovery from an outdated manifest: %v, want %v", err, router.ErrMarker)
		}
	})
}

func TestRecoveryFindsAMarkerThatWasPreparedBeforeTheCookie(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "out"))
		e, box := startEgress(t, EgressConfig{Dial: dial, TxnTimeout: 10 * time.Minute}), outboxOf("out", 1, 1)
		l := startLane(t, e, "lane")
		l.Prepare(t.Context(), 1, box)
		time.Sleep(2 * time.Minute)
		cookie := l.Cookie()
		must(t, l.Publish(t.Context(), 1, box))
		for _, cookie := range [][]byte{cookie, {markerPartitions}, nil} { // current and earlier formats
			must(t, openLane(t, e, "lane").Recover(t.Context(), true, 1, cookie, []router.Pending{{Number: 1, Outbox: box}}))
		}
		wantCommitted(t, dial, "out", 1)
	})
}

func TestRecoveryDistrustsTheCookieOfARecreatedMarkerTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, markerTopic))
		cookie := startLane(t, startEgress(t, EgressConfig{Dial: dial}), "lane").Cookie()
		must(t, c.DeleteTopic(markerTopic), c.CreateTopic(markerTopic, 1, nil))
		e := startEgress(t, EgressConfig{Dial: dial})
		publishMany(t, startLane(t, e, "other"), 5, nil)
		if err := openLane(t, e, "lane").Recover(t.Context(), true, 1, cookie, nil); !errors.Is(err, router.ErrMarker) {
			t.Errorf("recover: %v, want %v", err, router.ErrMarker)
		}
	})
}

func TestRecoveryOfAnUnlistedLaneFindsItsOldMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, markerTopic))
		e := startEgress(t, EgressConfig{Dial: dial})
		publishMany(t, startLane(t, e, "lane"), 3, nil)
		publishMany(t, startLane(t, e, "busy"), markerTail, nil)
		if err := openLane(t, e, "lane").Recover(t.Context(), false, 0, nil, nil); !errors.Is(err, router.ErrMarker) {
			t.Errorf("recovery by a stale attempt: %v, want %v", err, router.ErrMarker)
		}
	})
}
