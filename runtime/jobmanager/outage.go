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
	// probeTimeout bounds the JobManager's probe. It is shorter than a TaskManager's, so that every
	// report gets a probe.
	probeTimeout = 4 * time.Second
	// isolatedAfter is the number of consecutive successful probes that prove a TaskManager is cut
	// off. One is not enough, because the cluster may just have recovered.
	isolatedAfter = 2
)

// clusterPath is the network path from a TaskManager to a Kafka cluster.
type clusterPath struct{ taskManager, cluster string }

// outage is a path on which no broker responds.
type outage struct {
	why     string // the last reported cause
	probing bool   // the JobManager is probing
	alone   int    // its consecutive successful probes
}

func clusterKeys(job *functions.Job) []string { return slices.Sorted(maps.Keys(wire.Clusters(job))) }

// outageTracker keeps the outages of the current attempt, and probes each cluster from the
// JobManager to find out whether only one TaskManager is cut off.
type outageTracker struct {
	handle *jobHandle
	store  *jobStore
	events *recorder

	current map[clusterPath]*outage
}

// report records the result of a TaskManager's probe; why is empty if it succeeded. If the
// JobManager can reach the cluster, isolated is called later in the master's goroutine.
func (t *outageTracker) report(ctx context.Context, w clusterPath, why string, isolated func()) {
	if why == "" {
		delete(t.current, w)
		return
	}
	o := t.current[w]
	if o == nil {
		o = &outage{}
		t.current[w] = o
		t.events.note(eventlog.Waiting, why)
		t.handle.log.Warn("job is waiting", "for", why)
	}
	o.why = why
	cluster, needed := wire.Clusters(&t.store.version().Job)[w.cluster]
	if o.probing || !needed || t.handle.env.Reach == nil {
		return
	}
	o.probing = true
	t.handle.env.background.Go(func() error {
		_, err, _ := t.handle.env.probes.Do(w.cluster, func() (any, error) {
			limited, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			return nil, t.handle.env.Reach(limited, cluster)
		})
		t.handle.inbox.Put(func(context.Context) error {
			if o.probing = false; err != nil {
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
func (t *outageTracker) isolated() (clusterPath, *outage) {
	for w, o := range t.current {
		if o.alone >= isolatedAfter {
			return w, o
		}
	}
	return clusterPath{}, nil
}

// cause describes one outage, the same on every call, or returns "" if there is none.
func (t *outageTracker) cause() (why string) {
	for _, o := range t.current {
		why = max(why, o.why)
	}
	return why
}

func (t *outageTracker) reset() { clear(t.current) }
