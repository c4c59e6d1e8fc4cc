package integration_test

import (
	"testing"

	"github.com/weir-run/weir/internal/shared/telemetry"
)

func TestWorkflowRunsAreCounted(t *testing.T) {
	cluster, reader := measured(t, scriptedModule(0))
	c := flows{cluster, t}
	c.Deploy(c.job("v1"))
	c.post("good", "call t/f k add", "200")
	c.post("good", "call t/f k add", "200")
	c.post("bad", "fail", "402")
	points := until(t, reader, func(points []point) bool {
		return total(points, "weir.workflow.runs", telemetry.Function, "t/flow") >= 5
	})
	for event, want := range map[string]float64{"started": 2, "duplicate": 1, "conflict": 0, "completed": 1, "failed": 1} {
		if got := total(points, "weir.workflow.runs", "event", event); got != want {
			t.Errorf("%s: got %v, want %v", event, got, want)
		}
	}
}
