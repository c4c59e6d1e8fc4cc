package integration_test

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestAJobTellsTheFuelOfItsInvocations(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	const calls = 7 // runtimetest's guests spend one unit per message
	for range calls {
		if answer := c.Call("t/counter", "ann", "1"); answer.Fuel != 1 {
			t.Errorf("a call spent %d units", answer.Fuel)
		}
	}
	view, err := c.Jobs.Job(t.Context(), "job")
	if err != nil || view.Invocations != calls || view.Fuel != calls {
		t.Errorf("%d invocations, %d units, %v", view.Invocations, view.Fuel, err)
	}
}

// costs are functions that spend as many units as they are here.
var costs = map[string]int64{"t/cheap": 1, "t/dear": 1000, "t/other": 77}

// spending is a module of them, and of one that waits until gate is closed.
func spending(gate chan struct{}) runtimetest.Module {
	module := runtimetest.Module{{Type: "t/gate", Run: func(*runtimetest.Call) error { <-gate; return nil }}}
	for _, name := range []string{"t/cheap", "t/dear", "t/other"} {
		module = append(module, runtimetest.Function{Type: name, Run: func(c *runtimetest.Call) error {
			c.Spend(costs[name] - 1)
			return nil
		}})
	}
	return module
}

func TestFuelIsToldByFunctionAlsoWhenTheyShareBatches(t *testing.T) {
	c, reader := measured(t, spending(nil))
	const records = 2000 // some 30 batches, each with messages of all three
	for i := range records {
		c.Broker.Produce("in", "key-"+strconv.Itoa(i), []byte("x"))
	}
	c.Deploy(c.Job("job", "v1", 1, "t/cheap", "t/dear", "t/other"))
	points := until(t, reader, func(points []point) bool {
		return total(points, "weir.function.in", telemetry.Job, "job") == 3*records
	})
	for name, cost := range costs {
		if got := total(points, "weir.function.fuel", telemetry.Function, name); got != float64(cost*records) {
			t.Errorf("%s spent %v units, want %d", name, got, cost*records)
		}
	}
	for _, tenant := range []string{"", "default"} {
		if f, m := total(points, "weir.function.fuel", telemetry.Tenant, tenant), total(points, "weir.module.fuel", telemetry.Tenant, tenant); f != m {
			t.Errorf("functions of namespace %q spent %v units, their module %v", tenant, f, m)
		}
	}
}

// TestACallThatIsMadeAloneTellsItsOwnFuel has calls wait for one another, so that they would be one batch.
func TestACallThatIsMadeAloneTellsItsOwnFuel(t *testing.T) {
	for alone, want := range map[bool]int64{true: costs["t/dear"], false: (costs["t/dear"] + 3*costs["t/cheap"]) / 4} {
		synctest.Test(t, func(t *testing.T) {
			gate := make(chan struct{})
			c := start(t, spending(gate))
			c.Deploy(c.Job("job", "v1", 1))
			var calls sync.WaitGroup
			call := func(function, key string, alone bool) *router.Answer {
				answer := &router.Answer{}
				calls.Go(func() {
					var err error
					*answer, err = c.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: function, Key: []byte(key), Alone: alone})
					if err != nil {
						t.Error(err)
					}
				})
				synctest.Wait() // it is in the task's mailbox, or in the guest
				return answer
			}
			call("t/gate", "g", false)
			for _, key := range []string{"a", "b", "c"} {
				call("t/cheap", key, false)
			}
			answer := call("t/dear", "d", alone)
			close(gate)
			calls.Wait()
			if answer.Fuel != want || answer.Status != 204 {
				t.Errorf("alone %v: %+v, want %d units", alone, answer, want)
			}
		})
	}
}
