package jobmanager

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// incompatible turns an incompatibility between two versions into an API error.
func incompatible(err error, old, next, running int) error {
	var states *functions.Incompatible
	if errors.As(err, &states) {
		return status.Error(status.Conflict, "state-incompatible", "state type changed",
			fmt.Sprintf("%s; nothing was changed; version %d is still running", states.Between(old, next), running))
	}
	return status.Error(status.Conflict, "job-incompatible", "incompatible job change", err.Error()+"; nothing was changed")
}
