package jobmanager

import (
	"context"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// unread says why nobody answered a read of the job's state within readLimit.
func (h *jobHandle) unread(ctx context.Context) error {
	problem, err := ask(ctx, h, func(j *master) (error, error) {
		interval := j.version().Job.Checkpoints.Interval
		switch {
		case j.life.Phase() == lifecycle.Active && interval > 0:
			return refusal(http.StatusGatewayTimeout, "no-commit", "no commit in time",
				fmt.Sprintf("job %s runs, and a read waits for its next checkpoint: none came within %v, and checkpoints.interval is %v; read again later, or deploy the job with a shorter interval",
					j.name, readLimit, interval)), nil
		case j.life.Phase() == lifecycle.Active:
			return refusal(http.StatusGatewayTimeout, "no-commit", "no commit in time",
				fmt.Sprintf("job %s runs, and a read waits for its next checkpoint: none came within %v; weir jobs %s shows what it waits for", j.name, readLimit, j.name)), nil
		}
		if rests := j.atRest(); rests != nil {
			return rests, nil
		}
		return refusal(http.StatusServiceUnavailable, "job-not-running", "the job does not run",
			fmt.Sprintf("job %s is %s: try again when it runs; weir jobs %s shows it", j.name, j.life.State(), j.name)), nil
	})
	if err != nil {
		return err
	}
	return problem
}

// atRest is the refusal of whatever needs the job to run while somebody has to start it, and nil when it starts by itself.
func (j *master) atRest() *router.Problem {
	const rests = "the job is at rest"
	p := &router.Problem{Type: "job-at-rest", Title: rests, Status: http.StatusServiceUnavailable, Docs: "docs/errors.md#job-at-rest"}
	switch j.life.State() {
	case Suspended:
		p.Detail = fmt.Sprintf("job %s is paused: weir resume %s", j.name, j.name)
		if j.refusedRecord != nil {
			p.Detail = fmt.Sprintf("job %s is suspended, as a broker refuses a record of it: weir outbox list %s shows which", j.name, j.name)
		}
	case Failed:
		p.Detail = fmt.Sprintf("job %s has failed: weir jobs %s shows why; then weir restart %s", j.name, j.name, j.name)
	case Finished, Canceled:
		p.Detail = fmt.Sprintf("job %s is %s: weir restart %s runs it again", j.name, j.life.State(), j.name)
	default:
		return nil
	}
	return p
}

// Dispatch answers calls with next. What that turns away because no task runs the function is told as it is: a TaskManager does not know the
// functions of a job that has not begun here, nor that somebody has to start one.
func (m *Manager) Dispatch(next router.Dispatch) router.Dispatch {
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		answer, err := next(ctx, call)
		if p := answer.Problem; err != nil || p == nil || p.Type != "job-not-running" && p.Type != "function-not-running" {
			return answer, err
		}
		if !m.env.jobs.loaded() {
			return starting(), nil
		}
		if h := m.env.jobs.owner(call); h != nil {
			return h.turnAway(call.Type), nil
		}
		return answer, nil
	}
}
