package jobmanager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/positions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobInput has a job's Kafka positions, and the logs that were listed after they were read.
type jobInput struct {
	handle   *master.Handle
	info     *master.Info
	version  *registry.Version
	manifest *checkpoint.Manifest
	stored   map[string][]router.Position // by ingress
	logs     []router.Log
	failed   map[string]error // the ingresses whose logs are unknown
}

// readInput reads one Kafka ingress, or all if ingress is empty. at is passed to Config.Logs.
func (m *Manager) readInput(ctx context.Context, job, ingress string, at time.Time) (*jobInput, error) {
	h, info, err := m.jobs.Inspect(ctx, job)
	if err != nil {
		return nil, err
	}
	latest, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	in := &jobInput{handle: h, info: info, version: info.Record.Version(info.Record.Current), manifest: latest, failed: map[string]error{}}
	spec := &in.version.Job
	if in.stored, err = positions.Read(ctx, m.deployer.Storage, latest, spec, in.version.Offsets); err != nil {
		return nil, err
	}
	unusable := m.deployer.Policy.Admit(spec, info.Record) // before anything connects
	if m.config.Logs == nil {
		unusable = fmt.Errorf("this server cannot list the offsets of job %s", job)
	}
	for i := range spec.Ingresses {
		source := &spec.Ingresses[i]
		if !source.Kafka() || ingress != "" && source.ID != ingress {
			delete(in.stored, source.ID)
			continue
		}
		logs, err := []router.Log(nil), unusable
		if err == nil {
			logs, err = m.config.Logs(ctx, source, at)
		}
		if err != nil {
			in.failed[source.ID] = err
		}
		in.logs = append(in.logs, logs...)
	}
	return in, nil
}

// compare returns the table for the given positions. If the job has read on since the logs were
// listed, they reach at least that far.
func (in *jobInput) compare(stored map[string][]router.Position) positions.Table {
	var old []router.Position
	reached := map[router.Partition]int64{}
	for id, planned := range in.stored {
		old = append(old, stored[id]...)
		for _, p := range stored[id] {
			if !slices.ContainsFunc(planned, func(q router.Position) bool { return q.Partition == p.Partition && q.Offset == p.Offset }) {
				reached[p.Partition] = p.Offset
			}
		}
	}
	logs := slices.Clone(in.logs)
	for i := range logs {
		logs[i].End = max(logs[i].End, reached[logs[i].Partition])
	}
	return positions.Compare(old, logs)
}

// Offsets returns the positions of a job's Kafka ingresses in its last checkpoint, and the ends of
// their partitions. The job need not be running.
func (m *Manager) Offsets(ctx context.Context, job string) (offsetplan.JobOffsets, error) {
	in, err := m.readInput(ctx, job, "", time.Time{})
	if err != nil {
		return offsetplan.JobOffsets{}, err
	}
	view := offsetplan.JobOffsets{State: string(in.info.State), Partitions: in.compare(in.stored).Rows()}
	for i, row := range view.Partitions {
		if in.failed[row.Ingress] != nil {
			view.Partitions[i].Problem = ""
		}
	}
	for _, err := range in.failed {
		view.Warnings = append(view.Warnings, "the end and the lag are unknown: "+err.Error())
	}
	slices.Sort(view.Warnings)
	return view, nil
}

func refuseOffsets(format string, args ...any) error {
	return status.Error(status.Conflict, "cannot-set-offsets", "cannot set the offsets", fmt.Sprintf(format, args...)+"\nnothing was changed")
}

