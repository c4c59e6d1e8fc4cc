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
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
)

const (
	// lookEvery is the interval of Watch, which sends one small request to each broker.
	lookEvery = 2 * time.Second
	// lookLimit is how long a check waits for any broker. It matches the heartbeat timeout.
	lookLimit = 5 * time.Second
	// lastLimit is how long the last responsive broker is tried before all others are.
	lastLimit = time.Second
	// A check is padded to more than an Ethernet frame, so that it fails on a path that drops full packets.
	// The padding is a tagged field, which brokers ignore if they do not know its number.
	paddingBytes = 2 << 10
	paddingTag   = 20_000
)

// WatchConfig names the cluster that Watch checks.
type WatchConfig struct {
	Cluster functions.Cluster
	Secrets Secrets
	Dial    Dial // nil is TCP
}

// Watch checks a cluster until ctx ends, and reports each result: nil if all brokers that the cluster
// names have responded, router.ErrPartial if only some have, or after 5 s why none has. It keeps a
// connection to each broker, and fails only if the settings are invalid.
func Watch(ctx context.Context, cfg WatchConfig, tell func(error)) error {
	l, err := newHealthCheck(cfg)
	if err != nil {
		return err
	}
	defer l.forget()
	others := map[string]*asker{}
	defer func() {
		for _, a := range others {
			a.close()
		}
	}()
	for {
		began := time.Now()
		err := l.look(ctx)
		if err == nil {
			err = l.askOthers(ctx, others)
		}
		if ctx.Err() != nil {
			return nil
		}
		tell(err)
		backoff.Sleep(ctx, lookEvery-time.Since(began)) // the next check notices that ctx has ended
	}
}

// Look performs one check of Watch, bounded by ctx.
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

// healthCheck tracks the brokers to probe.
type healthCheck struct {
	opts         []kgo.Opt
	seeds, named []string // addresses
	last         *asker   // the last broker that responded, or nil
}

// asker is a client for one broker. Only closing it, not a context, cancels franz-go's handshake.
type asker struct {
	address string
	cl      *kgo.Client
	close   func()
	named   []string // the brokers in its last response
	err     error    // of its last request that was not canceled
}

// ask reports whether the broker responds before ctx ends. If ctx ends, the asker is closed.
func (a *asker) ask(ctx context.Context) bool {
	stop := context.AfterFunc(ctx, a.close)
	named, err := brokerAddresses(ctx, a.cl.SeedBrokers()[0], paddingBytes)
	if !stop() || ctx.Err() != nil {
		return false
	}
	if a.err = err; err != nil {
		return IsAuth(err) // still a response; tasks that get it fail by themselves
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
		l.named = slices.Compact(slices.Sorted(slices.Values(l.last.named)))
	}
	return nil
}

// askOthers asks each named broker that look has not asked. askers holds the connections, by address.
func (l *healthCheck) askOthers(ctx context.Context, askers map[string]*asker) error {
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	responded := make([]bool, len(l.named))
	var all sync.WaitGroup
	for i, address := range l.named {
		if address == l.last.address {
			responded[i] = true
			continue
		}
		if askers[address] == nil {
			a, err := l.newAsker(address)
			if err != nil {
				continue
			}
			askers[address] = a
		}
		a := askers[address]
		all.Go(func() { responded[i] = a.ask(ctx) })
	}
	all.Wait()
	for address, a := range askers {
		if i := slices.Index(l.named, address); i < 0 || !responded[i] || address == l.last.address {
			a.close()
			delete(askers, address)
		}
	}
	if i := slices.Index(responded, false); i >= 0 {
		return fmt.Errorf("%w, such as the broker at %s", router.ErrPartial, l.named[i])
	}
	return nil
}

func (l *healthCheck) newAsker(address string) (*asker, error) {
	cl, err := kgo.NewClient(append(slices.Clip(l.opts), kgo.SeedBrokers(address))...)
	if err != nil {
		return nil, err
	}
	return &asker{address: address, cl: cl, close: sync.OnceFunc(cl.Close)}, nil
}

// askAll retries every broker until one responds or ctx ends.
func (l *healthCheck) askAll(ctx context.Context) (first *asker, why error) {
	ctx, answered := context.WithCancel(ctx)
	defer answered()
	why = fmt.Errorf("no broker responded within %v", lookLimit)
	var askers []*asker
	var all sync.WaitGroup
	var once sync.Once
	for _, address := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.seeds, l.named)))) {
		a, err := l.newAsker(address)
		if err != nil {
			why = err
			continue
		}
		askers = append(askers, a)
		all.Go(func() {
			for !a.ask(ctx) {
				if !backoff.Sleep(ctx, MaxBackoff) {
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
