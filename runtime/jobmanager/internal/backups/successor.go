package backups

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Successor returns the version to deploy for next. If a restored job has not run yet, next repeats
// the work since the backup in place of the version that was confirmed. So it gets the choices of the
// confirmation, and its own sources and services join the replay.
func (s *Service) Successor(ctx context.Context, next *functions.Job, dryRun bool) (*functions.Job, error) {
	h := s.Jobs.Get(next.Name)
	if h == nil || !h.AwaitsFirstRun() {
		return next, nil
	}
	r, err := h.Record(ctx)
	if err != nil || r.Resumption == nil {
		return next, err
	}
	next = new(*next)
	next.Ingresses = slices.Clone(next.Ingresses)
	for i := range next.Ingresses {
		if err := carryStart(r, &next.Ingresses[i]); err != nil {
			return nil, err
		}
		carrySettings(r, &next.Ingresses[i])
	}
	if dryRun {
		return next, nil
	}
	return next, extendReplay(ctx, h, r, next)
}

// CheckResume must precede a resume. The confirmation of a job that it leaves to the owner omits the
// checks of a deployment, because that version may never run.
func (s *Service) CheckResume(ctx context.Context, h *master.Handle) error {
	if !h.AwaitsFirstRun() {
		return nil
	}
	r, err := h.Record(ctx)
	if err == nil && r.Owner.Restored != "" {
		_, err = s.Check(ctx, h.Spec())
	}
	return err
}

func ingressOf(v *registry.Version, id string) *functions.Ingress {
	for i := 0; v != nil && i < len(v.Job.Ingresses); i++ {
		if in := &v.Job.Ingresses[i]; in.ID == id {
			return in
		}
	}
	return nil
}

// carryStart applies --start-from. An ingress has one start position, so it cannot also begin a new topic at its own.
func carryStart(r *registry.Record, in *functions.Ingress) error {
	for _, id := range append([]string{in.ID}, in.KeepOffsetsOf...) {
		start, chosen := r.Resumption.Starts[id]
		old := ingressOf(r.Version(r.Current), id)
		if !chosen || old == nil || start.Type == in.Start.Type && start.Time.Equal(in.Start.Time) {
			continue
		}
		for _, t := range in.Topics {
			if !slices.ContainsFunc(old.Topics, func(o functions.IngressTopic) bool { return o.Topic == t.Topic && o.Pattern == t.Pattern }) {
				return status.Error(status.Conflict, "restore-unconfirmed", "the restored job cannot start yet", fmt.Sprintf(
					"--start-from has chosen %s for ingress %s, but this version also starts %s%s there, at another position\n"+
						"give the ingress that startupPosition, or read the new topic with an ingress of its own", start.Type, in.ID, t.Topic, t.Pattern))
			}
		}
		in.Start = start
	}
	return nil
}

// carrySettings applies --new-snapshot, except to the settings that the new version changes itself.
func carrySettings(r *registry.Record, in *functions.Ingress) {
	current := r.Version(r.Current)
	amended, deployed := ingressOf(current, in.ID), ingressOf(r.Version(r.Resumption.Version), in.ID)
	if in.Settings == nil || amended == nil || deployed == nil || amended.Settings == nil || in.Settings.Kind != amended.Settings.Kind {
		return
	}
	settings := *in.Settings
	settings.Values = map[string]string{}
	maps.Copy(settings.Values, in.Settings.Values)
	for name, value := range amended.Settings.Values {
		if before := deployed.Settings.Values[name]; value != before && in.Settings.Values[name] == before {
			settings.Values[name] = value
		}
	}
	in.Settings = &settings
}

// extendReplay only adds to what waits and is held, so it is harmless if next is refused afterwards.
func extendReplay(ctx context.Context, h *master.Handle, r *registry.Record, next *functions.Job) error {
	m, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return err
	}
	release()
	old, choice := &r.Version(r.Current).Job, r.Resumption
	decided := len(old.Services) > 0 && rules.BackupHoldsCalls.In(old)
	byRule := rules.BackupHoldsCalls.In(next) || next.Compatibility == "" && rules.BackupHoldsCalls.In(old)
	holds := m.Report.Holding() || len(next.Services) > 0 && !decided && (choice.HoldCalls || byRule)
	if !facts.ExtendBackup(new(*m), next, choice.Time) && holds == m.Report.Holding() && (m.Report.Backup != 0 || !facts.CallsJobs(next)) {
		return nil
	}
	_, err = h.Rewrite(ctx, master.Rewrite{Detail: "the replay after the backup covers the sources and services of a new version", Apply: func(_ context.Context, e *rewrite.Edit) error {
		facts.ExtendBackup(e.Manifest, next, choice.Time)
		if holds || facts.CallsJobs(next) {
			facts.ResumeBackup(e.Manifest, next, choice.Time, holds)
		}
		return nil
	}})
	return err
}
