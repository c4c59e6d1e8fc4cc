package jobspec

import "github.com/weir-run/weir/functions"

// Workflows returns the workflow types of a job.
func Workflows(job *functions.Job) (types []functions.TypeName) {
	for i := range job.Modules {
		if description := job.Modules[i].Description; description != nil {
			for f := range description.Functions {
				if description.Functions[f].Workflow != nil {
					types = append(types, description.Functions[f].Type)
				}
			}
		}
	}
	return types
}
