package admission

import (
	"errors"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestPolicyAppliesToDelayedStartsButNotToRecovery(t *testing.T) {
	deny := Policy(func(_, _ *functions.Job) error { return errors.New("denied") })
	r := &registry.Record{Versions: make([]registry.Version, 1), Sleep: &registry.Sleep{Attempt: 2}}
	r.Versions[0].Job.After = []string{"upstream"}
	for attempt, denied := range []bool{true, false, true, false} {
		if err := deny.AdmitStart(r, &checkpoint.Manifest{Attempt: uint64(attempt)}); (err != nil) != denied {
			t.Errorf("after attempt %d: %v", attempt, err)
		}
	}
}
