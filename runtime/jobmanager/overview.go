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
)

// advice is keyed by JobProblem.Code. JOB and NAMESPACE are placeholders.
var advice = map[string]string{
	"failed":          "Fix the cause, then deploy a new version or run: weir restart JOB",
	"record-rejected": "Fix the topic and resume the job, or divert the record to the dead-letter topic. To see it, run: weir outbox list JOB",
	"dead-letters":    "Fix the cause and run: weir dlq redrive JOB --all. To discard them, run: weir dlq delete JOB --all",
	"broker":          "Check that the Kafka brokers are running and that the TaskManagers can reach them. The job continues by itself.",
	"slots":           "Start another TaskManager, pause another job, or deploy this one with a lower parallelism.",
	"waiting":         "The job starts by itself when this is available. For details, run: weir events JOB",
	"output":          "Check the output topics' leaders, in-sync replicas, ACLs and quotas. The output is kept and retried.",
	"checkpoint":      "Check the TaskManagers' logs, and the free space and latency of the checkpoint storage.",
	"storage":         "Check that the checkpoint storage is reachable and has free space.",
	"restarting":      "The job restarts from its last checkpoint. If a new version caused this, run: weir rollback JOB",
	"service":         "Check that the service is running, keeps up, and can be reached from the TaskManagers. To see the errors, run: weir logs JOB",
	"input":           "Check the input topics' leaders, ACLs and quotas.",
	"quota":           "Reduce the load, or raise the limit with: weir quota set NAMESPACE",
	"failures":        "Messages are retried and may become dead letters. To see the errors, run: weir logs JOB",
}

// newJobProblem returns a problem with the advice for its code.
func newJobProblem(job *JobView, severity, code, reason string) *JobProblem {
	text := strings.NewReplacer("JOB", job.Name, "NAMESPACE", job.Namespace).Replace(advice[code])
	if code == "slots" { // the ResourceManager knows which remedies apply
		if cause, remedies, ok := strings.Cut(reason, ": lower "); ok {
			reason, text = cause, "Lower "+remedies+"."
		}
	}
	return &JobProblem{Code: code, Severity: severity, Reason: reason, Advice: text}
}

// Overview summarizes all jobs by name, or only the named one.
func (o *observer) Overview(ctx context.Context, only string) ([]JobSummary, error) {
	jobs := slices.DeleteFunc(o.jobs.all(), func(h *jobHandle) bool { return h.name != only && (only != "" || shadow.IsFork(h.name)) })
	return summarize(ctx, jobs, func(h *jobHandle) *sampled {
		if r := o.of(h).sampler.latest(); r != nil {
			return &r.sampled
		}
		return nil
	})
}

// summarize asks the masters of jobs for their summaries concurrently. latest returns a job's last
// measurement, or nil. Deleted jobs are left out, and a blocked master is not waited for.
func summarize(ctx context.Context, jobs []*jobHandle, latest func(*jobHandle) *sampled) ([]JobSummary, error) {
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
	limited, cancel := context.WithTimeout(ctx, observeTimeout)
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
	s.Problem = newJobProblem(&view, severity, "storage", cmp.Or(view.Stalled, "the checkpoint storage is responding slowly"))
	return s
}

func (s *jobStatus) overview(r *sampled) JobSummary {
	view := s.summary()
	s.events.showHistory(&view)
	summary := api.NewJobSummary(&view)
	if r == nil || r.attempt != s.store.attempt || view.State != Running {
		r = &sampled{}
	} else {
		summary.Gauges, summary.SampledAt, summary.Failures = r.gauges, r.at, r.stats.Failures
		summary.Keys, summary.StateBytes = r.stats.Keys, r.stats.StateBytes
	}
	summary.Problem = s.problem(&view, r)
	return summary
}

// problem returns the job's most serious problem, or nil.
func (s *jobStatus) problem(view *JobView, r *sampled) *JobProblem {
	p := s.progress(time.Now(), &r.stats)
	switch code, reason := p.diagnose(); {
	case view.State == Failed:
		return newJobProblem(view, "error", "failed", cmp.Or(view.Error, view.Cause))
	case view.State == Suspended && s.store.refusedRecord != nil:
		return newJobProblem(view, "error", "record-rejected", fmt.Sprintf("topic %s rejected a record: %s", s.store.refusedRecord.Topic, s.store.refusedRecord.Cause))
	case code != "":
		return newJobProblem(view, "error", code, reason)
	case p.services != "":
		return newJobProblem(view, "warning", "service", p.services)
	case len(r.held) > 0:
		return newJobProblem(view, "warning", "quota", "throttled by the namespace's quota: "+strings.Join(r.held, ", "))
	case r.gauges.FailureRate > 0:
		return newJobProblem(view, "warning", "failures", fmt.Sprintf("%.1f invocations per second are failing", r.gauges.FailureRate))
	}
	return nil
}
