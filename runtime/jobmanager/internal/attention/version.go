package attention

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Check returns the warnings that follow from a version's settings and module descriptions. It must
// not do I/O, because its result is computed again instead of stored.
type Check = func(*functions.Job) []functions.Warning

// versionChecks are the checks that need no adapter.
var versionChecks = []Check{oldGoSDK, quietInput}

// OfVersion returns the warnings about a version. extra is jobmanager.Config.Warnings.
func OfVersion(job *functions.Job, extra []Check) (found checkpoint.Warnings) {
	for _, check := range slices.Concat(versionChecks, extra) {
		for _, w := range check(job) {
			found = found.With(checkpoint.Warning{Warning: w})
		}
	}
	return found
}

// Lines returns warnings as the response to a deployment shows them.
func Lines(warnings checkpoint.Warnings) (lines []string) {
	for i := range warnings {
		lines = append(lines, warnings[i].String())
	}
	return lines
}
