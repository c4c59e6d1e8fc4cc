package restores

import (
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/replays"
)

// planCalls needs a choice if a service can end up with more effects than the state shows. Only the
// operator knows whether one call was a retry of another, or one service has replaced another.
func (p *planned) planCalls(calls *replays.Calls) {
	var risks []string
	if calls.Failed > 0 {
		risks = append(risks, fmt.Sprintf("%d call(s) failed, were refused or were cancelled, and can succeed in the replay; "+
			"if a later call has retried one with another idempotency key, both can take effect", calls.Failed))
	}
	if calls.Hidden > 0 {
		risks = append(risks, fmt.Sprintf("an earlier replay has sent %d call(s) that the point shows as failed or cancelled; "+
			"any effects remain, so a retry would repeat them", calls.Hidden))
	}
	target := &p.target.Job
	for _, v := range p.versionsSince() {
		changed := append(servicesMissing(&v.Job, target), servicesMissing(target, &v.Job)...)
		if len(changed) > 0 && len(v.Job.Services) > 0 && len(target.Services) > 0 {
			risks = append(risks, fmt.Sprintf("the services differ from those of version %d (%s); "+
				"a call that now goes to another service ID takes effect again", v.Number, strings.Join(changed, ", ")))
			break
		}
	}
	p.need(len(risks) > 0 && !p.AcceptRepeats, "--accept-repeats", strings.Join(risks, ". Also, "))
}

// servicesMissing returns the IDs of a job's services that another job lacks.
func servicesMissing(job, other *functions.Job) (ids []string) {
	for _, s := range job.Services {
		if other.Service(s.ID) == nil {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
