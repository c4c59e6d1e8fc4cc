package devbroker

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// embeddedCleaner is how often the embedded broker applies retention.
	embeddedCleaner = 30 * time.Second
	// embeddedCompaction, a year in ms, disables compaction. It would move a log's start past the
	// positions of jobs, and rewrites the log in place, so a crash could lose it.
	embeddedCompaction = "31536000000"
	// embeddedRetentionBytes bounds a partition of the embedded broker on disk; it is for development.
	embeddedRetentionBytes = "1073741824"
	// embeddedRetention disables time-based retention. An emptied log would restart at offset 0 and
	// invalidate the positions of jobs, and one old timestamp would delete all earlier records.
	embeddedRetention = "-1"
	// embeddedSegmentBytes keeps segments small, because retention deletes only whole ones.
	embeddedSegmentBytes = "67108864"
	// embeddedPartitions is the partition count of auto-created topics.
	embeddedPartitions = 4
)

// Broker is an in-process Kafka broker for development. For its limits, see
// docs/reference/kafka.md#embedded-broker.
type Broker struct {
	cluster *kfake.Cluster
	guard   *guard
	end     context.CancelFunc
	cleaned chan struct{} // closed when clean has returned
}

// Start opens or creates the data in dir and listens on a loopback address.
func Start(ctx context.Context, dir, address string, log *slog.Logger) (*Broker, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if !addr.IP.IsLoopback() {
		return nil, errors.New("the broker has no authentication; use a loopback address")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := repair(dir, log); err != nil {
		return nil, err
	}
	b := &Broker{}
	b.cluster, err = kfake.NewCluster(
		kfake.NumBrokers(1), kfake.DataDir(dir),
		kfake.ClusterID("weir-dev-"+rand.Text()[:12]), // existing data keeps its ID
		kfake.DefaultNumPartitions(embeddedPartitions),
		kfake.BrokerConfigs(map[string]string{
			"log.cleaner.backoff.ms": embeddedCompaction, "log.retention.bytes": embeddedRetentionBytes,
			"log.retention.ms": embeddedRetention, "log.segment.bytes": embeddedSegmentBytes,
		}),
		kfake.ListenFn(func(network, _ string) (net.Listener, error) {
			l, err := net.Listen(network, addr.String())
			if err != nil {
				return nil, err
			}
			b.guard = newGuard(l, log)
			return b.guard, nil
		}),
	)
	if err != nil {
		if b.guard != nil {
			err = errors.Join(err, b.guard.Listener.Close())
		}
		return nil, err
	}
	b.cluster.ControlKey(int16(kmsg.Metadata), b.createUsed)
	serving, end := context.WithCancel(context.WithoutCancel(ctx))
	b.end, b.cleaned = end, make(chan struct{})
	go b.clean(serving)
	return b, nil
}

// clean applies retention until ctx is done. kfake's own cleaner starts only after a topic is
// created or altered, and also compacts.
func (b *Broker) clean(ctx context.Context) {
	defer close(b.cleaned)
	ticker := time.NewTicker(embeddedCleaner)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			b.ApplyRetention()
		}
	}
}

// createUsed auto-creates topics for clients that ask for it, as Kafka does by default. Weir's own
// never ask. kfake's auto-creation does not persist topics, so a crash would lose their records.
func (b *Broker) createUsed(asked kmsg.Request) (kmsg.Response, error, bool) {
	// Re-register, because a kept control function leaks memory for every connection.
	b.cluster.DropControl()
	b.cluster.ControlKey(int16(kmsg.Metadata), b.createUsed)
	req := asked.(*kmsg.MetadataRequest)
	if req.AllowAutoTopicCreation {
		for _, t := range req.Topics {
			if t.Topic != nil && t.TopicID == [16]byte{} {
				_ = b.cluster.CreateTopic(*t.Topic, 0, nil) // the metadata response reports any failure
			}
		}
	}
	return nil, nil, false
}

// Address is what clients connect to.
func (b *Broker) Address() string { return b.guard.Addr().String() }

// Close stops the broker gracefully. Everything that it acknowledged is on disk.
func (b *Broker) Close() {
	b.end()
	<-b.cleaned // a closed cluster accepts no more calls
	b.cluster.Close()
	b.guard.closeAll()
}

// ApplyRetention deletes the segments that exceed the retention limits.
func (b *Broker) ApplyRetention() { b.cluster.ApplyRetention() }
