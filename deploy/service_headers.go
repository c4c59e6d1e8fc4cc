package deploy

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

// checkAuthorization refuses a service's Authorization header that has a scheme but no credential. It
// is not part of the job's validation, because a stored version with such a header must still load.
func checkAuthorization(job *functions.Job) error {
	for i := range job.Services {
		for name, value := range job.Services[i].Headers {
			value = strings.TrimSpace(value)
			if strings.EqualFold(name, "Authorization") && slices.Contains([]string{"bearer", "basic"}, strings.ToLower(value)) {
				return newProblem(http.StatusUnprocessableEntity, "job-invalid", "refused", fmt.Sprintf(
					"service %.256q: header %s is %q, without a credential; add a reference such as ${file:PATH}\n"+
						"if Flux has erased it, annotate the resource with kustomize.toolkit.fluxcd.io/substitute: disabled", job.Services[i].ID, name, value))
			}
		}
	}
	return nil
}
