package erasures

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

const (
	// A batch begins after no request has joined it for gatherPause, or after gatherLimit.
	gatherPause = 50 * time.Millisecond
	gatherLimit = time.Second
)

// call is a Request whose caller waits.
type call struct {
	Request
	job    *master.Handle
	caller context.Context

	found  map[string]bool // keys with data
	result ErasedKeys
	done   chan error // capacity 1
}

// joins reports whether two calls can share a search and a rewrite.
func (c *call) joins(other *call) bool {
	return c == other || c.job == other.job && c.Purge == other.Purge && c.DryRun == other.DryRun && c.List == nil && other.List == nil
}

// queue combines the calls that arrive together, or while their job is busy with earlier ones. The
// first caller to get the job's turn runs the batch.
type queue struct {
	mu      sync.Mutex
	waiting []*call
}

// do returns the result of run for a batch that has c.
func (q *queue) do(ctx context.Context, c *call, run func(context.Context, []*call) error) error {
	c.caller, c.done = ctx, make(chan error, 1)
	q.mu.Lock()
	q.waiting = append(q.waiting, c)
	q.mu.Unlock()
	select {
	case err := <-c.done:
		return err
	case <-ctx.Done():
		if q.take(func(other *call) bool { return other == c }) != nil {
			return ctx.Err()
		}
	case c.job.Stages <- struct{}{}: // a restore of keys that is in progress would write them back
		if len(c.done) == 0 {
			runBatch(ctx, q.gather(c), run)
		}
		<-c.job.Stages
	}
	return <-c.done
}

func (q *queue) take(wanted func(*call) bool) (taken []*call) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.waiting {
		if wanted(c) {
			taken = append(taken, c)
		}
	}
	q.waiting = slices.DeleteFunc(q.waiting, wanted)
	return taken
}

func (q *queue) gather(first *call) []*call {
	batch := q.take(first.joins)
	for range gatherLimit / gatherPause {
		time.Sleep(gatherPause)
		more := q.take(first.joins)
		if more == nil {
			break
		}
		batch = append(batch, more...)
	}
	return batch
}

// runBatch cancels run only after all callers have left.
func runBatch(ctx context.Context, batch []*call, run func(context.Context, []*call) error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var left atomic.Int64
	stops := make([]func() bool, len(batch))
	for i, c := range batch {
		stops[i] = context.AfterFunc(c.caller, func() {
			if left.Add(1) == int64(len(batch)) {
				cancel()
			}
		})
	}
	err := run(ctx, batch)
	for i, c := range batch {
		stops[i]()
		c.done <- err
	}
}
