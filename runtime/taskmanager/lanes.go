package taskmanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// waitNotice is how long lanes may take to open before the JobManager is told what the job waits for, which answers who
	// deploys it. A broker with a slow disk takes seconds to create the topics of the first job.
	waitNotice = 5 * time.Second
	// lanesAtOnce is how many recover together: as good as all of a worker. A lane first ends what its predecessor left open,
	// and then waits for those of others in its partition of markers. Of lanes that take turns, the first would wait for those
	// that have not begun, until the broker ends their transactions for their age.
	lanesAtOnce = 1024
)

// laneRecovery is one lane to recover: this attempt's own, or one of a task that no longer exists.
type laneRecovery struct {
	id      string
	task    int
	cluster *plan.Cluster
	known   *checkpoint.Lane // as the manifest names it; nil for one that it does not name
	own     bool
}

// recoverLanes fences and completes every lane given to this worker, and returns how many outboxes were pending.
func (w *worker) recoverLanes(ctx context.Context, d *wire.Deploy) (pending int, err error) {
	lanes, err := w.lanes(d)
	if err != nil {
		return 0, err
	}
	notice := time.AfterFunc(waitNotice, func() { w.send(&wire.Waiting{Attempt: w.attempt, For: w.brokers()}) })
	defer notice.Stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(lanesAtOnce)
	for i := range lanes {
		r := &lanes[i]
		if lane := w.ready[r.id]; lane != nil && r.own {
			delete(w.ready, r.id)
			w.publishers = append(w.publishers, w.publisher(r, lane))
			continue
		}
		outboxes, lane, err := w.openLane(ctx, d, r)
		if err != nil {
			cancel()
			if failed := group.Wait(); failed != nil && errors.Is(err, context.Canceled) {
				err = failed // that of the lane before
			}
			return 0, err
		}
		pending += len(outboxes)
		if r.own {
			w.publishers = append(w.publishers, w.publisher(r, lane))
		}
		group.Go(func() error { return w.recoverLane(ctx, d, r, lane, outboxes) })
	}
	return pending, group.Wait()
}

func (w *worker) openLane(ctx context.Context, d *wire.Deploy, r *laneRecovery) ([]router.Pending, router.Lane, error) {
	outboxes, err := w.pendingOutboxes(ctx, d, r)
	if err != nil {
		return nil, nil, err
	}
	lane, err := r.cluster.Egress.Lane(r.id)
	if err != nil {
		return nil, nil, fmt.Errorf("open lane %s: %w", r.id, err)
	}
	return outboxes, lane, nil
}

func (w *worker) recoverLane(ctx context.Context, d *wire.Deploy, r *laneRecovery, lane router.Lane, outboxes []router.Pending) error {
	var cookie []byte
	if r.known != nil {
		cookie = r.known.Cookie
	}
	err := lane.Recover(ctx, r.known != nil, d.Manifest.Number, cookie, outboxes)
	if err != nil {
		err = fmt.Errorf("recover: %w", &laneError{r.id, err})
	}
	if !r.own {
		err = errors.Join(err, lane.Close())
	}
	return err
}

func (w *worker) lanes(d *wire.Deploy) ([]laneRecovery, error) {
	known := map[string]*checkpoint.Lane{}
	for i := range d.Manifest.Lanes {
		known[d.Manifest.Lanes[i].ID] = &d.Manifest.Lanes[i]
	}
	var lanes []laneRecovery
	for _, t := range w.local {
		for _, c := range w.program.Clusters {
			id := c.LaneID(t.scope.ID)
			lanes = append(lanes, laneRecovery{id: id, task: t.scope.ID, cluster: c, known: known[id], own: true})
		}
	}
	// Tasks of a scale that was taken back may have left transactions open, in lanes that no manifest names. Who has the first task ends them.
	for task := d.Version.Job.Parallelism; task < d.Widest && slices.Contains(d.Tasks, 0); task++ {
		for _, c := range w.program.Clusters {
			if id := c.LaneID(task); known[id] == nil {
				lanes = append(lanes, laneRecovery{id: id, task: task, cluster: c})
			}
		}
	}
	for i := range d.Orphans {
		orphan := &d.Orphans[i]
		found := false
		for _, c := range w.program.Clusters {
			if c.Key == orphan.Cluster {
				lanes = append(lanes, laneRecovery{id: orphan.ID, task: orphan.Task, cluster: c, known: orphan})
				found = true
			}
		}
		if !found && len(orphan.Outboxes) > 0 {
			return nil, plan.Fatal(fmt.Errorf("lane %s owes %d outboxes to a Kafka cluster that version %d no longer names: roll back, let it publish, deploy again",
				orphan.ID, len(orphan.Outboxes), d.Version.Number))
		}
	}
	return lanes, nil
}

func (w *worker) pendingOutboxes(ctx context.Context, d *wire.Deploy, r *laneRecovery) ([]router.Pending, error) {
	if r.known == nil {
		return nil, nil
	}
	var pending []router.Pending
	for _, outbox := range r.known.Outboxes {
		if outbox.Number < d.Manifest.Number && planted.Is(planted.OlderOutboxSkipped) {
			continue
		}
		next := router.Pending{Number: outbox.Number}
		var err error
		next.Outbox, err = snapshot.ReadOutbox(ctx, d.Manifest.Over(w.config.Storage), outbox.File, r.id)
		if err != nil {
			return nil, err
		}
		refusals := map[int][]wire.Refused{}
		for _, refused := range d.Divert {
			if refused.Lane == r.id && refused.Number == next.Number {
				refusals[refused.Record] = append(refusals[refused.Record], refused)
			}
		}
		for _, ofOne := range refusals {
			if next.Outbox, err = output.Divert(w.program, next.Outbox, ofOne); err != nil {
				return nil, err
			}
		}
		pending = append(pending, next)
	}
	return pending, nil
}

func (w *worker) brokers() string {
	var addresses []string
	for _, c := range w.program.Clusters {
		addresses = append(addresses, addressOf(c.Spec))
	}
	text := "kafka at " + strings.Join(addresses, " and ") + ", to recover its exactly-once lanes"
	for _, c := range w.program.Clusters {
		if cause := delayOf(c.Egress); cause != "" {
			return text + ": " + cause
		}
	}
	return text
}