// SetOffsets changes where a job's Kafka ingresses continue, and keeps its state. The checkpoint that
// it changes becomes a restore point. A job that is not running does not start.
func (m *Manager) SetOffsets(ctx context.Context, job string, change offsetplan.OffsetChange) (none offsetplan.JobOffsets, _ error) {
	choice, err := positions.ParseChoice(change.To)
	if change.Partition != nil && change.Topic == "" {
		err = errors.New("a partition needs a topic; add --topic")
	}
	if err != nil {
		return none, status.Error(status.Invalid, "cannot-set-offsets", "cannot set the offsets", err.Error())
	}
	in, err := m.readInput(ctx, job, change.Ingress, choice.Time)
	if err != nil {
		return none, err
	}
	for _, err := range in.failed {
		return none, refuseOffsets("%v", err)
	}
	if m.shadows.Has(job) {
		return none, refuseOffsets("job %s has a shadow; run weir shadow discard %[1]s first", job)
	}
	_, view, err := in.plan(in.manifest, in.stored, choice, &change)
	if err != nil || change.DryRun {
		return view, err
	}
	apply := func(ctx context.Context, e *rewrite.Edit) error {
		if !reflect.DeepEqual(e.Job.Ingresses, in.version.Job.Ingresses) {
			return refuseOffsets("a deployment has changed the ingresses of job %s; try again", job)
		}
		stored, err := positions.Read(ctx, e.Storage, e.Manifest, e.Job, in.version.Offsets)
		if err != nil {
			return err
		}
		var table positions.Table
		if table, view, err = in.plan(e.Manifest, stored, choice, &change); err != nil {
			return err
		}
		if view.HoldsCalls {
			table.MarkRepeats()
			facts.HoldRepeats(e.Manifest, e.Job, table.Repeating())
		}
		var ingresses []string
		for _, row := range view.Partitions {
			ingresses = append(ingresses, row.Ingress)
		}
		return e.SetPositions(ctx, slices.Compact(ingresses), table.Positions())
	}
	detail := fmt.Sprintf("offsets set to %.200q (partitions: %d), requested by %s", change.To, len(view.Partitions), change.By)
	committed, undo, err := in.handle.RewriteUndoably(ctx, 0, master.Rewrite{Detail: detail, Apply: apply})
	if err != nil {
		return none, err
	}
	view.Checkpoint, view.Undo = committed, undo
	return view, nil
}

// plan applies a change to the positions of m.
func (in *jobInput) plan(m *checkpoint.Manifest, stored map[string][]router.Position, choice positions.Choice, c *offsetplan.OffsetChange) (positions.Table, offsetplan.JobOffsets, error) {
	table, job := in.compare(stored), &in.version.Job
	err := table.Choose(choice, func(r *offsetplan.Row) bool {
		_, listed := choice.Offsets[r.Name()]
		return r.Topic == cmp.Or(c.Topic, r.Topic) && (c.Partition == nil || *c.Partition == r.Partition) && (listed || choice.Offsets == nil)
	})
	view := offsetplan.JobOffsets{State: string(in.info.State), Partitions: table.Changed().Rows()}
	switch {
	case slices.ContainsFunc(table.Rows(), func(r offsetplan.Row) bool { return r.Problem == positions.OtherCluster }):
		return nil, view, refuseOffsets("%s; restore the address, or move the job: weir deploy --dry-run shows how", positions.OtherCluster)
	case err != nil:
		return nil, view, refuseOffsets("%v", err)
	case len(view.Partitions) == 0:
		return nil, view, refuseOffsets("no Kafka partition of job %s matches; weir offsets %[1]s lists them", job.Name)
	case loading.HoldsInput(m.Loads) && len(table.Repeating()) > 0:
		return nil, view, refuseOffsets("job %s is replaying kept input after a restore; try again when that has ended", job.Name)
	}
	for _, row := range view.Partitions {
		view.Skipped, view.Repeated = view.Skipped+row.Skipped, view.Repeated+row.Repeated
	}
	view.HoldsCalls = len(job.Services) > 0 && len(table.Repeating()) > 0 && !c.AcceptRepeats
	view.Warnings = positions.Warnings(job, view.Partitions, c.AcceptRepeats)
	if job.RestorePoints.Disabled {
		view.Warnings = append(view.Warnings, "the job keeps no restore points, so the change cannot be undone")
	}
	return table, view, nil
}
