package keyhistory

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
)

// plainName matches the names that need no quotes in YAML.
var plainName = regexp.MustCompile(`^\w[\w./-]*$`)

// setup returns the lines of module.yaml that give a function history, or why it cannot have any.
func setup(job *functions.Job, function functions.TypeName, spec *functions.FunctionSpec) (lines, unsupported string) {
	switch {
	case spec.Workflow != nil:
		return "", "A workflow has no history. Each run has a journal, which weir workflows describe shows."
	case spec.Step:
		return "", "A step has no history. The function that receives its records can have one."
	case jobspec.WindowState(spec.States) >= 0:
		return "", "A function with windows has no history. The function that receives its results can have one."
	}
	names := append(slices.Clone(job.History.Functions), function.String())
	for i, name := range names {
		if !plainName.MatchString(name) {
			names[i] = strconv.Quote(name)
		}
	}
	lines = fmt.Sprintf("kind: weir.v1/job\nspec:\n  history:\n    functions: [%s]\n", strings.Join(names, ", "))
	if len(names) == 1 {
		lines += "    last: 20\n    keepFor: 72h\n"
	}
	return lines, ""
}
