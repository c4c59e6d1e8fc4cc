package sqlquery

import (
	"context"
	"sync"
	"time"
)

const (
	// maxQueued limits the running and waiting queries of one tenant.
	maxQueued = 256
	maxWait   = 30 * time.Second
)

// queue limits the running queries. If it has several places, no tenant gets all of them.
type queue struct {
	running chan struct{}

	mu      sync.Mutex
	tenants map[string]*tenant
}

type tenant struct {
	running chan struct{}
	queued  int // guarded by queue.mu
}

func newQueue(places int) *queue {
	return &queue{running: make(chan struct{}, places), tenants: map[string]*tenant{}}
}

// count changes the number of a tenant's queries, and returns it.
func (q *queue) count(name string, change int) (*tenant, int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := q.tenants[name]
	if t == nil {
		t = &tenant{running: make(chan struct{}, max(1, cap(q.running)-1))}
		q.tenants[name] = t
	}
	if t.queued += change; t.queued == 0 {
		delete(q.tenants, name)
	}
	return t, t.queued
}

func (q *queue) enter(ctx context.Context, name string) (leave func(), err error) {
	const advice = "try again later, or raise the server's --sql-concurrency"
	t, queued := q.count(name, 1)
	var taken []chan struct{}
	leave = func() {
		for _, places := range taken {
			<-places
		}
		q.count(name, -1)
	}
	if queued > maxQueued {
		leave()
		return nil, Errorf(CodeBusy, "the namespace already has %d queries; %s", maxQueued, advice)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxWait, Errorf(CodeBusy, "the query waited %v for others to finish; %s", maxWait, advice))
	defer cancel()
	for _, places := range []chan struct{}{t.running, q.running} {
		select {
		case places <- struct{}{}:
			taken = append(taken, places)
		case <-ctx.Done():
			leave()
			return nil, context.Cause(ctx)
		}
	}
	return leave, nil
}
