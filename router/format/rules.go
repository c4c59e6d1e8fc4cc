package format

import (
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/internal/expr"
)

// checkRules compiles a job's access rules.
func checkRules(job *functions.Job) error {
	for _, name := range slices.Sorted(maps.Keys(job.HTTP.Rules)) {
		if _, err := expr.CompileRule(job.HTTP.Rules[name].Allow); err != nil {
			path := "http.rules[" + name + "]"
			return &functions.ParseError{Problems: []functions.Problem{{
				File: job.Place(path), Path: path, What: "rule for " + name + ": " + err.Error(),
				Fix: "write a CEL condition over claims, key and method, or the word anonymous",
			}}}
		}
	}
	return nil
}
