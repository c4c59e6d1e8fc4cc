package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/bypass"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// IngressConfig describes one task's share of an ingress.
type IngressConfig struct {
	Ingress functions.Ingress
	Task    int
	Tasks   int
	// Positions come from the checkpoint and override Ingress.Start. Those of other tasks and
	// ingresses are ignored.
	Positions []router.Position
	// Started means that the ingress has run before, so a partition without a position is new and
	// is read from its beginning.
	Started bool
	Except  []string      // topics that patterns exclude, besides the marker and dead-letter topics
	Secrets kconn.Secrets // if nil, credentials are used as written
	Dial    kconn.Dial    // nil is TCP
	Library bool          // use franz-go's consumer, which is slower; see docs/decisions/069
	Log     *slog.Logger

	ignoreEpochs bool   // see connector.Kafka
	job          string // for the commands that errors print
}

type partitionKey struct {
	topic string
	id    int32
}

// Ingress reads the partitions of one task. It implements router.Ingress.
type Ingress struct {
	idleClient // held during a session

	cfg     IngressConfig
	rules   rules
	watch   *kconn.Monitor
	cluster kconn.ClusterID // of the positions
	bypass  bypass.Pool
	spawn   func(func(context.Context) error) // starts a goroutine of the current session

	library *libraryConsumer // if set, replaces the fetchers and the reader

	acquireWatcher func() (_ *OffsetWatcher, release func(), _ error) // nil: the ingress never becomes idle
	watcher        *OffsetWatcher                                     // set by Run
	idleWatch      atomic.Pointer[offsetWatch]                        // nil during a session
	used           chan struct{}                                      // capacity 1: a session was needed recently

	ready  chan struct{} // capacity 1
	look   chan struct{} // capacity 1: requests a discovery round
	dirty  chan struct{} // capacity 1: offsets wait to be committed to the group
	failed chan error    // capacity 1: a batch that cannot be read
	finder finder        // owned by Run's discovery
	reader reader        // owned by the task

	fetched  chan struct{} // capacity 1: the task may have fallen behind
	surveyed chan struct{} // capacity 1: a survey was requested
	awaited  chan struct{} // closed by the first Load
	awaiting sync.Once

	mu         sync.Mutex // guards the fields below
	sources    map[partitionKey]*source
	fetchers   map[int32]*fetcher   // by broker
	queue      []*delivery          // fetched, not yet taken; at most one per fetcher
	deleted    map[string]time.Time // topics of a pattern, and when their deletion was noticed
	problem    error                // why discovery keeps failing; nil if it does not
	surveys    []chan struct{}      // requested and not completed, oldest first
	settled    bool
	discovered bool // the last round of discovery found all topics and leaders
	bounds     bounds
	delay      fetchDelay
	offsets    map[partitionKey]router.Position // checkpointed, not yet committed to the group

	checkpointed map[partitionKey]router.Position // the latest, for renewOffsets
	initialEnds  map[*source]int64                // see Load; nil until they are known
	initialAll   bool                             // all named topics existed when initialEnds was set
}

