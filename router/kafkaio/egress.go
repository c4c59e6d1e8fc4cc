package kafkaio

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

const (
	// defaultMaxBytes is Kafka's default max.message.bytes, used if the topic's cannot be read.
	defaultMaxBytes = 1048588
	// defaultTxnTimeout aborts a dead worker's transaction if its lane is never recovered. Until
	// then, the transaction blocks read_committed consumers of its partitions.
	defaultTxnTimeout = time.Minute
	// limitInterval is how often max.message.bytes is refreshed. It rarely changes.
	limitInterval = time.Minute
	// doubtSteps is how often the refresh interval doubles while metadata is inconclusive. That
	// reaches the regular interval, for a broker that is always inconclusive.
	doubtSteps = 8
)

// EgressTopic is one topic that the egresses of a job may write to.
type EgressTopic struct {
	Name        string
	Create      int    // partitions to create it with if it is missing; 0 does not create it
	Compression string // none, gzip, snappy, lz4, zstd; empty is none
}

// EgressConfig describes how a job's egresses in one worker use a Kafka cluster.
type EgressConfig struct {
	Cluster    functions.Cluster
	Topics     []EgressTopic // every topic that effects may name, dead letters included
	TxnTimeout time.Duration // 0 means 1 minute
	// Embedded means that the cluster is the broker of weir dev, which can lose part of a commit if
	// it is killed. Recovery then checks each partition of an outbox.
	Embedded bool
	Library  bool          // use franz-go's producer, which is slower; see docs/decisions/069
	Shared   bool          // several tasks call Send, so requests linger 0.2 ms, except with Library
	Secrets  kconn.Secrets // if nil, credentials are used as written
	Dial     kconn.Dial    // nil is TCP
	Log      *slog.Logger

	// Prefix is prepended to the name of the marker topic. It must never change for a lane.
	Prefix string
	// AnyTopic also permits existing topics that are not in Topics, except Kafka's internal topics,
	// Weir's marker and election topics, and those in Except. They use AnyCompression.
	AnyTopic       bool
	AnyCompression string
	Except         []string
	// DeadLettersOnly means that lanes carry nothing but dead letters. If the cluster does not permit
	// a new lane to use transactions or the marker topic, the lane writes at least once.
	DeadLettersOnly bool

	clusterID string // see router.EgressRequest
	moved     uint64 // likewise
}

// output is the at-least-once output of an egress. accept implements Send and is safe for
// concurrent use. run sends until ctx is done. close fails all pending and future Sends.
type output interface {
	accept(encoded []byte, done func(error))
	run(ctx context.Context) error
	close()
}

// Egress implements router.Egress.
type Egress struct {
	idleClient
	activity activity

	cfg         EgressConfig
	declared    map[string]EgressTopic
	compressors map[string]kgo.Compressor
	opts        []kgo.Opt
	watch       *kconn.Monitor
	cluster     kconn.ClusterID

	// topics is lock-free because every task reads it for every record. look replaces it.
	topics     atomic.Pointer[topics]
	looking    chan struct{} // capacity 1: the lock that look holds
	described  time.Time     // when the settings of all topics were last requested; guarded by looking
	probes     probes
	markerEnds atomic.Pointer[markerEnds]

	sender       output
	once         *sender
	requests     requestSizer
	refusalGrace time.Duration
	delays       delays
	warned       sync.Map // keys of warnOnce

	mu       sync.Mutex // guards the fields below
	extra    map[string]bool
	refusals map[string]error // topics to which the last look was denied access
}

// OpenEgress validates cfg and returns an egress, which connects on first use.
func OpenEgress(cfg EgressConfig) (*Egress, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.TxnTimeout == 0 {
		cfg.TxnTimeout = defaultTxnTimeout
	}
	e := &Egress{
		cfg: cfg, declared: map[string]EgressTopic{}, compressors: map[string]kgo.Compressor{}, watch: kconn.NewMonitor(cfg.Log),
		looking: make(chan struct{}, 1), extra: map[string]bool{}, refusalGrace: defaultRefusalGrace,
		activity: activity{wanted: make(chan struct{}, 1), checkpointed: make(chan struct{}, 1)},
	}
	_ = e.cluster.Match(cfg.clusterID) // the first ID always matches
	e.once = newSender(e)
	e.once.once = true
	if e.sender = newSender(e); cfg.Library {
		e.sender = newLibrarySender(e)
		cfg.Log.Info("records are written by the client library")
	}
	for _, t := range cfg.Topics {
		if err := e.addCompressor(t.Compression); err != nil {
			return nil, fmt.Errorf("open egress: topic %s: %w", t.Name, err)
		}
		e.declared[t.Name] = t
	}
	if err := e.addCompressor(cfg.AnyCompression); err != nil {
		return nil, fmt.Errorf("open egress: %w", err)
	}
	opts, err := kconn.Options(cfg.Cluster, cfg.Secrets, "weir-egress", e.watch, cfg.Dial)
	if err != nil {
		return nil, fmt.Errorf("open egress: %w", err)
	}
	e.opts = opts
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("open egress: %w", err)
	}
	e.start(cl)
	return e, nil
}

func (e *Egress) addCompressor(name string) error {
	codec, err := recordbatch.ParseCodec(name)
	if err == nil {
		e.compressors[name], err = kgo.DefaultCompressor(codec)
	}
	return err
}

// ClusterID implements router.Clustered.
func (e *Egress) ClusterID() string { return e.cluster.String() }

// warnOnce logs a warning unless one with the same key has been logged.
func (e *Egress) warnOnce(key, message string, args ...any) {
	if _, warned := e.warned.LoadOrStore(key, true); !warned {
		e.cfg.Log.Warn(message, args...)
	}
}

// Run implements router.Egress. Sends that are unacknowledged when it returns end at Close.
func (e *Egress) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return e.refresh(ctx) })
	group.Go(func() error { return e.sender.run(ctx) })
	group.Go(func() error { return e.once.run(ctx) })
	if err := group.Wait(); err != nil {
		return fmt.Errorf("egress %s: %w", e.cfg.Cluster.Address, err)
	}
	return nil
}

// Close implements router.Egress.
func (e *Egress) Close() error {
	e.sender.close()
	e.once.close()
	e.closeClient()
	return nil
}
