package kconn

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
)

const (
	// lookEvery is the pause of Watch behind an answer: one small request for a process and cluster, which an idle one does not feel.
	lookEvery = 2 * time.Second
	// lookLimit is how long no broker may answer before that is told: as long as a TaskManager may be silent.
	lookLimit = 5 * time.Second
	// lastLimit is how long the broker that has answered last is asked alone.
	lastLimit = time.Second
)

// WatchConfig says which cluster Watch looks for.
type WatchConfig struct {
	Cluster functions.Cluster
	Secrets Secrets
	Dial    Dial // nil is TCP
}

// Watch looks for a cluster until ctx ends, and tells of each look: nil when some broker has answered, and else, after 5 s, why none has. Brokers that the
// cluster has named count as those of its address do. It keeps one connection, and fails only by settings with which no client can be made.
func Watch(ctx context.Context, cfg WatchConfig, tell func(error)) error {
	l, err := newHealthCheck(cfg)
	if err != nil {
		return err
	}
	defer l.forget()
	for {
		err := l.look(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if tell(err); err == nil {
			_ = Sleep(ctx, lookEvery) // the next look finds that ctx has ended
		}
	}
}

// Look is one look of Watch, which ends with ctx too.
func Look(ctx context.Context, cfg WatchConfig) error {
	l, err := newHealthCheck(cfg)
	if err != nil {
		return err
	}
	defer l.forget()
	return l.look(ctx)
}

func newHealthCheck(cfg WatchConfig) (*healthCheck, error) {
	opts, err := Options(cfg.Cluster, cfg.Secrets, "weir-watch", NewMonitor(slog.New(slog.DiscardHandler)), cfg.Dial)
	if err != nil {
		return nil, fmt.Errorf("check kafka: %w", err)
	}
	return &healthCheck{opts: opts, seeds: Seeds(cfg.Cluster)}, nil
}

// healthCheck knows whom to ask.
type healthCheck struct {
	opts         []kgo.Opt
	seeds, named []string // addresses
	last         *asker   // who has had an answer; nil: nobody
}

// asker is a client of one broker. The library's handshake does not end with the context of a request, but with its client.
type asker struct {
	cl    *kgo.Client
	close func()
	named []string // by its last answer
	err   error    // of its last question that was not cut short
}

// ask says whether the broker answers before ctx ends. When that does end, the asker is of no use any more.
func (a *asker) ask(ctx context.Context) bool {
	stop := context.AfterFunc(ctx, a.close)
	named, err := brokerAddresses(ctx, a.cl.SeedBrokers()[0])
	if !stop() || ctx.Err() != nil {
		return false
	}
	if a.err = err; err != nil {
		return IsAuth(err) // that is an answer, which ends the tasks that get it
	}
	a.named = named
	return true
}

func (l *healthCheck) forget() {
	if l.last != nil {
		l.last.close()
		l.last = nil
	}
}

func (l *healthCheck) look(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	alone, end := context.WithTimeout(ctx, lastLimit)
	defer end()
	if l.last == nil || !l.last.ask(alone) {
		l.forget()
		if l.last, err = l.askAll(ctx); err != nil {
			return err
		}
	}
	if l.last.named != nil {
		l.named = l.last.named
	}
	return nil
}

// askAll asks every broker again and again, until one answers or ctx ends.
func (l *healthCheck) askAll(ctx context.Context) (first *asker, why error) {
	ctx, answered := context.WithCancel(ctx)
	defer answered()
	why = fmt.Errorf("no broker responded within %v", lookLimit)
	var askers []*asker
	var all sync.WaitGroup
	var once sync.Once
	for _, address := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.seeds, l.named)))) {
		cl, err := kgo.NewClient(append(slices.Clip(l.opts), kgo.SeedBrokers(address))...)
		if err != nil {
			why = err
			continue
		}
		a := &asker{cl: cl, close: sync.OnceFunc(cl.Close)}
		askers = append(askers, a)
		all.Go(func() {
			for !a.ask(ctx) {
				if Sleep(ctx, MaxBackoff) != nil {
					return
				}
			}
			once.Do(func() { first = a })
			answered()
		})
	}
	<-ctx.Done()
	all.Wait()
	for _, a := range askers {
		if a != first {
			a.close()
		}
		if a.err != nil {
			why = a.err
		}
	}
	if first != nil {
		return first, nil
	}
	return nil, why
}
