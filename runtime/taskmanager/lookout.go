package taskmanager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// missedFor is for how long a cluster that was missed is watched when no task here needs it any more. Tasks come back when that ends, and each
	// trial costs their job an attempt.
	missedFor = 24 * time.Hour
	// healedAfter is for how long it has to answer before jobs that run well are spread to here: no job is to follow a way that comes and goes.
	healedAfter = 30 * time.Second
)

// lookout watches one destination for all tasks here (decision 073). Its fields are of the Manager's goroutine.
type lookout struct {
	key     string
	cluster functions.Cluster
	end     context.CancelFunc
	needed  time.Time // last
	missing bool      // by the last look
	missed  time.Time // last; zero: never
}

// sighting is what has come of a look.
type sighting struct {
	by  *lookout
	err error
}

// keepLookouts has one for each cluster that tasks need, or have missed.
func (m *Manager) keepLookouts(ctx context.Context, now time.Time) {
	if m.config.Watch == nil {
		return
	}
	for _, dep := range m.deployments {
		for key, cluster := range dep.needs {
			if m.lookouts[key] == nil {
				m.lookouts[key] = m.post(ctx, key, cluster)
			}
			m.lookouts[key].needed = now
		}
	}
	for key, l := range m.lookouts {
		if unneeded := now.Sub(l.needed); unneeded > 0 && now.Sub(l.missed) > missedFor || unneeded > missedFor {
			l.end()
			delete(m.lookouts, key)
		}
	}
}

func (m *Manager) post(ctx context.Context, key string, cluster functions.Cluster) *lookout {
	ctx, end := context.WithCancel(ctx)
	l := &lookout{key: key, cluster: cluster, end: end}
	m.group.Go(func() error {
		m.config.Watch(ctx, cluster, func(err error) { m.sightings.Put(sighting{l, err}) })
		return nil
	})
	return l
}

// sighted tells the JobManager of looks without an answer, and of the first with one. The ResourceManager is told before: it is asked where else tasks could be.
func (m *Manager) sighted() {
	for _, s := range m.sightings.Take(nil) {
		l, missed := s.by, s.err != nil
		if m.lookouts[l.key] != l || !missed && !l.missing {
			continue
		}
		why := ""
		if l.missing = missed; missed {
			l.missed, why = time.Now(), m.noAnswer(l.cluster, s.err).Error()
			m.offer()
		}
		for _, dep := range m.deployments {
			if _, needs := dep.needs[l.key]; needs {
				dep.worker.send(&wire.Waiting{Attempt: dep.worker.attempt, For: why, Cluster: l.key})
			}
		}
	}
}

// unreached are the keys of the clusters that are missed, or were within so long.
func (m *Manager) unreached(within time.Duration) (keys []string) {
	for key, l := range m.lookouts {
		if l.missing || time.Since(l.missed) < within {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (m *Manager) noAnswer(c functions.Cluster, cause error) error {
	return fmt.Errorf("%s does not answer %s: %w", destinationName(c), m.endpoint.Name(), cause)
}

// destinationName names a destination for users. The JobManager classifies outages by its first word.
func destinationName(c functions.Cluster) string {
	switch {
	case !c.Kafka():
		return "egress " + c.Settings.ID + " at " + c.Address
	case c.Address == functions.EmbeddedCluster:
		return "kafka at the address that weir was started with (--kafka)"
	}
	return "kafka at " + c.Address
}
