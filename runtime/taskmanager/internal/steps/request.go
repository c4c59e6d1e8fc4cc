package steps

import (
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
)

// Serve answers a request to a step. Unless the request is a duplicate, it calls run, which returns
// the cause of a failure or "".
func (c *Chain) Serve(m *functions.Message, run func() (cause string, err error)) error {
	if done, err := c.effects.Deduplicate(nil, m); done || err != nil {
		return err
	}
	cause, err := run()
	if err != nil {
		return err
	}
	c.scope.Changed()
	if cause != "" {
		return c.effects.Answer(m, effects.FailureAnswer(c.scope.Plan.Functions[m.Target].FullName, 1, cause))
	}
	return c.effects.Answer(m, c.success(m))
}

// success returns the response to the request m, which has just passed through the chain.
func (c *Chain) success(m *functions.Message) router.Answer {
	answer := router.Answer{Status: http.StatusNoContent}
	late := func(e Element) bool {
		return slices.ContainsFunc(c.route.Targets, func(target uint16) bool { return firings.DropsAsLate(c.scope, target, e.Time) })
	}
	switch {
	case !keyed.Redriven(m) || len(c.route.Targets) == 0:
	case len(c.Outputs) == 0:
		answer.Header = [][2]string{{deadletter.HeaderDropped, deadletter.Filtered}}
	case slices.ContainsFunc(c.Outputs, late):
		answer.Header = [][2]string{{deadletter.HeaderDropped, deadletter.Late}}
	}
	return answer
}
