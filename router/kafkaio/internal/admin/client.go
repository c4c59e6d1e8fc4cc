package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// QuietEnd is how long a consumer gets nothing before it checks for a compacted-away log tail.
const QuietEnd = 3 * time.Second

// Client provides the Kafka operations of the command line.
type Client struct {
	address string // as configured
	known   bool   // SASL is configured
	opts    []kgo.Opt
	cl      *kgo.Client
	adm     *kadm.Client
	watch   *kconn.Monitor
}

// TopicDescription describes a topic for display.
type TopicDescription struct {
	Name       string            `json:"name"`
	ID         string            `json:"id"`
	Replicas   int               `json:"replicas"`
	Partitions []PartitionBounds `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"` // those that differ from the broker's defaults
}

// PartitionBounds is the range of a partition's log.
type PartitionBounds struct {
	ID     int32 `json:"id"`
	Leader int32 `json:"leader"`
	Start  int64 `json:"start"`
	End    int64 `json:"end"`
}

// ConsumedRecord is one record of a topic.
type ConsumedRecord struct {
	Topic     string
	Partition int32
	Offset    int64
	Time      time.Time
	Key       []byte // nil: no key
	Value     []byte // nil: a tombstone
	Headers   []router.Header
}

// ProducedRecord is a record to be written.
type ProducedRecord struct {
	Topic     string
	Partition int32 // -1 partitions by key, like other clients
	Key       []byte
	Value     []byte
	Headers   []router.Header
}

// Consumption says what to read.
type Consumption struct {
	Topic       string
	Partition   int32 // -1: all
	Offset      int64 // FromStart, FromEnd, or an offset that applies to each partition
	Count       int   // records; 0 reads all
	Uncommitted bool  // also records of open and aborted transactions
	Follow      bool  // waits for more at the end
}

// FromStart and FromEnd are offsets of a Consumption.
const (
	FromStart int64 = math.MinInt64
	FromEnd   int64 = math.MaxInt64
)

// OpenClient returns a client, which connects on its first request.
func OpenClient(cluster functions.Cluster, secrets kconn.Secrets, log *slog.Logger) (*Client, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	c := &Client{address: cluster.Address, known: cluster.SASL != nil, watch: kconn.NewMonitor(log)}
	var err error
	if c.opts, err = kconn.Options(cluster, secrets, "weir-cli", c.watch, nil); err != nil {
		return nil, fmt.Errorf("open kafka client: %w", err)
	}
	c.cl, err = kgo.NewClient(append(c.opts[:len(c.opts):len(c.opts)],
		kgo.RecordPartitioner(choice{kgo.StickyKeyPartitioner(nil)}), kgo.ProducerLinger(0),
		kgo.AllowIdempotentProduceCancellation(), // otherwise a produce to a lost broker ignores its context
	)...)
	if err != nil {
		return nil, fmt.Errorf("open kafka client: %w", err)
	}
	c.adm = kadm.NewClient(c.cl)
	return c, nil
}

// Close closes the connections.
func (c *Client) Close() { c.cl.Close() }

// Reach connects to the cluster. It returns a ConnectionError at once if a broker does not match
// the settings, and waits for an unavailable one like any other request.
func (c *Client) Reach(ctx context.Context) error {
	err := c.guarded(ctx, c.cl.Ping)
	var ended *kgo.ErrFirstReadEOF
	var misfit *kconn.ConnectionError
	if !errors.As(err, &misfit) && errors.As(err, &ended) && !c.known {
		err = &kconn.ConnectionError{Broker: c.address, Misfit: kconn.WantsSASL, Err: err}
	}
	if err != nil {
		return fmt.Errorf("reach kafka: %w", named(err))
	}
	return nil
}

// ClusterID returns the ID that the brokers report for their cluster.
func (c *Client) ClusterID(ctx context.Context) (id string, err error) {
	err = c.guarded(ctx, func(ctx context.Context) error {
		metadata, err := c.adm.BrokerMetadata(ctx)
		id = metadata.Cluster
		return err
	})
	return id, err
}

// guarded runs do, and cancels it on a TLS or SASL mismatch, which some requests would retry.
func (c *Client) guarded(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- do(ctx) }() // ends with ctx, and is joined below
	var err error
	select {
	case err = <-done:
		if err == nil {
			return nil
		}
	case m := <-c.watch.Misfits:
		cancel()
		<-done
		return m
	}
	select {
	case m := <-c.watch.Misfits: // more specific than the request's error
		return m
	default:
		return err
	}
}

// Topics describes all topics except Kafka's internal ones, sorted by name.
func (c *Client) Topics(ctx context.Context) ([]TopicDescription, error) {
	return c.describe(ctx)
}

