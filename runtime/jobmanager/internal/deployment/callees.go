package deployment

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
)

// calleeWarnings describes the services of a job that name a job which it cannot call yet. They do not
// fail the deployment, because two jobs may call each other.
func (d *Deployer) calleeWarnings(job *functions.Job) (warnings []string) {
	caller := qualified.Name(job.Name)
	for i := range job.Services {
		s := &job.Services[i]
		namespace, name := s.Callee(job.Namespace)
		if s.Job == "" || namespace == job.Namespace && name == caller {
			continue
		}
		switch callee := d.Jobs.InNamespace(namespace, name); {
		case callee != nil && callee.Spec().AcceptsCaller(job.Namespace, caller):
		case namespace == job.Namespace:
			warnings = append(warnings, fmt.Sprintf("service %s: job %s is not deployed; calls wait until it is", s.ID, s.Job))
		default:
			warnings = append(warnings, fmt.Sprintf("service %s: job %s is not deployed, or does not list %s/%s in http.callers", s.ID, s.Job, job.Namespace, caller))
		}
	}
	return warnings
}
