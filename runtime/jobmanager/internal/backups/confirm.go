package backups

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobPlan is what a restored job needs before it runs.
type jobPlan struct {
	backup.JobPlan
	job   functions.Job     // the current version, with the ingresses that need a new snapshot replaced
	lost  []router.Position // that the sources no longer have
	moved []string          // the keys of the Kafka clusters that have been replaced
	edits bool              // facts.ResumeBackup changes the checkpoint
}

// sources asks the sources of restored jobs for their positions. It only reads.
type sources struct {
	*Service
	failed []string // addresses of brokers that are not asked again, because each try may time out
}

func (s *sources) plan(ctx context.Context, storage checkpoint.Storage, r *registry.Record, m *checkpoint.Manifest, c backup.Confirmation) (*jobPlan, error) {
	v := r.Version(r.Current)
	p := &jobPlan{job: v.Job, JobPlan: backup.JobPlan{
		Name: r.Name, Namespace: v.Job.Namespace, Time: r.Unconfirmed.Time, Runs: r.Unconfirmed.Desired == lifecycle.WantRunning,
		Needs: access.Needs(&v.Job), DerivesKeys: m.Secret != nil,
	}}
	if p.Runs && strings.HasPrefix(r.Owner.Name, backup.ResourceOwner) {
		p.StartedBy = r.Owner.Name
	}
	for i := range v.Job.Egresses {
		p.Egresses = append(p.Egresses, v.Job.Egresses[i].ID)
	}
	for i := range v.Job.Services {
		p.Services = append(p.Services, v.Job.Services[i].ID)
	}
	p.HoldsCalls = len(p.Services) > 0 && !c.AcceptRepeats && (c.HoldCalls || rules.BackupHoldsCalls.In(&v.Job) || m.Report.Holding())
	p.edits = p.HoldsCalls || m.Report.Holding() || len(m.Snapshots) > 0 && (facts.CallsJobs(&v.Job) || !facts.AwaitsReplay(m))
	for i := range v.Job.Schedules {
		p.Schedules = append(p.Schedules, v.Job.Schedules[i].ID)
	}
	live, err := offsets.Positions(ctx, storage, m)
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", r.Name, err)
	}
	positions := v.Offsets.Restore(&v.Job, live, nil).Positions
	p.job.Ingresses = slices.Clone(v.Job.Ingresses)
	for i := range p.job.Ingresses {
		s.planIngress(ctx, p, &p.job.Ingresses[i], positions[p.job.Ingresses[i].ID])
	}
	return p, ctx.Err()
}

func (s *sources) planIngress(ctx context.Context, p *jobPlan, in *functions.Ingress, positions []router.Position) {
	if in.Kafka() && slices.Contains(s.failed, in.Cluster.Address) {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("ingress %s: an earlier check of its Kafka cluster has failed", in.ID))
		return
	}
	substitute, lost, err := s.Rewind.Find(ctx, in, positions)
	switch {
	case err != nil:
		if in.Kafka() {
			s.failed = append(s.failed, in.Cluster.Address)
		}
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("ingress %s: %v", in.ID, err))
	case substitute != nil:
		*in, p.NewSnapshots = *substitute, append(p.NewSnapshots, in.ID)
	case len(positions) == 0 || len(lost.Positions) < len(positions):
		p.Rereads = append(p.Rereads, in.ID)
	}
	for _, reason := range lost.Reasons {
		p.LostInput = append(p.LostInput, fmt.Sprintf("ingress %s: %s", in.ID, reason))
	}
	p.lost = append(p.lost, lost.Positions...)
	if lost.OtherCluster {
		p.moved = append(p.moved, wire.ClusterKey(in.Cluster))
	}
}

// Confirm ends the isolation of a restored job, and returns it to the desired state in its backup,
// unless a Kubernetes resource owns it. That may have been changed or deleted since the backup.
// Each step can be repeated, and the job stays isolated until the last.
func (s *Service) Confirm(ctx context.Context, name string, c backup.Confirmation) (backup.JobPlan, error) {
	start, err := parseStart(c.StartFrom)
	if err != nil {
		return backup.JobPlan{}, err
	}
	if c.HoldCalls && c.AcceptRepeats {
		return backup.JobPlan{}, status.Error(status.Invalid, "restore-unconfirmed", "conflicting choices",
			"--hold-calls holds the calls that may repeat, and --accept-repeats sends them; choose one for job "+name)
	}
	h, err := s.Jobs.Find(name)
	if err != nil {
		return backup.JobPlan{}, err
	}
	release, err := s.Jobs.ReserveDeployment(h.Spec())
	if err != nil {
		return backup.JobPlan{}, err
	}
	defer release()
	p, err := s.planConfirmation(ctx, h, c)
	if err != nil {
		return backup.JobPlan{}, err
	}
	if err := s.admit(ctx, p, c); err != nil || c.DryRun {
		return p.JobPlan, err
	}
	if err := prepare(ctx, h, p, start, c.HoldCalls); err != nil {
		return p.JobPlan, status.Partial(err, "the job is still paused, and its restore is not confirmed")
	}
	if err := s.recordFate(ctx, refOf(p.Name, p.Namespace), had); err != nil {
		return p.JobPlan, err
	}
	if err := h.ChangeRestored(ctx, func(r *registry.Record) { r.Confirm(p.StartedBy != "") }); err != nil || !p.Starts() {
		return p.JobPlan, err
	}
	return p.JobPlan, status.Partial(h.Resume(ctx), "the restore is confirmed; if the job is not running, start it with weir resume "+name)
}

