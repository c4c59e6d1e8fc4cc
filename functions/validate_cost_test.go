package functions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCostlyPatternsAndExpressionsAreRefused(t *testing.T) {
	for name, topics := range map[string][]IngressTopic{
		"repeat":      {{Pattern: "(" + strings.Repeat("a", 3000) + "){1000}"}},
		"classes":     {{Pattern: strings.Repeat(`\pL`, 1000)}},
		"patterns":    slices.Repeat([]IngressTopic{{Pattern: "a{1000}"}}, 100),
		"expressions": slices.Repeat([]IngressTopic{{Decoding: Decoding{Key: strings.Repeat("a", 4000)}}}, 100),
	} {
		job := Job{Ingresses: []Ingress{{Topics: topics}}}
		if got := fmt.Sprint(job.Validate()); !strings.Contains(got, "instructions") && !strings.Contains(got, "expressions have") {
			t.Errorf("%s: %.300s", name, got)
		}
	}
}