// Describe describes one topic, or returns router.ErrUnknownTopic.
func (c *Client) Describe(ctx context.Context, topic string) (TopicDescription, error) {
	all, err := c.describe(ctx, topic)
	if err != nil {
		return TopicDescription{}, err
	}
	if len(all) == 0 {
		return TopicDescription{}, fmt.Errorf("%w: %s", router.ErrUnknownTopic, topic)
	}
	d := all[0]
	configs, err := c.adm.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return TopicDescription{}, fmt.Errorf("describe topic %s: %w", topic, named(err))
	}
	d.Configs = map[string]string{}
	for _, rc := range configs {
		for _, kv := range rc.Configs {
			if strings.HasPrefix(kv.Source.String(), "DYNAMIC_TOPIC") && !kv.Sensitive {
				d.Configs[kv.Key] = kv.MaybeValue()
			}
		}
	}
	return d, nil
}

func (c *Client) describe(ctx context.Context, names ...string) ([]TopicDescription, error) {
	topics, err := kconn.Metadata(ctx, c.cl, names)
	if err != nil {
		return nil, named(err)
	}
	var found []string
	for name, s := range topics {
		switch {
		case s.Err == nil && !s.Internal:
			found = append(found, name)
		case s.Err != nil && !errors.Is(s.Err, kerr.UnknownTopicOrPartition):
			return nil, fmt.Errorf("describe topic %s: %w", name, named(s.Err))
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	slices.Sort(found)
	starts, err := c.adm.ListStartOffsets(ctx, found...)
	if err != nil {
		return nil, fmt.Errorf("list start offsets: %w", named(err))
	}
	ends, err := c.adm.ListEndOffsets(ctx, found...)
	if err != nil {
		return nil, fmt.Errorf("list end offsets: %w", named(err))
	}
	var all []TopicDescription
	for _, name := range found {
		s := topics[name]
		d := TopicDescription{Name: name, ID: kadm.TopicID(s.ID).String(), Replicas: s.Replicas}
		for p, leader := range s.Leaders {
			start, _ := starts.Lookup(name, int32(p))
			end, _ := ends.Lookup(name, int32(p))
			d.Partitions = append(d.Partitions, PartitionBounds{int32(p), leader, start.Offset, end.Offset})
		}
		all = append(all, d)
	}
	return all, nil
}

// Create is CreateTopic, except that it adds no setting, and returns an error if the topic exists.
// It waits until the brokers know the topic, so that the caller can use it at once.
func (c *Client) Create(ctx context.Context, topic string, partitions int, configs map[string]string) error {
	if err := CreateDurable(ctx, c.adm, TopicSpec{Name: topic, Partitions: partitions, Required: configs, Exclusive: true}); err != nil {
		return named(err)
	}
	AwaitTopic(ctx, c.cl, topic)
	return nil
}

// Exists reports whether a topic exists. If not, it returns similar names, closest first.
func (c *Client) Exists(ctx context.Context, topic string) (there bool, close []string, err error) {
	topics, err := kconn.Metadata(ctx, c.cl, nil)
	if err != nil {
		return false, nil, named(err)
	}
	if s, ok := topics[topic]; ok && s.Err == nil {
		return true, nil, nil
	} else if s.Unsure() {
		return false, nil, fmt.Errorf("fetch metadata of topic %s: %w", topic, s.Err)
	}
	return false, functions.Closest(topic, slices.Collect(maps.Keys(topics))), nil
}

// Produce writes one record with acks=all, and returns its partition and offset.
func (c *Client) Produce(ctx context.Context, r *ProducedRecord) (partition int32, offset int64, err error) {
	k := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		k.Headers = append(k.Headers, kgo.RecordHeader(h))
	}
	err = c.guarded(ctx, func(ctx context.Context) error { return c.cl.ProduceSync(ctx, k).FirstErr() })
	if err != nil {
		return 0, 0, fmt.Errorf("produce to %s: %w", r.Topic, named(err))
	}
	return k.Partition, k.Offset, nil
}

// choice uses a record's explicit partition, and leaves other records to rest.
type choice struct{ rest kgo.Partitioner }

func (c choice) ForTopic(topic string) kgo.TopicPartitioner { return chosen{c.rest.ForTopic(topic)} }

type chosen struct{ kgo.TopicPartitioner }

func (c chosen) Partition(r *kgo.Record, n int) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return c.TopicPartitioner.Partition(r, n)
}

// named wraps a franz-go error in the router error that callers test for.
func named(err error) error {
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("%w: %w", router.ErrUnknownTopic, err)
	case kconn.IsAuth(err):
		return kconn.AuthError(err)
	}
	return err
}
