package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

const (
	// journalLag is the minimum time that a superseded record stays. It exceeds any single read.
	journalLag = 5 * time.Minute
	// journalRetention is how long a tombstone stays. It is Kafka's default.
	journalRetention = 24 * time.Hour
	// journalBatchBytes fits Kafka's default batch limit of 1,048,588 bytes.
	journalBatchBytes = 1 << 20
)

// requirement is a topic setting without which a journal could lose records or be inconsistent.
type requirement struct {
	setting string
	text    string // the required value
	least   int    // the minimum, if text is empty
}

var requirements = []requirement{
	{setting: "cleanup.policy", text: "compact"},
	{setting: admin.SettingUnclean, text: "false"},
	{setting: "message.timestamp.type", text: "LogAppendTime"}, // otherwise the compaction lag uses producer clocks
	{setting: admin.SettingInSync, least: admin.DurableInSync},
	{setting: "min.compaction.lag.ms", least: int(journalLag.Milliseconds())},
	{setting: "delete.retention.ms", least: int(journalRetention.Milliseconds())},
	{setting: "max.message.bytes", least: journalBatchBytes},
}

func (d *requirement) value() string { return cmp.Or(d.text, strconv.Itoa(d.least)) }

func (d *requirement) met(value string) bool {
	if d.text != "" {
		return value == d.text
	}
	n, err := strconv.Atoi(value)
	return err == nil && n >= d.least
}

// JournalConfig says which topic a Journal is.
type JournalConfig struct {
	Cluster    functions.Cluster
	Topic      string   // created if it is missing
	ReadOnly   bool     // never create the topic
	Partitions int      // used when creating the topic
	Weak       []string // names of settings to accept even if unsafe
	Secrets    kconn.Secrets
	Log        *slog.Logger
}

// JournalError names a setting that makes a topic unsafe for a Journal.
type JournalError struct{ Topic, Setting, Value, Want string }

func (e *JournalError) Error() string {
	return fmt.Sprintf("topic %s may lose records: its %s is %s, want %s", e.Topic, e.Setting, e.Value, e.Want)
}

// Journal is a compacted topic. A record can be read at its offset until a later record has the
// same key. Methods are safe for concurrent use, wait for unavailable brokers until ctx ends, and
// fail if the topic has been re-created.
type Journal struct {
	cfg     JournalConfig
	cl      *kgo.Client
	adm     *kadm.Client
	watch   *kconn.Monitor
	now     atomic.Pointer[topiclog.Topic] // as last seen
	parts   []*appender
	sending sync.WaitGroup // of parts
}

// Open opens the topic, and creates it if it is missing. It returns a *JournalError if the topic
// could lose records.
func Open(ctx context.Context, cfg JournalConfig) (*Journal, error) {
	j := &Journal{cfg: cfg, watch: kconn.NewMonitor(cfg.Log)}
	opts, err := kconn.Options(cfg.Cluster, cfg.Secrets, "weir-journal", j.watch, nil)
	if err != nil {
		return nil, fmt.Errorf("open topic %s: %w", cfg.Topic, err)
	}
	if j.cl, err = kgo.NewClient(opts...); err != nil {
		return nil, fmt.Errorf("open topic %s: %w", cfg.Topic, err)
	}
	j.adm = kadm.NewClient(j.cl)
	for n := 1; ; n++ {
		err := j.prepare(ctx)
		if err == nil {
			return j, nil
		}
		var weak *JournalError
		if errors.As(err, &weak) || errors.Is(err, errNoTopic) || kconn.Retry(ctx, n, err) != nil {
			j.cl.Close()
			return nil, fmt.Errorf("open topic %s: %w", cfg.Topic, kconn.AuthError(err))
		}
	}
}

var errNoTopic = errors.New("the topic does not exist")