// OpenIngress validates cfg and returns an ingress. It does not connect until Run.
func OpenIngress(cfg IngressConfig) (*Ingress, error) {
	if cfg.Tasks < 1 || cfg.Task < 0 || cfg.Task >= cfg.Tasks {
		return nil, fmt.Errorf("open ingress %s: task %d of %d", cfg.Ingress.ID, cfg.Task, cfg.Tasks)
	}
	rules, err := compileRules(cfg.Ingress.Topics, append([]string{markerTopic, cfg.Ingress.Invalid.DeadLetter}, cfg.Except...))
	if err != nil {
		return nil, fmt.Errorf("open ingress %s: %w", cfg.Ingress.ID, err)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Log = cfg.Log.With("ingress", cfg.Ingress.ID)
	i := &Ingress{
		cfg: cfg, rules: rules, watch: kconn.NewMonitor(cfg.Log),
		ready: make(chan struct{}, 1), look: make(chan struct{}, 1), dirty: make(chan struct{}, 1), failed: make(chan error, 1),
		sources: map[partitionKey]*source{}, fetchers: map[int32]*fetcher{}, offsets: map[partitionKey]router.Position{},
		fetched: make(chan struct{}, 1), surveyed: make(chan struct{}, 1), awaited: make(chan struct{}), used: make(chan struct{}, 1),
		deleted: map[string]time.Time{}, checkpointed: map[partitionKey]router.Position{},
		bounds: bounds{topics: map[string]bool{}},
		reader: reader{maxBytes: cfg.Ingress.Invalid.MaxBytes, plain: &recordbatch.Arena{}, names: map[string]string{}},
	}
	i.finder.started = cfg.Started
	i.finder.adopt(i, cfg.Positions)
	if err := matchPositions(&i.cluster, cfg.Ingress.ID, cfg.Positions); err != nil {
		return nil, fmt.Errorf("open ingress %s: %w", cfg.Ingress.ID, err)
	}
	for key, src := range i.sources {
		i.checkpointed[key] = src.start
	}
	client := i.client
	if cfg.Library {
		i.library, client = newLibraryConsumer(i), i.libraryClient
		cfg.Log.Info("records are fetched by the client library")
	}
	cl, err := client()
	if err != nil {
		return nil, fmt.Errorf("open ingress %s: %w", cfg.Ingress.ID, err)
	}
	i.start(cl)
	// This is franz-go's decompressor, with the client's size limit and arena.
	i.reader.codec = i.cl.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	return i, nil
}

// client returns a client that reads fetch responses through bypass, which wraps the TLS
// connection, and decompresses into the reader's arena.
func (i *Ingress) client() (*kgo.Client, error) {
	cluster := i.cfg.Ingress.Cluster
	dial, err := kconn.NewDialer(cluster, i.cfg.Secrets, i.cfg.Dial, i.cfg.Log)
	if err != nil {
		return nil, err
	}
	cluster.TLS = nil // dial handles TLS
	opts, err := kconn.Options(cluster, i.cfg.Secrets, "weir-ingress", i.watch, i.bypass.Wrap(dial))
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(append(opts, kgo.WithPools(i.reader.plain), kgo.MaxDecompressBatchBytes(recordbatch.MaxPlainBytes))...)
}

// Run implements router.Ingress. It alternates between sessions, in which the ingress has its own
// client, and idleness.
func (i *Ingress) Run(ctx context.Context) error {
	defer i.closeClient()
	pace, adm := newRenewalPace(), i.adm // without a watcher, this client stays open
	if i.acquireWatcher != nil {
		watcher, release, err := i.acquireWatcher()
		if err != nil {
			return fmt.Errorf("ingress %s: %w", i.cfg.Ingress.ID, err)
		}
		defer release()
		i.watcher, pace, adm = watcher, watcher.renewal, kadm.NewClient(watcher.client)
	}
	if i.cfg.Ingress.Group != "" {
		stop := background(ctx, func(ctx context.Context) { i.renewOffsets(ctx, pace, adm) })
		defer stop()
	}
	err := i.session(ctx)
	for errors.Is(err, errIdle) {
		i.awaitWork(ctx)
		err = i.session(ctx) // if ctx has ended, it only commits the last offsets to the group
	}
	if err != nil {
		return fmt.Errorf("ingress %s: %w", i.cfg.Ingress.ID, err)
	}
	return nil
}

// session fetches until ctx ends, an error occurs, or the ingress is idle.
func (i *Ingress) session(ctx context.Context) error {
	i.hold()
	defer i.release()
	group, ctx := errgroup.WithContext(ctx)
	i.spawn = func(f func(context.Context) error) { group.Go(func() error { return f(ctx) }) }
	i.mu.Lock()
	for _, f := range i.fetchers { // of earlier sessions
		i.spawn(f.run)
	}
	i.mu.Unlock()
	if i.library != nil {
		i.spawn(i.library.run)
	}
	i.spawn(i.discover)
	i.spawn(endWatcher{i}.run)
	i.spawn(initialWatcher{i}.run)
	i.spawn(i.commitOffsets)
	i.spawn(i.supervise)
	return group.Wait()
}

// Ready implements router.Ingress.
func (i *Ingress) Ready() <-chan struct{} { return i.ready }

// Positions implements router.Ingress.
func (i *Ingress) Positions() ([]router.Position, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	p := make([]router.Position, 0, len(i.sources))
	for _, s := range i.sources {
		p = append(p, s.start)
	}
	return p, i.settled
}

// Delay returns why input is delayed, or "" if it is not. It is safe for concurrent use.
func (i *Ingress) Delay() string {
	if w := i.idleWatch.Load(); w != nil {
		return i.watcher.delay(w)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	var causes []string
	for key, src := range i.sources {
		if err := i.fetchProblem(src); err != nil {
			causes = append(causes, fmt.Sprintf("cannot fetch %s[%d]: %v", key.topic, key.id, err))
		}
	}
	switch {
	case len(causes) > 0:
		return slices.Min(causes) // the same one on every call
	case i.problem != nil:
		return fmt.Sprintf("cannot discover partitions: %v", i.problem)
	}
	return i.watch.Throttling()
}

// fetchProblem returns the error that keeps a partition from being read. The caller holds mu.
func (i *Ingress) fetchProblem(src *source) error {
	switch f := i.fetchers[src.leader]; {
	case src.deleted, src.at.offset >= src.limit():
		return nil
	case src.leaderless:
		return kerr.LeaderNotAvailable
	case src.failures >= failuresSaid:
		return src.problem
	case f != nil:
		return f.problem
	}
	return nil
}

// owns reports whether this task reads a partition. That does not depend on which others exist.
func (i *Ingress) owns(k partitionKey) bool {
	h := fnv.New32a()
	h.Write([]byte(k.topic)) // a hash never fails
	return (uint64(h.Sum32())+uint64(k.id))%uint64(i.cfg.Tasks) == uint64(i.cfg.Task)
}

// token signals a channel of capacity 1 without blocking.
func token(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
