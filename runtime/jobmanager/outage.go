package jobmanager

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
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

// unanswered takes notice of a look of a TaskManager for a cluster: why it had no answer, or that it has one again.
func (j *master) unanswered(ctx context.Context, w way, why string) {
	if why == "" || !j.uses(w.taskManager) || j.life.Phase() == lifecycle.Halting {
		delete(j.outages, w)
		return
	}
	o := j.outages[w]
	if o == nil {
		o = &outage{}
		j.outages[w] = o
		j.note(eventlog.Waiting, why)
		j.log.Warn("job waits", "for", why)
	}
	o.why = why
	cluster, needed := wire.Clusters(&j.version().Job)[w.cluster]
	if o.looking || !needed || j.env.config.Reach == nil {
		return
	}
	o.looking = true
	j.env.background.Go(func() error {
		_, err, _ := j.env.looks.Do(w.cluster, func() (any, error) {
			limited, cancel := context.WithTimeout(ctx, ownLookLimit)
			defer cancel()
			return nil, j.env.config.Reach(limited, cluster)
		})
		j.inbox.Put(func(context.Context) error { j.looked(o, err == nil); return nil })
		return nil
	})
}

// looked asks for slots elsewhere when a TaskManager is alone with its outage.
func (j *master) looked(o *outage, answered bool) {
	if o.looking = false; !answered {
		o.alone = 0
		return
	}
	o.alone++
	if _, alone := j.toLeave(); alone != nil {
		j.env.endpoint.Send(j.env.resources, &wire.Reserve{Attempt: j.attempt, Evade: true})
	}
}

// toLeave is an outage that tasks are to get away from now; nil when there is none. A takeover goes first, and so does a version that is prepared for an attempt of its
// own, or has that. One that waits for an epoch of this attempt would do so as long as the outage lasts.
func (j *master) toLeave() (way, *outage) {
	if !j.life.HasTasks() || j.takeover != nil {
		return way{}, nil
	}
	if c := j.change; c != nil && !c.swap && (!c.begun(j.record) || j.manifest.Version == c.version) {
		return way{}, nil
	}
	for w, o := range j.outages {
		if o.alone >= aloneAfter {
			return w, o
		}
	}
	return way{}, nil
}

// evade ends the attempt for which slots are kept elsewhere, without a final epoch, whose output could not be published. When that is no longer wanted it gives them back.
func (j *master) evade(ctx context.Context) {
	if w, o := j.toLeave(); o != nil {
		j.failed(ctx, &wire.Failed{Attempt: j.attempt, TaskManager: w.taskManager, Error: o.why + "; it answers the JobManager"}, lifecycle.Evacuated)
	} else if j.life.Phase() != lifecycle.Halting && (j.change == nil || j.change.swap) { // else the next attempt, or that version, has its own in their place
		j.env.endpoint.Send(j.env.resources, &wire.Reserve{Attempt: j.attempt})
	}
}

// outage is one of those that the job has, always the same; empty when there is none.
func (j *master) outage() (why string) {
	for _, o := range j.outages {
		why = max(why, o.why)
	}
	return why
}