// prepare finds or creates the topic, and checks its settings.
func (j *Journal) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	topics, err := kconn.Metadata(ctx, j.cl, []string{j.cfg.Topic})
	if err != nil {
		return err
	}
	seen := topics[j.cfg.Topic]
	if errors.Is(seen.Err, kerr.UnknownTopicOrPartition) {
		if j.cfg.ReadOnly {
			return errNoTopic
		}
		if err := j.create(ctx); err != nil {
			return err
		}
	}
	if seen.Err != nil {
		return seen.Err // also just after creation; a retry finds it within milliseconds
	}
	if err := j.check(ctx, seen.Replicas); err != nil {
		return err
	}
	j.now.Store(&topiclog.Topic{Name: j.cfg.Topic, ID: seen.ID, Leaders: seen.Leaders})
	for id := range seen.Leaders {
		j.parts = append(j.parts, &appender{journal: j, id: int32(id), who: recordbatch.NoProducer})
	}
	return nil
}

// create creates the topic. Settings that a policy may forbid are optional, and check verifies the
// broker's defaults for them.
func (j *Journal) create(ctx context.Context) error {
	spec := admin.TopicSpec{
		Name: j.cfg.Topic, Partitions: j.cfg.Partitions, InSync: func(replicas int) int { return min(admin.DurableInSync, replicas) },
		Required:  map[string]string{"retention.bytes": "-1"}, // some brokers apply it to compacted topics
		Preferred: map[string]string{"segment.bytes": admin.SegmentBytes, admin.SettingUnclean: "false"},
	}
	for _, d := range requirements {
		if d.setting != admin.SettingInSync && d.setting != admin.SettingUnclean {
			spec.Required[d.setting] = d.value()
		}
	}
	if !slices.Contains(j.cfg.Weak, admin.SettingInSync) {
		spec.MinReplicas = admin.DurableInSync
	}
	err := admin.CreateDurable(ctx, j.adm, spec)
	if errors.Is(err, kerr.InvalidReplicationFactor) && spec.MinReplicas > 1 {
		return &JournalError{j.cfg.Topic, admin.SettingInSync, "at most 1 on a single broker", fmt.Sprint(admin.DurableInSync, " or more")}
	}
	return err
}

// check refuses a topic that fails a requirement, and warns if it has too few replicas.
func (j *Journal) check(ctx context.Context, replicas int) error {
	configs, err := admin.DescribeConfigs(ctx, j.cl, j.cfg.Topic)
	if err = cmp.Or(err, configs[j.cfg.Topic].Err); err != nil {
		return fmt.Errorf("describe its settings: %w", err)
	}
	settings := configs[j.cfg.Topic].Values
	for _, d := range requirements {
		if value := settings[d.setting]; !d.met(value) && !slices.Contains(j.cfg.Weak, d.setting) {
			want := d.value()
			if d.text == "" {
				want += " or more"
			}
			return &JournalError{j.cfg.Topic, d.setting, cmp.Or(value, "not reported by the broker"), want}
		}
	}
	// Weir creates such a topic itself if only two brokers have joined the cluster so far.
	if inSync, _ := strconv.Atoi(settings[admin.SettingInSync]); replicas <= inSync && inSync >= admin.DurableInSync && j.cfg.Log != nil {
		j.cfg.Log.Warn("the checkpoint topic cannot tolerate the loss of a broker; add replicas with kafka-reassign-partitions.sh",
			"topic", j.cfg.Topic, "replicas", replicas, admin.SettingInSync, inSync)
	}
	return nil
}

// Partitions returns the topic's number of partitions.
func (j *Journal) Partitions() int { return len(j.parts) }

// Lag returns how long a record stays readable after it has been superseded.
func (j *Journal) Lag() time.Duration { return journalLag }

// Retention returns how long a tombstone stays readable.
func (j *Journal) Retention() time.Duration { return journalRetention }

// Close cancels requests in flight and waits for them.
func (j *Journal) Close() error {
	j.cl.Close()
	j.sending.Wait()
	return nil
}

// look refreshes the leaders. It fails permanently if the topic has been re-created.
func (j *Journal) look(ctx context.Context) error {
	topics, err := kconn.Metadata(ctx, j.cl, []string{j.cfg.Topic})
	if err != nil {
		return err
	}
	now, seen := j.now.Load(), topics[j.cfg.Topic]
	if seen.Err != nil {
		return seen.Err
	}
	if seen.ID != now.ID || len(seen.Leaders) < len(j.parts) {
		return fmt.Errorf("%w after this process started: %s", router.ErrTopicGone, j.cfg.Topic)
	}
	j.now.Store(&topiclog.Topic{Name: now.Name, ID: now.ID, Leaders: seen.Leaders})
	return nil
}

