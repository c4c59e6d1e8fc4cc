package monitor

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/shared/telemetry"
)

// RunEvent is something that happens to a workflow run.
type RunEvent int

// The events that weir.workflow.runs counts.
const (
	RunStarted RunEvent = iota
	RunDuplicate
	RunCompleted
	RunFailed
	RunCancelled
	RunPaused
	RunReplayed
	RunConflict
	RunUnconsumed
)

const eventKey = attribute.Key("event")

var runEvents = [...]string{"started", "duplicate", "completed", "failed", "cancelled", "paused", "replayed", "conflict", "unconsumed-signal"}

// Workflow counts an event of a run.
func (m *Meter) Workflow(function uint16, event RunEvent) {
	if m != nil {
		m.fit(m.scope.Plan)
		m.counted.functions[function].runs[event]++
	}
}

func (i *Instruments) observeWorkflows(o metric.Observer, m *Meter) {
	shown := m.read()
	for id := range shown.functions {
		f := &shown.plan.Functions[id]
		if !f.HasRuns {
			continue
		}
		for event, n := range shown.functions[id].runs {
			i.count(o, "weir.workflow.runs", n, telemetry.Job.String(m.scope.Job), telemetry.Task.Int(m.scope.ID),
				telemetry.Function.String(f.Name.String()), eventKey.String(runEvents[event]))
		}
	}
}
