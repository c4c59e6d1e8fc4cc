package jobmanager

import (
	"context"
	"slices"

	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/health"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

// Overview summarizes all jobs by name, or only the named one.
func (o *observer) Overview(ctx context.Context, only string) ([]JobSummary, error) {
	jobs := slices.DeleteFunc(o.jobs.All(), func(h *master.Handle) bool { return h.Name != only && (only != "" || shadow.IsFork(h.Name)) })
	return master.Summarize(ctx, jobs, func(h *master.Handle) *health.Sample {
		if r := o.of(h).sampler.latest(); r != nil {
			return &r.Sample
		}
		return nil
	})
}
