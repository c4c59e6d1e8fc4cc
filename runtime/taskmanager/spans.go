package taskmanager

import "github.com/weir-run/weir/functions"

// traceOf is the context that a trigger brings, or nil: with telemetry that is off nothing is traced.
func (w *worker) traceOf(header string) *functions.Trace {
	parent, sampled, ok := functions.ParseTraceparent([]byte(header))
	if !ok || !sampled || w.config.Tracing == nil {
		return nil
	}
	return &parent
}
