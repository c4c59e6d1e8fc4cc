//go:build e2e

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

// site is a Kafka cluster of one broker.
type site struct {
	*kafkabroker.Broker
	admin *kadm.Client
	id    string
}

func startSite(t *testing.T) *site {
	broker := must(kafkabroker.Start(t.Context(), kafkabroker.Config{
		Dir: t.TempDir(), Port: must(loopback.Pair()), Cache: filepath.Join(must(os.UserCacheDir()), "weir-kafka"),
	}))
	t.Cleanup(func() { broker.Kill() })
	admin := must(kadm.NewOptClient(kgo.SeedBrokers(broker.Address()), kgo.MetadataMinAge(100*time.Millisecond)))
	t.Cleanup(admin.Close)
	return &site{broker, admin, must(admin.BrokerMetadata(t.Context())).Cluster}
}

// produce writes the orders from first up to end, spread over 20 keys. It uses a transaction,
// whose control records take offsets here, but not in a mirror.
func (s *site) produce(ctx context.Context, topic string, first, end int) error {
	client := must(kgo.NewClient(kgo.SeedBrokers(s.Address()), kgo.UnknownTopicRetries(-1), kgo.TransactionalID("orders")))
	defer client.Close()
	var records []*kgo.Record
	for order := first; order < end; order++ {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(order % 20)), Value: []byte(strconv.Itoa(order))})
	}
	return errors.Join(client.BeginTransaction(), client.ProduceSync(ctx, records...).FirstErr(), client.EndTransaction(ctx, kgo.TryCommit))
}

// read returns a topic's committed records, or none if it cannot.
func (s *site) read(ctx context.Context, topic string) (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	starts, _ := s.admin.ListStartOffsets(ctx, topic)
	ends, _ := s.admin.ListCommittedOffsets(ctx, topic)
	unread := map[int32]int64{}
	for p, end := range ends[topic] {
		if end.Err == nil && end.Offset > starts[topic][p].Offset {
			unread[p] = end.Offset
		}
	}
	client := must(kgo.NewClient(kgo.SeedBrokers(s.Address()), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()))
	defer client.Close()
	for len(unread) > 0 {
		for _, r := range client.PollFetches(ctx).Records() {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
		if ctx.Err() != nil {
			return nil
		}
	}
	return records
}

// provider is a payment service. It pays once for each idempotency key, and returns the order.
type provider struct {
	mu   sync.Mutex
	keys map[string]bool
	paid map[string]int // by order
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	order, err := io.ReadAll(r.Body)
	if err != nil {
		return // Weir was killed
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if key := r.Header.Get("Idempotency-Key"); !p.keys[key] {
		p.keys[key] = true
		p.paid[string(order)]++
	}
	fmt.Fprint(w, string(order))
}

func (p *provider) payments() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.paid)
}
