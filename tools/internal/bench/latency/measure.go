package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/tools/internal/bench/calls"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

const (
	// keys covers all tasks and partitions, and is few enough to check on S3 in seconds.
	keys            = 64
	manyConnections = 16
)

// system is a row of the table.
type system struct {
	name, title string
	warmPasses  time.Duration
	// start returns the counter's URL, with %s for the key.
	start func(*trial, context.Context) (string, error)
}

var systems = []system{
	{"directory", "Weir, shared directory", 1, (*trial).weirOnDirectory},
	{"s3", "Weir, S3", 1, (*trial).weirOnS3},
	{"kafka", "Weir, Kafka", 3, (*trial).weirOnKafka},
	// Restate reconfigures its logs about 10 s after it starts.
	{"restate", "Restate", 2, func(t *trial, ctx context.Context) (string, error) { return t.restate(ctx, true) }},
	{"restate-nosync", "Restate without `fsync`", 2, func(t *trial, ctx context.Context) (string, error) { return t.restate(ctx, false) }},
}

// trial owns the processes and files of one system.
type trial struct {
	*bench
	hosts   *hosts
	dir     string
	closers []func() error
}

// measureAll runs the systems in turn, because even an idle one takes CPU from the others.
func (b *bench) measureAll(ctx context.Context) error {
	h, err := newHosts()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(h.network.Run(ctx)) }()
	run := page.LatencyRun{Versions: b.Versions, Machine: page.Machine()}
	for _, s := range systems {
		if !slices.Contains(b.Systems, s.name) {
			continue
		}
		t := &trial{bench: b, hosts: h, dir: filepath.Join(b.Dir, s.name)}
		passes, err := t.measure(ctx, s)
		for _, closer := range slices.Backward(t.closers) {
			err = errors.Join(err, closer())
		}
		if err != nil {
			return fmt.Errorf("%s: %w; the logs are in %s", s.name, errors.Join(err, context.Cause(ctx)), t.dir)
		}
		run.Rows = append(run.Rows, page.LatencyRow{System: s.title, Passes: passes})
	}
	if b.Publishable {
		err = page.Store(filepath.Join(page.LocalDir, "peers-latency.json"), run)
	}
	return errors.Join(err, os.RemoveAll(b.Dir))
}

func (t *trial) measure(ctx context.Context, s system) (passes []page.LatencyPass, err error) {
	if err := os.Mkdir(t.dir, 0o755); err != nil {
		return nil, err
	}
	t.hosts.delay(0, 0)
	pattern, err := s.start(t, ctx)
	if err != nil {
		return nil, err
	}
	url := func(key string) string { return fmt.Sprintf(pattern, key) }
	one, many := calls.New("one", 1, keys, url), calls.New("many", manyConnections, keys, url)
	defer one.Close()
	defer many.Close()
	log.Printf("%s: warming up", s.name)
	t.hosts.delay(0, t.S3)
	if _, err := many.Run(ctx, t.Pass/8); err != nil {
		return nil, err
	}
	if _, err := one.Run(ctx, s.warmPasses*t.Pass); err != nil {
		return nil, err
	}
	unix.Sync() // so that no pass waits for what was written earlier
	for _, p := range []struct {
		load        *calls.Load
		connections int
		delay       time.Duration
	}{{one, 1, 0}, {one, 1, t.Hosts}, {many, manyConnections, t.Hosts}} {
		t.hosts.delay(p.delay, t.S3)
		pass, err := t.pass(ctx, p.load)
		if err != nil {
			return nil, err
		}
		pass.Connections = p.connections
		log.Printf("%s: %+v", s.name, pass)
		passes = append(passes, pass)
	}
	t.hosts.delay(0, 0)
	return passes, errors.Join(one.Verify(ctx), many.Verify(ctx))
}

func (t *trial) pass(ctx context.Context, load *calls.Load) (p page.LatencyPass, err error) {
	if p.HostRoundTrip, err = roundTrip(ctx, firstNode); err != nil {
		return p, err
	}
	if p.S3RoundTrip, err = roundTrip(ctx, objectStore); err != nil {
		return p, err
	}
	burst := t.Pass
	if t.Pause > 0 {
		burst = time.Nanosecond // one write per connection
	}
	var millis []float64
	for end := time.Now().Add(t.Pass); len(millis) == 0 || time.Now().Before(end); {
		time.Sleep(t.Pause)
		some, err := load.Run(ctx, burst)
		if err != nil {
			return p, err
		}
		millis = append(millis, some...)
	}
	slices.Sort(millis)
	p.Writes, p.P50, p.P99 = len(millis), millis[len(millis)/2], millis[len(millis)*99/100]
	return p, nil
}
