package restores

import (
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
)

// planCalls needs a choice if a service may have been renamed. Idempotency keys derive from its ID,
// and only the operator knows whether one service has replaced another.
func (p *planned) planCalls() {
	for _, v := range p.versionsSince() {
		added, removed := servicesMissing(&p.target.Job, &v.Job), servicesMissing(&v.Job, &p.target.Job)
		if len(added) > 0 && len(removed) > 0 {
			p.need(!p.AcceptRepeats, "--accept-repeats", fmt.Sprintf("the services differ from those of version %d (removed: %s; added: %s); "+
				"calls to a renamed service take effect again, unless the replay runs on a version with the same service IDs",
				v.Number, strings.Join(removed, ", "), strings.Join(added, ", ")))
			return
		}
	}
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