func parseStart(text string) (functions.Start, error) {
	if text == "" || text == "earliest" || text == "latest" {
		return functions.Start{Type: text}, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		err = status.Error(status.Invalid, "restore-unconfirmed", "invalid start position",
			fmt.Sprintf("--start-from is %q; want earliest, latest or a time such as 2027-01-03T08:00:00Z", text))
	}
	return functions.Start{Type: "timestamp", Time: t}, err
}

func (s *Service) planConfirmation(ctx context.Context, h *master.Handle, c backup.Confirmation) (*jobPlan, error) {
	r, err := h.Record(ctx)
	if err != nil {
		return nil, err
	}
	if r.Unconfirmed == nil {
		return nil, master.NotRestored(h.Name)
	}
	job := r.Version(r.Current).Job
	if strings.HasPrefix(r.Owner.Name, backup.ResourceOwner) { // the policy may be newer, and meant for the resource's version
		job.Services, job.Egresses = nil, nil
	}
	if err := s.Masters.Policy.Admit(&job, r); err != nil { // before anything connects
		return nil, err
	}
	m, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	return (&sources{Service: s}).plan(ctx, s.Masters.Storage, r, m, c)
}

// admit returns an error that lists all that the confirmation lacks.
func (s *Service) admit(ctx context.Context, p *jobPlan, c backup.Confirmation) error {
	if c.DryRun {
		return nil
	}
	var needed []string
	if !c.OriginalGone {
		needed = append(needed, "if the original can never run again, add --original-gone")
	}
	if len(p.Unchecked) > 0 {
		needed = append(needed, strings.Join(p.Unchecked, "\n"), "try again when the source is available")
	}
	if len(p.lost) > 0 && c.StartFrom == "" {
		needed = append(needed, strings.Join(p.LostInput, "\n"), "choose where to read these partitions with --start-from earliest, latest or a time")
	}
	if len(p.NewSnapshots) > 0 && !c.NewSnapshot {
		needed = append(needed, fmt.Sprintf("ingress %s cannot rewind: it sends every row again, and no message for a row that was deleted since the backup, so the state keeps such rows", strings.Join(p.NewSnapshots, ", ")),
			"accept that with --new-snapshot; to start over from the current rows instead, then run weir restart "+p.Name+" --rebuild")
	}
	if len(p.Services) > 0 && !p.DerivesKeys && !p.HoldsCalls && !c.AcceptRepeats {
		needed = append(needed, fmt.Sprintf("it had neither compatibility 0.6.0 nor keepInput, so work that it repeats calls %s with new idempotency keys, and can pay twice", strings.Join(p.Services, ", ")),
			"decide each such call with --hold-calls, or accept that with --accept-repeats")
	}
	if len(needed) > 0 {
		return status.Error(status.Conflict, "restore-unconfirmed", "the restored job cannot start yet",
			fmt.Sprintf("job %s stays paused\n%s", p.Name, strings.Join(needed, "\n")))
	}
	if !p.Starts() {
		return nil
	}
	_, err := s.Check(ctx, &p.job)
	return err
}

// prepare stores the ingresses of the plan and its choice for calls, and then removes the lost positions. In the other order,
// an interruption would lose the operator's choice, and the question too.
func prepare(ctx context.Context, h *master.Handle, p *jobPlan, start functions.Start, holdCalls bool) error {
	starts := map[string]functions.Start{}
	for i := range p.job.Ingresses {
		in := &p.job.Ingresses[i]
		if slices.ContainsFunc(p.lost, func(lost router.Position) bool { return lost.Ingress == in.ID }) {
			in.Start, starts[in.ID] = start, start
		}
	}
	err := h.ChangeRestored(ctx, func(r *registry.Record) {
		next := &registry.Resumption{Time: p.Time, Version: r.Current, HoldCalls: holdCalls, Starts: map[string]functions.Start{}}
		if earlier := r.Resumption; earlier != nil { // an interrupted confirmation, whose lost positions may be gone
			next.Version = earlier.Version
			maps.Copy(next.Starts, earlier.Starts)
		}
		maps.Copy(next.Starts, starts)
		r.Resumption = next
		if !reflect.DeepEqual(p.job.Ingresses, r.Version(r.Current).Job.Ingresses) {
			r.Amend(&p.job)
		}
	})
	if err != nil {
		return err
	}
	if p.edits {
		detail := "the replay after the backup sends its service calls"
		if p.HoldsCalls {
			detail = "the replay after the backup holds its service calls"
		}
		_, err := h.Rewrite(ctx, master.Rewrite{Detail: detail, Apply: func(_ context.Context, e *rewrite.Edit) error {
			facts.ResumeBackup(e.Manifest, &p.job, p.Time, p.HoldsCalls)
			return nil
		}})
		if err != nil {
			return err
		}
	}
	if len(p.lost) == 0 {
		return nil
	}
	_, err = h.Rewrite(ctx, master.Rewrite{
		Detail: fmt.Sprintf("%d partitions had lost their positions, and start from %s", len(p.lost), start.Type),
		Apply: func(ctx context.Context, e *rewrite.Edit) error {
			facts.Edit(e.Manifest, facts.Edited{MovedTo: p.moved})
			return e.DropPositions(ctx, p.lost)
		},
	})
	return err
}
