package admin

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// virtualClient returns a client of a virtual cluster, with one record per partition of clicks.
func virtualClient(t *testing.T, partitions int32) (*kfake.Cluster, *Client) {
	t.Helper()
	broker, dial := kafkatest.Virtual(t)
	if err := broker.CreateTopic("clicks", partitions, map[string]string{"cleanup.policy": "compact"}); err != nil {
		t.Fatal(err)
	}
	watch := kconn.NewMonitor(slog.New(slog.DiscardHandler))
	opts, err := kconn.Options(functions.Cluster{Address: kafkatest.Address}, nil, "weir-cli", watch, dial)
	if err != nil {
		t.Fatal(err)
	}
	// With fetch sessions, hide would not see every fetch.
	opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableFetchSessions())
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	c := &Client{opts: opts, cl: cl, adm: kadm.NewClient(cl), watch: watch}
	t.Cleanup(c.Close)
	for p := range partitions {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "clicks", Partition: p}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return broker, c
}

// earliestLocal is the ListOffsets timestamp for the first offset on the leader's own disks.
const earliestLocal = -4

// hide makes a broker omit the record of partition 0 for a time.
func hide(broker *kfake.Cluster, within time.Duration) {
	began := time.Now()
	broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		for _, topic := range req.(*kmsg.FetchRequest).Topics {
			for n := range topic.Partitions {
				if p := &topic.Partitions[n]; p.Partition == 0 && time.Since(began) < within {
					p.FetchOffset = 1
				}
			}
		}
		return nil, nil, false
	})
}

func TestAConsumerThatHearsNothingFindsOutWhetherItIsAtTheEnd(t *testing.T) {
	for name, one := range map[string]struct {
		prepare func(*kfake.Cluster)
		want    int // records
	}{
		"a broker that hangs": {func(c *kfake.Cluster) {
			c.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
				c.DropControl()
				c.SleepControl(func() { time.Sleep(5 * QuietEnd / 2) })
				return nil, nil, false
			})
		}, 1},
		"a log that compaction emptied up to its end": {func(c *kfake.Cluster) { hide(c, math.MaxInt64) }, 0},
		"such a log of a broker that knows no tiered storage": {func(c *kfake.Cluster) {
			hide(c, math.MaxInt64)
			c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.UnsupportedVersion, Count: -1, When: func(req kmsg.Request) bool {
				return req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp == earliestLocal
			}})
		}, 0},
		"tiered storage that is slow": {func(c *kfake.Cluster) {
			hide(c, 5*QuietEnd)
			c.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
				c.KeepControl()
				if p := &req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0]; p.Timestamp == earliestLocal {
					p.Timestamp = -1 // the leader has nothing up to the end
				}
				return nil, nil, false
			})
		}, 1},
	} {
		for isolation, uncommitted := range map[string]bool{"committed": false, "uncommitted": true} {
			t.Run(name+"/"+isolation, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					defer time.Sleep(time.Minute) // let the broker's sleeps finish
					broker, c := virtualClient(t, 1)
					one.prepare(broker)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					n := 0
					err := c.Consume(ctx, Consumption{Topic: "clicks", Partition: -1, Offset: FromStart, Uncommitted: uncommitted}, func(*ConsumedRecord) error { n++; return nil })
					if err != nil || n != one.want {
						t.Errorf("%d records, want %d: %v", n, one.want, err)
					}
				})
			})
		}
	}
}

func TestAConsumerEndsWhereAnElectionHasCutTheLogOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := virtualClient(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n := 0
		err := c.read(ctx, &Consumption{Topic: "clicks"}, map[int32]kgo.Offset{0: kgo.NewOffset().At(0)}, map[int32]int64{0: 2}, func(*ConsumedRecord) error { n++; return nil })
		if err != nil || n != 1 {
			t.Errorf("%d records, want 1: %v", n, err)
		}
	})
}

func TestAConsumerEndsWhileRecordsComeToAPartitionThatItHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, c := virtualClient(t, 2)
		hide(broker, math.MaxInt64)
		var writer sync.WaitGroup
		defer writer.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		writer.Go(func() {
			for ctx.Err() == nil {
				c.cl.Produce(ctx, &kgo.Record{Topic: "clicks", Partition: 1}, nil)
				time.Sleep(QuietEnd / 3)
			}
		})
		n := 0
		err := c.Consume(ctx, Consumption{Topic: "clicks", Partition: -1, Offset: FromStart}, func(*ConsumedRecord) error { n++; return nil })
		if err != nil || n != 1 {
			t.Errorf("%d records, want 1: %v", n, err)
		}
	})
}

// ZooKeeper-based Kafka has no topic IDs with an old inter-broker protocol.
func TestATopicWithoutAnIDIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := virtualClient(t, 1)
		topics, err := kconn.Metadata(t.Context(), c.cl, []string{"clicks"})
		if err != nil {
			t.Fatal(err)
		}
		clicks := &topiclog.Topic{Name: "clicks", Leaders: topics["clicks"].Leaders}
		if next, err := topiclog.ScanOnce(t.Context(), c.cl, clicks, 0, topiclog.ReadCommitted, 0, 1, func(*recordbatch.View) error { return nil }); err != nil || next != 1 {
			t.Errorf("read up to %d, want 1: %v", next, err)
		}
	})
}

func TestAConsumerContinuesAfterAFullFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 100
		_, c := virtualClient(t, 1)
		opts := append(c.opts[:len(c.opts):len(c.opts)], kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		producer, err := kgo.NewClient(opts...)
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		value := make([]byte, recordbatch.FetchBytes/80)
		for range count {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "clicks", Key: []byte("k"), Value: value}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		n := 0
		err = c.Consume(t.Context(), Consumption{Topic: "clicks", Partition: -1, Offset: FromStart}, func(*ConsumedRecord) error { n++; return nil })
		if err != nil || n != count+1 {
			t.Errorf("%d records, want %d: %v", n, count+1, err)
		}
	})
}
