package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

const (
	// outageMemory is how long after a storage outage a failure is attributed to it. The operations
	// that were in progress can take that long to give up.
	outageMemory = 3 * time.Minute
	// firstOutageDelay is the first restart delay in an outage. It doubles up to retryDelay.
	firstOutageDelay = 100 * time.Millisecond
	// troubleWait is how long a status request waits for a goroutine that may be blocked on storage.
	troubleWait = 500 * time.Millisecond
)

// observeStorage records what a message says about the storage, and reports whether it says nothing
// else. It does not run in the master, which may be blocked on that storage.
func (h *Handle) observeStorage(from string, message wire.Message) (consumed bool) {
	switch m := message.(type) {
	case *wire.Acknowledge:
		if m.Requests != nil {
			h.Metrics.Storage.Watch.Count(*m.Requests)
		}
	case *wire.Waiting:
		if m.Storage != nil {
			h.Metrics.Storage.Receive(from, m.Storage)
			return true
		}
	}
	return false
}

// outageRestarts counts the restarts that a storage outage has caused since the last commit.
type outageRestarts struct {
	count int
	after time.Time // that commit
}

// next returns the restart delay if the storage has been unavailable since the last commit. Such a
// restart bypasses the restart strategy. The attempt's error cannot decide this, because it may be
// a consequence, such as a closed connection between TaskManagers.
func (r *outageRestarts) next(h *Handle, committed time.Time) (time.Duration, bool) {
	since := time.Now().Add(-outageMemory)
	if committed.After(since) {
		since = committed
	}
	if !h.Metrics.Storage.OutageSince(since) {
		return 0, false
	}
	if !r.after.Equal(committed) {
		*r = outageRestarts{after: committed}
	}
	r.count++
	return backoff.Delay(firstOutageDelay, retryDelay, r.count), true
}

// untilStorageTrouble returns a context that ends within troubleWait if the storage has a problem.
func (h *Handle) untilStorageTrouble(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for backoff.Sleep(ctx, troubleWait) {
			if h.Metrics.Storage.Condition().Problem != "" {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// Record returns the job's record after the master has finished all earlier requests, or the last
// stored one if the master is blocked on storage.
func (h *Handle) Record(ctx context.Context) (*registry.Record, error) {
	limited, cancel := h.untilStorageTrouble(ctx)
	defer cancel()
	r, err := ask(limited, h, func(j *master) (*registry.Record, error) { return new(*j.store.Record()), nil })
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return h.record.Load(), nil
	}
	return r, err
}
