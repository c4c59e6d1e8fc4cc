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
	// defaultMaxBytes is Kafka's default of max.message.bytes, for when the topic's own may not be read.
	defaultMaxBytes = 1048588
	// defaultTxnTimeout ends a transaction that a dead worker left open, should nobody recover the lane: until then it
	// holds back read_committed readers of its partitions.
	defaultTxnTimeout = time.Minute
	// limitInterval is the time between two looks at max.message.bytes, which hardly ever changes.
	limitInterval = time.Minute
	// doubtSteps is how often the wait for the next look doubles while brokers leave something open: up to the usual one, for a broker that always does.
	doubtSteps = 8
)

// EgressTopic is one topic that the egresses of a job may write to.
type EgressTopic struct {
	Name        string
	Create      int    // partitions, when it does not exist; 0 does not create
	Compression string // none, gzip, snappy, lz4, zstd; empty is none
}

// EgressConfig describes one Kafka cluster as the egresses of a job in a worker use it.
type EgressConfig struct {
	Cluster    functions.Cluster
	Topics     []EgressTopic // every topic that effects may name, dead letters included
	TxnTimeout time.Duration // 0 is a minute
	// Embedded says that the cluster is the broker of weir dev: recovery then checks each partition of an outbox,
	// because that broker can lose part of a commit when it is killed.
	Embedded bool
	Library  bool          // records are written by the client library's producer: slower, see docs/decisions/069
	Shared   bool          // several tasks call Send: a request waits 0.2 ms for the records of the others, unless Library is set
	Secrets  kconn.Secrets // nil: credentials stand for themselves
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
}

// output is the at-least-once output of an egress. accept is Send, from any goroutine; run sends until ctx is done; close ends every Send
// that is not over, and every later one.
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

	// topics is read by every task for every record, hence lock-free; look replaces it.
	topics     atomic.Pointer[topics]
	looking    chan struct{} // capacity 1: held by who looks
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
	refusals map[string]error // topics that the last look was not allowed to see
}

// OpenEgress checks cfg and makes an egress. It connects when it is first used.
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

// warnOnce logs a warning unless one with the same key has been logged.
func (e *Egress) warnOnce(key, message string, args ...any) {
	if _, warned := e.warned.LoadOrStore(key, true); !warned {
		e.cfg.Log.Warn(message, args...)
	}
}

// Run implements router.Egress. What was sent at least once and is not acknowledged when it returns waits for Close.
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
