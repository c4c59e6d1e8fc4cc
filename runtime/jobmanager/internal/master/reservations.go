package master

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// A source is visited soon after a change of the job, and then at doubling intervals. A visit
	// also removes what has begun to harm the source, so the longest interval is short.
	minVisitInterval, maxVisitInterval = time.Second, 10 * time.Second
	// retentionWarningBytes applies to a job that is meant to run. A stopped job always has the warning.
	retentionWarningBytes = 1 << 30
)

// reservations measures what sources keep for a job, and releases the reservations of its earlier
// versions. It works in every state of the job, and belongs to the master's goroutine.
type reservations struct {
	visitor routine
	basis   visitBasis
	report  reservationReport
}

// visitBasis is what the visitor was started for. A change restarts it.
type visitBasis struct {
	version, releases int
	stopped           bool
}

type reservationReport struct {
	retained []api.RetentionView
	warnings checkpoint.Warnings
	released []registry.Release
}

func (r *reservationReport) warn(code string, about router.Reservation, format string, args ...any) {
	w := functions.Warning{Code: code, Subject: "ingress " + about.Ingress.ID, Text: fmt.Sprintf(format, args...)}
	r.warnings = append(r.warnings, checkpoint.Warning{Warning: w})
}

// endTurn makes the visitor follow the record. Releases wait until a deployment cannot be reverted.
func (s *reservations) endTurn(ctx context.Context, h *Handle, r *registry.Record, state lifecycle.JobState, deploying bool) {
	basis := visitBasis{version: r.Current, stopped: h.StoppedProblem() != nil}
	if !deploying && (basis.stopped || state == lifecycle.Running || state == lifecycle.Sleeping) {
		basis.releases = len(r.Releases)
	}
	if basis == s.basis || h.env.Reserver == nil || r.Deleted {
		return
	}
	s.basis = basis
	s.visitor.stop()
	v := sourceVisitor{handle: h, current: r.Reservations(h.env.Reserver), releases: r.Releases[:basis.releases], stopped: basis.stopped}
	if len(v.current)+len(v.releases) == 0 {
		s.report = reservationReport{}
		return
	}
	s.visitor.start(ctx, h.env, v.run)
}

// sourceVisitor does the I/O of reservations, outside the master's goroutine.
type sourceVisitor struct {
	handle   *Handle
	current  []router.Reservation
	releases []registry.Release
	stopped  bool
}

func (v sourceVisitor) run(visiting context.Context) {
	for pause := minVisitInterval; ; pause = min(2*pause, maxVisitInterval) {
		var report reservationReport
		v.release(visiting, &report)
		v.measure(visiting, &report)
		v.handle.post(func(ctx context.Context, j *master) error {
			if visiting.Err() != nil {
				return nil
			}
			j.status.reservations.report = report
			if len(report.released) == 0 {
				return nil
			}
			r := *j.store.Record()
			r.Releases = slices.DeleteFunc(slices.Clone(r.Releases), func(r registry.Release) bool { return slices.Contains(report.released, r) })
			return ifOvertaken(j.save(ctx, &r)) // after another failure, the next visit repeats the releases
		})
		if !backoff.Sleep(visiting, pause) {
			return
		}
	}
}

func (v sourceVisitor) release(ctx context.Context, report *reservationReport) {
	env := v.handle.env
	if len(v.releases) == 0 || env.Leader.Check(ctx) != nil {
		return
	}
	for _, r := range v.releases {
		err := env.Reserver.Release(ctx, r.Reservation, r.Successor(v.current))
		if err != nil && time.Since(r.Since) < registry.ReleaseLimit {
			report.warn("source-not-released", r.Reservation, "a source that the job no longer reads may still keep its log; retrying: %v", err)
			continue
		}
		if err != nil {
			v.handle.log.Error("cannot release the source of a removed ingress; giving up", "ingress", r.Ingress.ID, "err", err)
		}
		report.released = append(report.released, r)
	}
}

func (v sourceVisitor) measure(ctx context.Context, report *reservationReport) {
	const code = "source-retention"
	for _, r := range v.current {
		kept, err := v.handle.env.Reserver.Retention(ctx, r)
		switch {
		case err != nil:
			report.warn(code, r, "cannot measure the log that the source keeps for this job: %v", err)
			continue
		case kept.Holder == "":
			continue
		case kept.Lost:
			report.warn(code, r, "%s has lost changes that the job has not read", kept.Holder)
		case v.stopped:
			report.warn(code, r, "%s keeps %d MiB of the source's log, which grows until you run or delete the job", kept.Holder, kept.Bytes>>20)
		case kept.Bytes >= retentionWarningBytes:
			report.warn(code, r, "%s keeps %d MiB of the source's log; check whether the job is behind, or the source has a long transaction", kept.Holder, kept.Bytes>>20)
		}
		if kept.Warning != "" {
			report.warn(code, r, "%s", kept.Warning)
		}
		report.retained = append(report.retained, api.RetentionView{Ingress: r.Ingress.ID, Holder: kept.Holder, Bytes: kept.Bytes})
	}
}