// leader returns a partition's leader, or a retriable error.
func (j *Journal) leader(partition int32) (kconn.Requester, *topiclog.Topic, error) {
	t := j.now.Load()
	if id := t.Leaders[partition]; id >= 0 {
		return j.watch.Broker(j.cl, id), t, nil
	}
	return nil, nil, kerr.LeaderNotAvailable
}

// again retries do until it succeeds or fails permanently.
func (j *Journal) again(ctx context.Context, do func() error) error {
	for n := 1; ; n++ {
		err := do()
		if err == nil {
			return nil
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return kconn.AuthError(err)
		}
		if err := j.look(ctx); errors.Is(err, router.ErrTopicGone) || err != nil && !kconn.Retriable(err) {
			return kconn.AuthError(err)
		}
	}
}

// Start is the offset of a partition's first record.
func (j *Journal) Start(ctx context.Context, partition int) (int64, error) {
	return j.offset(ctx, partition, -2, 0)
}

// End returns a partition's high watermark. It retries if that is below least, because a deposed
// leader that has not found out yet may report an old one.
func (j *Journal) End(ctx context.Context, partition int, least int64) (int64, error) {
	return j.offset(ctx, partition, -1, least)
}

// offset lists the offset for a timestamp. In the protocol, -1 means the end and -2 the start.
func (j *Journal) offset(ctx context.Context, partition int, at, least int64) (offset int64, err error) {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = int32(partition), at
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic, t.Partitions = j.cfg.Topic, []kmsg.ListOffsetsRequestTopicPartition{part}
	err = j.again(ctx, func() error {
		leader, _, err := j.leader(int32(partition))
		if err != nil {
			return err
		}
		req := kmsg.NewPtrListOffsetsRequest()
		req.ReplicaID, req.Topics = -1, []kmsg.ListOffsetsRequestTopic{t}
		resp, err := kconn.Request[*kmsg.ListOffsetsResponse](ctx, leader, req)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return kerr.UnknownTopicOrPartition
		}
		offset = resp.Topics[0].Partitions[0].Offset
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		if err == nil && offset < least {
			err = fmt.Errorf("%w: the log ends at offset %d but previously reached %d", router.ErrTruncated, offset, least)
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("list offsets of %s[%d]: %w", j.cfg.Topic, partition, err)
	}
	return offset, nil
}

// Read visits about bytes bytes of records, starting at an offset below End, and returns the next
// offset. It retries an empty response. Keys and values are valid only during the visit.
func (j *Journal) Read(ctx context.Context, partition int, from int64, bytes int, visit func(offset int64, key, value []byte)) (next int64, err error) {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = int32(partition), from, int32(min(bytes, math.MaxInt32))
	var got *kmsg.FetchResponseTopicPartition
	err = j.again(ctx, func() error {
		leader, t, err := j.leader(int32(partition))
		if err != nil {
			return err
		}
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes = part.PartitionMaxBytes
		got, err = topiclog.FetchOne(ctx, leader, req, t, part)
		if err == nil && len(got.RecordBatches) == 0 {
			err = topiclog.ErrEmptyFetch
		}
		return err
	})
	if err == nil {
		next, err = visitRecords(got.RecordBatches, from, visit)
	}
	if err != nil {
		return from, fmt.Errorf("read %s[%d] at %d: %w", j.cfg.Topic, partition, from, err)
	}
	return next, nil
}

// visitRecords visits the records in the bytes of a fetch, and returns the offset after the last one.
func visitRecords(b []byte, from int64, visit func(offset int64, key, value []byte)) (int64, error) {
	d := kgo.DefaultDecompressor()
	return recordbatch.Walk(b, from, math.MaxInt64, (*recordbatch.View).Control, func(v *recordbatch.View) error {
		return v.EachRecord(d, func(offset int64, key, value []byte) {
			if offset >= from {
				visit(offset, key, value)
			}
		})
	})
}
