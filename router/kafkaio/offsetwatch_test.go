package kafkaio_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

func TestOffsetWatcherWakesOnlyForCommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cluster, dial := kafkatest.Virtual(t, kfake.SeedTopics(1, "in"))
		ctx, address := t.Context(), cluster.ListenAddrs()[0]
		producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(dial), kgo.TransactionalID("test"))
		must(err)
		defer producer.Close()
		watcher, err := kafkaio.NewOffsetWatcher(kafkaio.WatchConfig{Cluster: functions.Cluster{Address: address}, Dial: dial}, nil, slog.New(slog.DiscardHandler))
		must(err)
		go watcher.Run(ctx)
		await := func(topic functions.IngressTopic, positions ...router.Position) chan error {
			result := make(chan error, 1)
			go func() {
				result <- watcher.Await(ctx, &functions.Ingress{Topics: []functions.IngressTopic{topic}}, positions)
			}()
			return result
		}
		named, pattern := await(functions.IngressTopic{Topic: "in"}), await(functions.IngressTopic{Pattern: "new-.*"})
		time.Sleep(time.Second)
		_, err = kadm.NewClient(producer).CreateTopic(ctx, 2, 1, nil, "new-1")
		must(err)
		must(producer.BeginTransaction())
		must(producer.ProduceSync(ctx, &kgo.Record{Topic: "in"}, &kgo.Record{Topic: "new-1"}).FirstErr())
		if time.Sleep(10 * time.Second); len(named)+len(pattern) > 0 {
			t.Fatal("woke for an open transaction")
		}
		must(producer.EndTransaction(ctx, kgo.TryCommit))
		if time.Sleep(time.Second); len(named)+len(pattern) != 2 || <-named != nil || <-pattern != nil {
			t.Fatal("did not wake for committed records")
		}
		end := router.Position{Partition: router.Partition{Topic: "in"}, Offset: 2}
		caughtUp, missing := await(functions.IngressTopic{Topic: "in"}, end), await(functions.IngressTopic{Topic: "missing"})
		end.TopicID[0] = 1
		recreated := await(functions.IngressTopic{Topic: "in"}, end)
		if time.Sleep(70 * time.Second); len(caughtUp) != 0 || len(recreated) != 1 || len(missing) != 1 || <-missing == nil {
			t.Errorf("results: caught up %d, recreated %d; want 0, 1 and an error for the missing topic", len(caughtUp), len(recreated))
		}
	})
}
