package firings

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/eventtime"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAMoveFromAReleaseWithoutChainRecordsRepeatsNothing(t *testing.T) {
	spec := &abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Lateness: 50}
	s := &scope.Scope{Plan: &plan.Plan{Job: &functions.Job{}, WindowFunctions: 2, Functions: []plan.Function{
		{FullName: "t/sum", NameBytes: []byte("t/sum"), Windows: spec, Edition: abi.Edition2, EventTime: &functions.EventTimeSpec{}},
	}}}
	eventtime.New(s, nil, &checkpoint.EventTime{Watermarks: map[string]int64{"t/sum": 25}})
	for _, test := range []struct {
		end, early      int64
		timing          window.Action
		needed, refused bool
	}{
		{20, 0, window.Cleanup, false, false},
		{20, 0, window.Late, true, true},
		{30, 0, window.Cleanup, true, false},
		{30, 500, window.Cleanup, true, true},
		{40, 500, window.Cleanup, true, false},
	} {
		spec.Early = test.early
		f := &window.Firing{Start: test.end - 10, End: test.end, Timing: test.timing}
		if mark, needed := (Chains{s}).FiringMark(0, f); needed != test.needed || (mark.Obstacle == window.ByEdition1) != test.refused {
			t.Errorf("%+v: got %+v, needed %t", test, mark, needed)
		}
		if mark := (Chains{s}).FinalMark(0, f); (mark.Obstacle == window.ByEdition1) != (test.refused || !test.needed) {
			t.Errorf("%+v: got %+v for the final callback", test, mark)
		}
	}
}
