package devbroker

import (
	"context"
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
	// embeddedCompaction is when it would compact topics, in ms: a year. That moves the beginning of a log past positions of jobs, and writes the log anew in place, where a
	// kill loses it.
	embeddedCompaction = "31536000000"
	// embeddedRetentionBytes bounds a partition of the embedded broker on disk; it is for development.
	embeddedRetentionBytes = "1073741824"
	// embeddedRetention is no limit of age. It could empty a log, and that would begin at offset 0 again after the next start, where no
	// position of a job fits; and one record with an old time would take all before it along.
	embeddedRetention = "-1"
	// embeddedSegmentBytes lets retention free what is old: only whole segments go.
	embeddedSegmentBytes = "67108864"
	// embeddedPartitions is what a topic gets that a client creates by using it.
	embeddedPartitions = 4
)

// Broker is a Kafka broker within this process, for development: docs/reference/kafka.md#embedded-broker says what it does not promise.
type Broker struct {
	cluster *kfake.Cluster
	guard   *guard
	end     context.CancelFunc
	cleaned chan struct{} // closed when nothing is cleaned any more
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
		kfake.NumBrokers(1), kfake.DataDir(dir), kfake.ClusterID("weir-dev"),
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

// clean applies retention until ctx is done. The broker's own way to do so begins only when a topic is made or altered, and compacts too.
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

// createUsed creates the topics that a client asks for and wants created, as Kafka does by default; Weir's own never want it. The
// broker's own way to do this would not save them, and a kill would take them and their records away.
func (b *Broker) createUsed(asked kmsg.Request) (kmsg.Response, error, bool) {
	// One that stayed would keep something of every connection for ever.
	b.cluster.DropControl()
	b.cluster.ControlKey(int16(kmsg.Metadata), b.createUsed)
	req := asked.(*kmsg.MetadataRequest)
	if req.AllowAutoTopicCreation {
		for _, t := range req.Topics {
			if t.Topic != nil && t.TopicID == [16]byte{} {
				_ = b.cluster.CreateTopic(*t.Topic, 0, nil) // it exists, or the answer says that it does not
			}
		}
	}
	return nil, nil, false
}

// Address is what clients connect to.
func (b *Broker) Address() string { return b.guard.Addr().String() }

// Close ends the broker in order: what clients were told is on disk.
func (b *Broker) Close() {
	b.end()
	<-b.cleaned // the broker takes no order once it is closed
	b.cluster.Close()
	b.guard.closeAll()
}

// ApplyRetention deletes the segments that exceed the retention limits.
func (b *Broker) ApplyRetention() { b.cluster.ApplyRetention() }
