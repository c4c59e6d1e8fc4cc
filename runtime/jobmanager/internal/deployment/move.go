package deployment

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/moves"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// publishLimit is how long a move waits for the old cluster to take the pending output.
const publishLimit = time.Minute

// SurveyClusters returns the survey for a job that continues with next, or nil if this server cannot
// tell clusters apart.
func (d *Deployer) SurveyClusters(r *registry.Record, next *functions.Job, carry offsets.Carry, choice offsetplan.Move) *moves.Survey {
	if d.ClusterID == nil || d.Logs == nil {
		return nil
	}
	return &moves.Survey{
		Current: &r.Version(r.Current).Job, Next: next, Carry: carry, Choice: choice, Storage: d.Storage, Logs: d.Logs,
		ClusterID: func(ctx context.Context, c functions.Cluster) (string, error) {
			return d.admittedClusterID(ctx, next.Namespace, c)
		},
	}
}

// checkClusters refuses a version that would reach another Kafka cluster, unless the request chooses a
// move. It adds that to the report, and returns its survey.
func (d *Deployer) checkClusters(ctx context.Context, r *registry.Record, s *moves.Survey, command string, report *deployplan.Plan) (*moves.Survey, error) {
	if s == nil || !s.Next.UsesKafka() && s.Choice.To == "" {
		return nil, nil
	}
	h, info, err := d.Jobs.Inspect(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	m, _, release, err := h.PinLatest(ctx)
	if err != nil && s.Choice.To == "" { // a damaged job must stay deployable, and its tasks check again
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer release()
	move, err := s.Plan(ctx, m, command)
	switch {
	case s.Choice.To == "" && errors.Is(err, moves.ErrUnread):
		return nil, nil
	case err != nil:
		return nil, err
	case move == nil && s.Choice.To != "":
		report.Notes = append(report.Notes, fmt.Sprintf("the job is already on cluster %s, so it keeps its offsets", s.Choice.To))
		fallthrough
	case move == nil:
		return nil, nil
	case d.HasShadow(r.Name):
		return nil, cannotMove("job %s has a shadow; run weir shadow discard %[1]s first", r.Name)
	}
	move.Describe(ctx, m, report)
	return s, move.CheckOutput(ctx, m, lifecycle.Stopped(info.State) || info.State == lifecycle.Sleeping)
}

func cannotMove(format string, args ...any) error {
	return status.Error(status.Conflict, "cannot-move", "cannot move the job", fmt.Sprintf(format, args...))
}

// checkMove rejects the options of a move that are incomplete, or that have no job to apply to.
func checkMove(choice offsetplan.Move, current *registry.Record) error {
	switch {
	case choice == offsetplan.Move{}:
	case choice.To == "":
		return cannotMove("the options of a move need --move-to with the new cluster's ID; weir deploy --dry-run shows it")
	case current == nil:
		return cannotMove("only an existing job can move; deploy it on its old cluster first, or restore a backup")
	}
	return nil
}

// move stops the job, and moves its checkpoint. The caller then starts the version.
//
// Each step is durable, and the next request plans only what is left. So after a crash, the operator
// repeats the command. The old version cannot run from the moved checkpoint, because of its cluster IDs.
func (d *Deployer) move(ctx context.Context, p *plan, by string) error {
	s := p.move
	h, err := d.Jobs.Find(s.Next.Name)
	if err != nil {
		return err
	}
	if err := h.StopForMove(ctx, s.Choice.OldClusterGone); err != nil {
		return err
	}
	if err := awaitStop(ctx, h); err != nil {
		return err
	}
	failpoint.Hit("move-stopped")
	detail := fmt.Sprintf("moved to Kafka cluster %s, starting from %.200q", s.Choice.To, s.Choice.StartFrom)
	if by != "" {
		detail += ", requested by " + by
	}
	_, undo, err := h.RewriteUndoably(ctx, 0, master.Rewrite{Detail: detail, Apply: func(ctx context.Context, e *rewrite.Edit) error {
		if !jobspec.Equal(e.Job, s.Current) {
			return cannotMove("another deployment has changed the job")
		}
		move, err := s.Plan(ctx, e.Manifest, deployCommand)
		if err != nil || move == nil {
			return err
		}
		p.view.DeploymentPlan.Offsets, p.view.Checkpoint = move.Rows(), e.Manifest.Number
		return move.Apply(ctx, e)
	}})
	if err != nil {
		return status.Partial(err, "the job has stopped for the move; repeat the command, or run weir resume "+h.Name)
	}
	if undo != 0 {
		p.view.DeploymentPlan.Notes = append(p.view.DeploymentPlan.Notes, fmt.Sprintf("restore point %d has the state and offsets from before the move", undo))
	}
	failpoint.Hit("move-committed")
	return nil
}

// deployCommand is the advice for a version that needs a move.
const deployCommand = "weir deploy --dry-run"

func awaitStop(ctx context.Context, h *master.Handle) error {
	waiting, cancel := context.WithTimeout(ctx, publishLimit)
	defer cancel()
	for {
		info, err := h.Inspect(ctx)
		if err != nil || lifecycle.Stopped(info.State) {
			return err
		}
		if !backoff.Sleep(waiting, master.SettlePoll) {
			return cannotMove("job %s is pausing, and has not published its output on the old cluster yet; see weir jobs %[1]s\n"+
				"repeat the command, with --old-cluster-gone if that cluster will not return", h.Name)
		}
	}
}

// switchMoved is switchTo after a move.
func (d *Deployer) switchMoved(ctx context.Context, p *plan, options *DeployOptions) (api.DeployedView, error) {
	if err := d.move(ctx, p, options.Conditions.Principal()); err != nil {
		return api.DeployedView{}, err
	}
	view, err := d.switchTo(ctx, p, options)
	if err != nil {
		err = status.Partial(err, "the job's checkpoint has moved to the new cluster; to start the job there, repeat the command")
	}
	return view, err
}
