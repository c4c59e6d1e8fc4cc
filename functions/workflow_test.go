package functions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestWorkflowSettings(t *testing.T) {
	for spec, want := range map[string]functions.Workflows{
		"": {},
		"retention: 1s, maxSteps: 1, maxJournal: 1KiB":         {Retention: time.Second, MaxSteps: 1, MaxJournal: 1 << 10},
		"retention: 720h, maxSteps: 100000, maxJournal: 64MiB": {Retention: 720 * time.Hour, MaxSteps: 100_000, MaxJournal: 64 << 20},
	} {
		job, err := parseModes("workflows: {"+spec+"}", "")
		if err != nil {
			t.Fatalf("%s: %v", spec, err)
		}
		same(t, job.Workflows, want)
	}
}

func TestInvalidWorkflowSettings(t *testing.T) {
	for name, values := range map[string][]string{
		"retention":  {"0s", "999ms", "-1h", "100000h", "forever"},
		"maxSteps":   {"0", "-1", "100001", "1.5", "many"},
		"maxJournal": {"0", "1023", "65MiB", "-1", "large"},
		"maxStep":    {"1"},
	} {
		for _, value := range values {
			_, err := parseModes("workflows: {"+name+": "+value+"}", "")
			if err == nil || !strings.Contains(err.Error(), "module.yaml:2:") || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: %s: got %v, want an error with the name and line 2", name, value, err)
			}
		}
	}
}
