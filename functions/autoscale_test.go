package functions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestAutoscaleAndAfter(t *testing.T) {
	parse := func(spec string) (*functions.Job, error) {
		return functions.ParseJob([]byte("kind: weir.v1/job\nspec: {name: j, "+spec+"}\n---\nkind: weir.v1/module\nspec: {file: a.wasm}\n"), "module.yaml", nil)
	}
	job, err := parse("autoscale: {min: 0, max: 4, idleAfter: 30s}, after: [a, b]")
	if err != nil {
		t.Fatal(err)
	}
	same(t, job.Autoscale.WithDefaults(), functions.Autoscale{Max: 4, CoolDown: time.Minute, IdleAfter: 30 * time.Second})
	same(t, job.After, []string{"a", "b"})
	for spec, want := range map[string]string{
		"autoscale: {min: 0}":                 "has no max",
		"autoscale: {max: 0}":                 "max 0 is not between",
		"autoscale: {max: 99999}":             "key groups",
		"autoscale: {min: 3, max: 2}":         "min 3 is not between",
		"autoscale: {min: -1, max: 2}":        "-1",
		"autoscale: {max: 2, coolDown: 0}":    "at least 1s",
		"autoscale: {max: 2, coolDown: 5ms}":  "between 1s and 24h",
		"autoscale: {max: 2, idleAfter: 1m}":  "no effect",
		"autoscale: {max: 2, mni: 1}":         "mni",
		"autoscale: {max: 2}, parallelism: 3": "outside the autoscale range",
		"after: [j]":                          "itself",
		"after: [a, a]":                       "upstream job",
		"after: ['a b']":                      "upstream job",
	} {
		if _, err := parse(spec); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "module.yaml:2:") {
			t.Errorf("%s: got %v, want %q on line 2", spec, err, want)
		}
	}
}
