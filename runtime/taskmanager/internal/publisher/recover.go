package publisher

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// lanesAtOnce lets practically all of a worker's lanes recover concurrently. A lane aborts its
// predecessor's transaction and then waits for other open transactions in its marker partition, so
// lanes that took turns would wait for the broker's timeout.
const lanesAtOnce = 1024

// outboxesAtOnce limits the concurrent reads of checkpoint storage.
const outboxesAtOnce = 64

// laneRecovery is a lane to recover: one of this attempt, or of a task that no longer exists.
type laneRecovery struct {
	id      string
	task    int
	cluster *plan.Cluster
	known   *checkpoint.Lane // nil if the manifest does not list the lane
	own     bool
	pending []router.Pending
}

// Recover fences the worker's lanes, publishes their pending outboxes and creates the publishers.
// It returns the number of outboxes that were pending.
func (s *Set) Recover(ctx context.Context, p *plan.Plan, d *wire.Deploy) (pending int, err error) {
	lanes, err := s.toRecover(p, d)
	if err == nil {
		err = s.readOutboxes(ctx, p, d, lanes)
	}
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(lanesAtOnce)
	for i := range lanes {
		r := &lanes[i]
		if lane := s.spare[r.id]; lane != nil && r.own {
			delete(s.spare, r.id)
			s.publishers = append(s.publishers, s.newPublisher(p, r, lane))
			continue
		}
		lane, err := r.cluster.Egress.Lane(r.id)
		if err != nil {
			cancel()
			_ = group.Wait() // the other lanes were just canceled
			return 0, fmt.Errorf("open lane %s: %w", r.id, err)
		}
		pending += len(r.pending)
		if r.own {
			s.publishers = append(s.publishers, s.newPublisher(p, r, lane))
		}
		group.Go(func() error { return recoverLane(ctx, d, r, lane, r.pending) })
	}
	return pending, group.Wait()
}

// newPublisher returns the publisher for one of this attempt's lanes.
func (s *Set) newPublisher(p *plan.Plan, r *laneRecovery, lane router.Lane) *Publisher {
	return &Publisher{
		ID: r.id, task: r.task, cluster: r.cluster, index: slices.Index(p.Clusters, r.cluster),
		lane: lane, inbox: wire.NewInbox[publication](nil), tracing: s.config.Tracing,
		published: s.config.Began, // recovery publishes everything up to here
	}
}

func (s *Set) toRecover(p *plan.Plan, d *wire.Deploy) ([]laneRecovery, error) {
	known := map[string]*checkpoint.Lane{}
	for i := range d.Manifest.Lanes {
		lane := &d.Manifest.Lanes[i]
		known[lane.ID] = lane
		if len(lane.Outboxes) > 0 && slices.ContainsFunc(lane.Carries, func(key string) bool { return p.Carrier(key) < 0 }) {
			return nil, stranded(lane, d)
		}
	}
	var lanes []laneRecovery
	for _, task := range s.config.Tasks {
		for _, c := range p.Clusters {
			id := c.LaneID(task)
			lanes = append(lanes, laneRecovery{id: id, task: task, cluster: c, known: known[id], own: true})
		}
	}
	// Tasks of a rolled-back rescale may have left transactions open in lanes that no manifest
	// lists. The worker with task 0 aborts them.
	for task := d.Version.Job.Parallelism; task < d.Widest && slices.Contains(d.Tasks, 0); task++ {
		for _, c := range p.Clusters {
			if id := c.LaneID(task); known[id] == nil {
				lanes = append(lanes, laneRecovery{id: id, task: task, cluster: c})
			}
		}
	}
	for i := range d.Orphans {
		orphan := &d.Orphans[i]
		found, key := false, Destination(p, d.Manifest, orphan.Cluster)
		for _, c := range p.Clusters {
			if c.Key == key {
				lanes = append(lanes, laneRecovery{id: orphan.ID, task: orphan.Task, cluster: c, known: orphan})
				found = true
			}
		}
		if !found && len(orphan.Outboxes) > 0 {
			return nil, stranded(orphan, d)
		}
	}
	return lanes, nil
}

func stranded(lane *checkpoint.Lane, d *wire.Deploy) error {
	return plan.Fatal(fmt.Errorf("lane %s has %d unpublished outboxes for a destination that version %d no longer names; roll back, wait until they are published, and deploy again",
		lane.ID, len(lane.Outboxes), d.Version.Number))
}

// readOutboxes reads the pending outboxes of all lanes concurrently.
func (s *Set) readOutboxes(ctx context.Context, p *plan.Plan, d *wire.Deploy, lanes []laneRecovery) error {
	var reads errgroup.Group
	reads.SetLimit(outboxesAtOnce)
	for i := range lanes {
		r := &lanes[i]
		if r.known == nil || r.own && s.spare[r.id] != nil {
			continue
		}
		r.pending = make([]router.Pending, len(r.known.Outboxes))
		for j, outbox := range r.known.Outboxes {
			reads.Go(func() (err error) {
				r.pending[j].Number = outbox.Number
				r.pending[j].Outbox, err = snapshot.ReadOutbox(ctx, d.Manifest.Over(s.config.Storage), outbox.File, r.id)
				return err
			})
		}
	}
	err := reads.Wait()
	for i := 0; i < len(lanes) && err == nil; i++ {
		err = lanes[i].divert(p, d.Divert)
	}
	return err
}

// divert turns the refused records of the pending outboxes into dead letters.
func (r *laneRecovery) divert(p *plan.Plan, records []wire.Refused) (err error) {
	for i := range r.pending {
		next := &r.pending[i]
		refusals := map[int][]wire.Refused{}
		for _, refused := range records {
			if refused.Lane == r.id && refused.Number == next.Number {
				refusals[refused.Record] = append(refusals[refused.Record], refused)
			}
		}
		for _, ofOne := range refusals {
			if next.Outbox, err = output.Divert(p, next.Outbox, ofOne); err != nil {
				return err
			}
		}
	}
	return nil
}

func recoverLane(ctx context.Context, d *wire.Deploy, r *laneRecovery, lane router.Lane, outboxes []router.Pending) error {
	var cookie []byte
	marked := r.known != nil && r.known.MovedTo == ""
	if marked {
		cookie = r.known.Cookie
	}
	// The manifest's own number rises with every attempt, and would soon pass a marker that is too new.
	err := lane.Recover(ctx, marked, d.Manifest.LastEpoch(), cookie, outboxes)
	if err != nil {
		err = fmt.Errorf("recover: %w", &LaneError{r.id, err})
	}
	if !r.own {
		err = errors.Join(err, lane.Close())
	}
	return err
}
