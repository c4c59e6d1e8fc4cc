package sim

import (
	"encoding/json"
	"fmt"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	stopWorkflow = 'f'
	courierType  = "sim/courier"
	escortType   = "sim/escort"
	lockerType   = "sim/locker"
	forever      = 1000 * 3600 * 1000 // milliseconds
)

// workflowFunctions returns functions whose suspended runs outlive instances and rollbacks.
func (w *world) workflowFunctions() runtimetest.Module {
	evict := w.plan.parcels.evictEvery
	return runtimetest.Module{
		runtimetest.Workflow(courierType, (&guests.Guest{Body: w.courier, EvictEvery: evict}).Activate),
		runtimetest.Workflow(escortType, (&guests.Guest{Body: escort, EvictEvery: evict}).Activate),
		{Type: lockerType, States: []string{"calls"}, Run: locker},
	}
}

// locker replies with its number of calls. It holds the reply to "hold" until a timer fires.
func locker(c *runtimetest.Call) error {
	if string(c.Value) == "release" {
		c.Effect(abi.Op{Kind: abi.Complete, Topic: []byte("t"), Value: encode(c.Int(0))})
		return nil
	}
	if c.SetInt(0, c.Int(0)+1); string(c.Value) != "hold" {
		c.Reply(encode(c.Int(0)))
		return nil
	}
	c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("t")})
	c.SendLater(lockerType, c.Key, []byte("release"), 5, "")
	return nil
}

// escort is a child that signals its parent, sleeps until it is cancelled, and then compensates.
func escort(r *guests.Run) abi.Record {
	parent := string(r.Start.Value)
	r.Step(guests.Command(abi.RecordSend, courierType+"#signal.ready", parent, r.Key))
	r.Do(guests.Sleep(forever))
	return guests.End(r.Do(guests.Call(lockerType, parent+"-locker", "")))
}

// courier makes one step of each kind. The locker's count shows a call that is lost or repeated, and
// a run that hangs or pauses leaves the parcel without its receipt.
func (w *world) courier(r *guests.Run) abi.Record {
	var p parcel
	if err := json.Unmarshal(r.Start.Value, &p); err != nil {
		panic(err)
	}
	expect := func(result abi.Record, want string) {
		if string(result.Value) != want {
			w.violate("workflows", "step %d of run %s has the result %q %s; want %q", result.Step, r.Key, result.Value, result.Aux, want)
		}
	}
	if p.Due == 0 {
		expect(r.Do(guests.Call(lockerType, r.Key+"-locker", "hold")), "1")
		r.Step(guests.Command(abi.RecordSend, courierType+"#signal.carried", r.Key, "kept"))
		p.Due = r.Start.Time + p.Delay
		if woke := r.Do(guests.Sleep(p.Delay)); woke.Time < p.Due {
			w.violate("workflows", "run %s wakes %d ms early", r.Key, p.Due-woke.Time)
		}
		return guests.Command(abi.RecordContinue, "", "", string(encode(p)))
	}
	child, ready := r.Step(guests.Call(escortType, r.Key+"-child", r.Key)), r.Step(guests.Wait("ready"))
	// The winner and the seed are arguments of later steps, so a replay diverges unless they repeat.
	winner := r.Await(ready, r.Step(guests.Sleep(1))).Step
	expect(r.Await(ready), r.Key+"-child")
	r.Step(guests.Command(abi.RecordSend, escortType+"#cancel", r.Key+"-child", fmt.Sprintf("%d %x", winner, r.Start.Key)))
	expect(r.Await(child), "2")
	if w.plan.parcels.services > 0 {
		result := r.Do(guests.Command(abi.RecordRequest, serviceID, "", string(r.Start.Value)))
		call := runtimetest.Call{Value: result.Value}
		if result.Flags&abi.FlagFailed != 0 {
			call.Ext = abi.AppendHeader(nil, abi.HeaderError, result.Aux)
		}
		w.service.checkResult(p, &call)
	}
	expect(r.Await(r.Step(guests.Wait("carried")), r.Step(guests.Sleep(forever))), "kept")
	expect(r.Do(guests.Call(lockerType, r.Key+"-locker", "")), "3")
	r.Step(guests.Command(abi.RecordEmit, receiptsEgress, r.Key, string(encode(receipt{Parcel: p, Count: 1}))))
	if next, ok := p.next(r.Key, 1); ok {
		function, key := next.address()
		r.Step(guests.Command(abi.RecordSend, function, key, string(encode(next))))
	}
	return guests.Return("")
}

// isActivation distinguishes an activation, whose tokens are not seeded, from a text message.
func isActivation(value []byte) bool {
	var a abi.Activation
	_, ok := a.Parse(value)
	return ok && a.Version == 1
}
