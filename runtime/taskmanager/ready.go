package taskmanager

import (
	"context"
	"log/slog"
	"maps"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// lanes are lanes without a task, by id: nothing is owed in them, and nobody else has had them since they were recovered. An attempt that
// takes them need not ask a broker for anything before its tasks run.
type lanes map[string]router.Lane

func (l lanes) close(log *slog.Logger) {
	for id, lane := range l {
		if err := lane.Close(); err != nil {
			log.Warn("lane left open", "lane", id, "err", err)
		}
	}
}

// discard ends what recoveries that were broken off have begun: readers of a lane's topics would wait for its time-out.
func (l lanes) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTime)
	defer cancel()
	for _, lane := range l {
		lane.Discard(ctx)
	}
}

// equip recovers lanes of tasks that the next attempt is to have here and this one has not, while this one runs. What cannot be done
// ahead is for that attempt to meet.
func (w *worker) equip(ctx context.Context, p *wire.Prepare, clusters []*plan.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	var mu sync.Mutex // guards ready
	ready := lanes{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(lanesAtOnce)
	for _, task := range p.Tasks {
		for _, c := range clusters {
			group.Go(func() error {
				id := c.LaneID(task)
				lane, err := c.Egress.Lane(id)
				if err != nil {
					return err
				}
				mu.Lock()
				ready[id] = lane
				mu.Unlock()
				return lane.Recover(ctx, false, w.began, nil, nil)
			})
		}
	}
	if err := group.Wait(); err != nil {
		w.log.Info("lanes are not ready ahead", "err", err)
		ready.discard(context.WithoutCancel(ctx))
		ready.close(w.log)
		ready = nil
	}
	w.events.Put(func() error {
		maps.Copy(w.ready, ready)
		if !w.closing {
			w.send(&wire.Prepared{Attempt: w.attempt, ID: p.ID})
		}
		return nil
	})
}

// takeLanes takes over those lanes that the attempt before has left for these tasks, if it was the last one and ended behind the epoch
// that this one begins from: else somebody may have had them since. The others are closed beside what follows.
func (w *worker) takeLanes(group *errgroup.Group, m *checkpoint.Manifest) {
	k := w.inherited
	if k == nil || k.by+1 != w.attempt.Attempt {
		return
	}
	if _, known := k.in(m); !known {
		return
	}
	left := k.lanes
	k.lanes = nil
	owing := map[string]bool{}
	for i := range m.Lanes {
		owing[m.Lanes[i].ID] = len(m.Lanes[i].Outboxes) > 0
	}
	for _, t := range w.local {
		for _, c := range w.program.Clusters {
			id := c.LaneID(t.scope.ID)
			if lane := left[id]; lane != nil && !owing[id] && c.Egress.Adopt(lane) {
				w.ready[id] = lane
				delete(left, id)
			}
		}
	}
	group.Go(func() error { left.close(w.log); return nil })
}

// publisher makes the publisher of a lane of this attempt, behind the manifest that it begins from.
func (w *worker) publisher(r *laneRecovery, lane router.Lane) *publisher {
	return &publisher{
		id: r.id, task: r.task, cluster: r.cluster, lane: lane, inbox: wire.NewInbox[publication](nil), tracing: w.config.Tracing,
		published: w.began, // recovery completes what it names
	}
}
