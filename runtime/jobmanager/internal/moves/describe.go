package moves

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager/internal/positions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const goneAdvice = "make the old cluster reachable at its address, or add --old-cluster-gone to publish the pending output on the new one"

// CheckOutput refuses a move whose output cannot be published on the old cluster first, unless the
// operator has given that up. A job that is not stopped can have more output than m lists.
func (p *Plan) CheckOutput(ctx context.Context, m *checkpoint.Manifest, stopped bool) error {
	s := p.survey
	if s.Choice.OldClusterGone || stopped && p.pending == 0 {
		return nil
	}
	for i := range m.Lanes {
		lane := &m.Lanes[i]
		old, named := kafkaClusters(s.Current)[lane.Cluster]
		if !named || p.lanes[lane.Cluster] == "" {
			continue
		}
		if id := s.reached(ctx, old); id == "" || lane.ClusterID != "" && id != lane.ClusterID {
			return refuse("the job may have output for the old cluster, which does not respond at %s\n%s", old.Address, goneAdvice)
		}
	}
	return nil
}

// Describe adds the move to the plan of a deployment or restore.
func (p *Plan) Describe(ctx context.Context, m *checkpoint.Manifest, plan *deployplan.Plan) {
	s, rows := p.survey, p.Rows()
	plan.Restarts, plan.Offsets = true, rows
	plan.Notes = append(plan.Notes, fmt.Sprintf("the job moves to Kafka cluster %s with its state, timers and workflow runs", strings.Join(p.targets, " and ")))
	plan.Warnings = append(plan.Warnings, positions.Warnings(s.Next, rows, s.Choice.AcceptRepeats)...)
	warn := func(format string, args ...any) { plan.Warnings = append(plan.Warnings, fmt.Sprintf(format, args...)) }
	if len(rows) > 0 {
		warn("records that a mirror copies after the move count as new input, even if the job has processed them; let it finish, or stop it, first")
	}
	if unread := p.unread(ctx); unread > 0 && slices.ContainsFunc(rows, func(r offsetplan.Row) bool { return r.New != nil && *r.New > *r.Start }) {
		warn("the job has not read %d record(s) in the old cluster; it skips those whose copies precede the new offsets", unread)
	}
	switch {
	case len(m.Lanes) == 0:
	case s.Choice.OldClusterGone:
		warn("output and dead letters that the old cluster has not confirmed are written to the new one, and appear twice if a mirror has copied them (outboxes in checkpoint %d: %d)", m.Number, p.pending)
		warn("output and dead letters that the old cluster has confirmed are not written again, and are missing unless a mirror has copied them")
	default:
		plan.Notes = append(plan.Notes, "the job pauses first, and publishes its pending output and dead letters on the old cluster")
	}
	if open := deadletter.Sum(m.Letters).Topic; open > 0 {
		warn("the job has %d open dead letter(s) in Kafka; redrive them before the move, or mirror their topic under the same name, or weir dlq will not find them", open)
	}
}

// unread returns the job's lag in the old cluster, as far as that still responds.
func (p *Plan) unread(ctx context.Context) (lag int64) {
	s := p.survey
	for i := range s.Current.Ingresses {
		in := &s.Current.Ingresses[i]
		stored := p.positions[in.ID]
		if len(stored) == 0 || !in.Kafka() || s.reached(ctx, in.Cluster) == "" || s.chosen(s.reached(ctx, in.Cluster)) {
			continue
		}
		logs, _ := s.Logs(ctx, in, time.Time{}) // the result only adds a warning
		for _, log := range logs {
			if at := slices.IndexFunc(stored, func(at router.Position) bool { return at.Partition == log.Partition }); at >= 0 {
				lag += max(log.End-stored[at].Offset, 0)
			}
		}
	}
	return lag
}
