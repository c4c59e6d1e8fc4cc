package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/health"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// Overview summarizes all jobs by name, or only the named one.
func (o *observer) Overview(ctx context.Context, only string) ([]JobSummary, error) {
	jobs := slices.DeleteFunc(o.jobs.all(), func(h *jobHandle) bool { return h.name != only && (only != "" || shadow.IsFork(h.name)) })
	return summarize(ctx, jobs, func(h *jobHandle) *health.Sample {
		if r := o.of(h).sampler.latest(); r != nil {
			return &r.Sample
		}
		return nil
	})
}

// summarize asks the masters of jobs for their summaries concurrently. latest returns a job's last
// measurement, or nil. Deleted jobs are left out, and a blocked master is not waited for.
func summarize(ctx context.Context, jobs []*jobHandle, latest func(*jobHandle) *health.Sample) ([]JobSummary, error) {
	answers := make([]chan JobSummary, len(jobs))
	for i, h := range jobs {
		answers[i] = make(chan JobSummary, 1)
		if _, blocked := h.writing.Load().stalled(); blocked {
			answers[i] <- blockedSummary(h)
			continue
		}
		h.post(func(_ context.Context, j *master) error {
			answers[i] <- j.status.overview(latest(h))
			return nil
		})
	}
	limited, cancel := context.WithTimeout(ctx, tasklink.PollTimeout)
	defer cancel()
	summaries := make([]JobSummary, 0, len(jobs))
	for i, h := range jobs {
		switch s, err := reply(limited, h, answers[i]); {
		case err == nil:
			summaries = append(summaries, s)
		case len(answers[i]) > 0:
			summaries = append(summaries, <-answers[i])
		case h.gone(err):
		case limited.Err() != nil:
			summaries = append(summaries, blockedSummary(h))
		default:
			return nil, err
		}
	}
	return summaries, ctx.Err()
}

// blockedSummary describes a job without the help of its master, which blocks only on storage.
func blockedSummary(h *jobHandle) JobSummary {
	job, severity := h.specification(), "warning"
	view := JobView{Name: h.name, Namespace: job.Namespace, Parallelism: job.Parallelism, State: cmp.Or(h.history.LastTransition().State, Created)}
	w := h.writing.Load()
	if stalled, overdue := w.stalled(); overdue {
		view, severity = stalled, "error"
	} else if w != nil {
		view = w.job
	}
	s := api.NewJobSummary(&view)
	s.Problem = health.NewProblem(&view, severity, "storage", cmp.Or(view.Stalled, "the checkpoint storage is responding slowly"))
	return s
}

func (s *jobStatus) overview(r *health.Sample) JobSummary {
	view := s.summary()
	s.events.showHistory(&view)
	summary := api.NewJobSummary(&view)
	if r == nil || r.Attempt != s.store.attempt || view.State != Running {
		r = &health.Sample{}
	} else {
		summary.Gauges, summary.SampledAt, summary.Failures = r.Gauges, r.At, r.Stats.Failures
		summary.Keys, summary.StateBytes = r.Stats.Keys, r.Stats.StateBytes
	}
	summary.Problem = s.problem(&view, r)
	return summary
}

// problem returns the job's most serious problem, or nil.
func (s *jobStatus) problem(view *JobView, r *health.Sample) *JobProblem {
	p := s.progress(time.Now(), &r.Stats)
	switch code, reason := p.Diagnose(); {
	case view.State == Failed:
		return health.NewProblem(view, "error", "failed", cmp.Or(view.Error, view.Cause))
	case view.State == Suspended && s.store.refusedRecord != nil:
		return health.NewProblem(view, "error", "record-rejected", fmt.Sprintf("topic %s rejected a record: %s", s.store.refusedRecord.Topic, s.store.refusedRecord.Cause))
	case code != "":
		return health.NewProblem(view, "error", code, reason)
	case p.Services != "":
		return health.NewProblem(view, "warning", "service", p.Services)
	case len(r.Held) > 0:
		return health.NewProblem(view, "warning", "quota", "throttled by the namespace's quota: "+strings.Join(r.Held, ", "))
	case r.Gauges.FailureRate > 0:
		return health.NewProblem(view, "warning", "failures", fmt.Sprintf("%.1f invocations per second are failing", r.Gauges.FailureRate))
	}
	return nil
}
