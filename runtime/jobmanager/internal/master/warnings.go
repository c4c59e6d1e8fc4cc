package master

import (
	"context"
	"slices"

	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/attention"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// versionWarnings caches the warnings about one version.
type versionWarnings struct {
	version int
	list    checkpoint.Warnings
}

// showAttention completes a view that has its counts of dead letters.
func (s *jobStatus) showAttention(view *api.JobView) {
	if v := s.store.Version(); s.checked.version != v.Number {
		s.checked = versionWarnings{v.Number, attention.OfVersion(&v.Job, s.handle.env.Warnings)}
	}
	warnings := slices.Concat(s.checked.list, s.reservations.report.warnings, s.spares.warnings(), s.redis.warnings, s.deathWarnings())
	if m := s.paused.latest(); m != nil {
		showRuns(view, m)
		view.AcceptedFields = api.AcceptedPairs(m)
		view.LateRecords = uint64(deadletter.Sum(m.Letters).Late)
		warnings = append(warnings, attention.OfReport(view.Name, m)...)
		for _, w := range m.Warnings {
			if w.Checkpoint > s.store.Record().Dismissed {
				warnings = append(warnings, w)
			}
		}
	}
	if items := attention.List(view, warnings); len(items) > 0 {
		view.Attention = new(api.AttentionList(items))
	}
}

// showRuns adds the counts of workflow runs, if they are known.
func showRuns(view *api.JobView, m *checkpoint.Manifest) {
	if m.PausedRuns == nil {
		return
	}
	view.PausedRuns = uint64(max(*m.PausedRuns, 0))
	for _, c := range m.Code {
		if !c.Current && c.Runs > 0 {
			view.EarlierCode = append(view.EarlierCode, api.EarlierCode{Workflow: c.Workflow.String(), Module: c.Digest, Runs: c.Runs})
		}
	}
}

// sameProgram reports whether two versions differ at most in their parallelism. Either may be nil.
func sameProgram(a, b *registry.Version) bool {
	return a == b || a != nil && b != nil && jobspec.EqualExceptParallelism(&a.Job, &b.Job)
}

// DismissWarnings hides the committed warnings of tasks until they are raised again.
func (h *Handle) DismissWarnings(ctx context.Context) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		m := j.store.Manifest()
		if m == nil || len(m.Warnings) == 0 {
			return nil
		}
		r := *j.store.Record()
		r.Dismissed = m.Number
		return j.save(ctx, &r)
	})
}
