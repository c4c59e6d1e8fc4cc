package jobmanager

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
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
	alone   int    // reports in a row behind which that had an answer, and there was room elsewhere
}

func clusterKeys(job *functions.Job) []string { return slices.Sorted(maps.Keys(wire.Clusters(job))) }

// unanswered takes notice of a look of a TaskManager for a cluster: why it had no answer, or that it has one again.
func (j *master) unanswered(ctx context.Context, w way, why string) {
	if why == "" || !j.uses(w.taskManager) || j.phase == halting {
		delete(j.outages, w)
		return
	}
	o := j.outages[w]
	if o == nil {
		if o = (&outage{}); j.outages == nil {
			j.outages = map[way]*outage{}
		}
		j.outages[w] = o
		j.note(eventWaiting, why)
		j.log.Warn("job waits", "for", why)
	}
	o.why = why
	job := &j.version().Job
	cluster, needed := wire.Clusters(job)[w.cluster]
	if o.looking || !needed || j.manager.config.Reach == nil {
		return
	}
	o.looking = true
	question := &wire.Survey{Job: j.record.UID, Tasks: job.Parallelism, Placement: job.Placement}
	j.manager.background.Go(func() error {
		better := j.manager.betterElsewhere(ctx, w, cluster, question)
		j.inbox.Put(func(context.Context) error { j.looked(w, o, better); return nil })
		return nil
	})
}

// betterElsewhere says that a cluster answers here, and that the next attempt of a job would have no task where it does not.
func (m *Manager) betterElsewhere(ctx context.Context, w way, cluster functions.Cluster, question *wire.Survey) bool {
	_, err, _ := m.looks.Do(w.cluster, func() (any, error) {
		limited, cancel := context.WithTimeout(ctx, ownLookLimit)
		defer cancel()
		return nil, m.config.Reach(limited, cluster)
	})
	if err != nil {
		return false
	}
	found, err := m.survey(ctx, question)
	return err == nil && found.Places != nil && !slices.Contains(found.Places, w.taskManager)
}

// looked ends the attempt when a TaskManager is alone with its outage. There is no final epoch, whose output it could not publish. A deployment or a takeover goes first.
func (j *master) looked(w way, o *outage, better bool) {
	if o.looking = false; !better {
		o.alone = 0
		return
	}
	if o.alone++; o.alone >= aloneAfter && j.outages[w] == o && j.phase != halting && j.change == nil && j.takeover == nil {
		j.failed(&wire.Failed{Attempt: j.attempt, TaskManager: w.taskManager, Error: o.why + "; it answers the JobManager"})
	}
}

// outage is one of those that the job has, always the same; empty when there is none.
func (j *master) outage() (why string) {
	for _, o := range j.outages {
		why = max(why, o.why)
	}
	return why
}
