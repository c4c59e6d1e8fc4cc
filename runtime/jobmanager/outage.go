package jobmanager

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
)

const (
	// ownLookLimit is how long the JobManager looks for a cluster that a TaskManager misses: less than that does, so that each report has a look.
	ownLookLimit = 4 * time.Second
	// aloneAfter is how many reports in a row the JobManager has to have an answer behind: a cluster that comes back does so between two looks of the TaskManager.
	aloneAfter = 2
)

// way is that from a TaskManager to a Kafka cluster, by its key.
type way struct{ taskManager, cluster string }

// outage is a way on which nothing answers (decision 073).
type outage struct {
	why     string // as it was told last
	looking bool   // the JobManager itself
	alone   int    // reports in a row behind which that had an answer
}

func clusterKeys(job *functions.Job) []string { return slices.Sorted(maps.Keys(wire.Clusters(job))) }

// outageTracker keeps the outages of the current attempt, and probes each cluster from the JobManager
// to find out whether only one TaskManager is cut off.
type outageTracker struct {
	handle *jobHandle
	store  *jobStore
	events *recorder

	current map[way]*outage
}

// report records the result of a TaskManager's probe; why is empty if it succeeded. If the
// JobManager can reach the cluster, isolated is called later in the master's goroutine.
func (t *outageTracker) report(ctx context.Context, w way, why string, isolated func()) {
	if why == "" {
		delete(t.current, w)
		return
	}
	o := t.current[w]
	if o == nil {
		o = &outage{}
		t.current[w] = o
		t.events.note(eventlog.Waiting, why)
		t.handle.log.Warn("job waits", "for", why)
	}
	o.why = why
	cluster, needed := wire.Clusters(&t.store.version().Job)[w.cluster]
	if o.looking || !needed || t.handle.env.config.Reach == nil {
		return
	}
	o.looking = true
	t.handle.env.background.Go(func() error {
		_, err, _ := t.handle.env.looks.Do(w.cluster, func() (any, error) {
			limited, cancel := context.WithTimeout(ctx, ownLookLimit)
			defer cancel()
			return nil, t.handle.env.config.Reach(limited, cluster)
		})
		t.handle.inbox.Put(func(context.Context) error {
			if o.looking = false; err != nil {
				o.alone = 0
				return nil
			}
			o.alone++
			isolated()
			return nil
		})
		return nil
	})
}

// isolated returns an outage that affects the TaskManager but not the JobManager, or nil.
func (t *outageTracker) isolated() (way, *outage) {
	for w, o := range t.current {
		if o.alone >= aloneAfter {
			return w, o
		}
	}
	return way{}, nil
}

// cause describes one outage, the same on every call, or returns "" if there is none.
func (t *outageTracker) cause() (why string) {
	for _, o := range t.current {
		why = max(why, o.why)
	}
	return why
}

func (t *outageTracker) reset() { clear(t.current) }
