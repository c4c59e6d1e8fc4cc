package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
)

const (
	// readers each pause for readEvery between two reads: a hundred a second, less what they take.
	readers   = 10
	readEvery = 100 * time.Millisecond
	// readRuns is how often a topic is drained with each kind of read and with none, by turns.
	readRuns = 3
)

// reads asks for the state of single keys over HTTP while the job drains a full topic, and shares its cores with the broker.
// The runs without reads poll an idle server's /healthz, which shows the wait for a processor.
func (b *bench) reads(ctx context.Context) error {
	const source = "reads-in"
	k, err := b.filled(ctx, source, uniform(b.keys))
	if err != nil {
		return err
	}
	defer k.Close()
	defer func() { _ = k.drop(context.WithoutCancel(ctx), source) }() // the next run would do it
	idle, err := b.server(ctx, "reads-idle")
	if err != nil {
		return err
	}
	defer b.end(idle)
	kinds := []struct{ name, query, target string }{
		{"no", "", ""},
		{"committed", "?consistency=committed", "<= 5"},
		{"linearizable", "", "<= 40"},
	}
	perCPU, took := make([][]float64, len(kinds)), make([]timing, len(kinds))
	for n := range readRuns {
		for i, kind := range kinds {
			j := job{name: fmt.Sprintf("reads-%s-%d", kind.name, n), parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true, source: source}
			found, err := b.drainBeside(ctx, k, j, func(ctx context.Context, s *binary.Server) error {
				path := "/v1/jobs/" + j.name + "/state/bench/count/%s" + kind.query
				if i == 0 {
					s, path = idle, "/healthz?key=%s"
				}
				read, err := b.read(ctx, s, path)
				took[i].millis = append(took[i].millis, read...)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s reads: %w", kind.name, err)
			}
			perCPU[i] = append(perCPU[i], found.perCPU)
		}
	}
	for i, kind := range kinds {
		slices.Sort(perCPU[i])
		if len(took[i].millis) == 0 {
			return fmt.Errorf("%s reads: none found a value", kind.name)
		}
		slices.Sort(took[i].millis)
		if i == 0 {
			name := "reads: /healthz of another server, which has nothing to do, beside full load, "
			b.add(name+"p50", took[i].quantile(0.5), "ms", "")
			b.add(name+"p99", took[i].quantile(0.99), "ms", "")
			continue
		}
		name := "reads: " + kind.name + " reads of one key beside full load, "
		b.add(name+"p50", took[i].quantile(0.5), "ms", "")
		b.add(name+"p99", took[i].quantile(0.99), "ms", kind.target)
		b.add(name+"throughput of the load against that without reads", perCPU[i][readRuns/2]/perCPU[0][readRuns/2], "", ">= 0.98")
	}
	return nil
}

// read asks for keys until ctx is done, and returns how long each value took, in ms.
func (b *bench) read(ctx context.Context, s *binary.Server, path string) (took []float64, err error) {
	var mu sync.Mutex // guards key and took
	key := uniform(b.keys)
	var group errgroup.Group
	for range readers {
		group.Go(func() error {
			for {
				pause(ctx, readEvery)
				mu.Lock()
				asked := fmt.Sprintf(path, key())
				mu.Unlock()
				from := time.Now()
				err := s.Get(ctx, asked, nil)
				millis := time.Since(from).Seconds() * 1e3
				switch {
				case ctx.Err() != nil:
					return nil
				case errors.Is(err, binary.ErrNotFound): // no record had this key yet
					continue
				case err != nil:
					return err
				}
				mu.Lock()
				took = append(took, millis)
				mu.Unlock()
			}
		})
	}
	err = group.Wait()
	return took, err
}
