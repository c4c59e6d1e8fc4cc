package wire

import "github.com/weir-run/weir/router"

// FeatureDrainCalls means that a TaskManager knows DrainCalls.
const FeatureDrainCalls = "drain-calls"

type (
	// DrainCalls precedes a final Trigger. The TaskManager refuses further calls that are not
	// Repeatable, so that their listeners hold them for the next attempt. Its tasks keep running.
	DrainCalls struct{ Attempt }
	// CallsDrained reports that the TaskManager has responded to all such calls.
	CallsDrained struct{ Attempt }
)

// Repeatable reports whether a call can be sent again if its attempt ends before it has a response.
func Repeatable(call *router.Call) bool {
	return call.Idempotency != "" || call.ReadOnly || call.Method == router.MethodProbe
}
