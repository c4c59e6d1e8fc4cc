package monitor

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

func TestFuelOfAMixedBatchIsDividedByMeasuredRates(t *testing.T) {
	m := &Meter{}
	m.fit(&plan.Plan{Job: &functions.Job{}, Functions: make([]plan.Function, 2)})
	call := func(fuel int64, targets ...uint16) {
		var b batch.Batch
		for _, target := range targets {
			b.Add(&functions.Message{Target: target}, 0)
		}
		m.attribute(&b, fuel)
	}
	call(10, 0)
	call(30, 1)
	call(401, 0, 1)
	m.Publish()
	if got := m.read().functions; got[0].fuel != 111 || got[1].fuel != 330 {
		t.Errorf("fuel is %d and %d, want 111 and 330", got[0].fuel, got[1].fuel)
	}
}
