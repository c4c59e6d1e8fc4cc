package workflow_test

import (
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
)

func TestASignalDoesNotOvertakeAnOverdueTimer(t *testing.T) {
	for ordered, first := range map[bool]uint32{true: 1, false: 2} {
		h := newHost(t, func(r *guests.Run) abi.Record {
			r.Step(guests.Sleep(10))
			return sequence(guests.Wait("a"))(r)
		})
		h.Config.Ordered = ordered
		h.start()
		h.Config.Ordered = true // a run keeps the rules that it started with
		h.then(nil)
		h.Now += 11
		h.signal("a", "late")
		if got := h.journal()[1].Event.Step; got != first {
			t.Errorf("ordered %t: step %d completed first, want %d", ordered, got, first)
		}
	}
}

func TestAReplayedSignalPrecedesAHeldTimer(t *testing.T) {
	h := newHost(t, func(r *guests.Run) abi.Record {
		r.Step(guests.Sleep(10))
		return sequence(guests.Wait("a"))(r)
	})
	h.Config.Ordered = true
	h.start()
	h.HeldAt, h.Now = h.Now, h.Now+11
	h.signal("a", "replayed")
	if got := h.journal()[1].Event.Step; got != 2 {
		t.Errorf("step %d completed first, want the signal", got)
	}
}

func TestInputOfAnOutagePrecedesADeadlineThatIsSetAfterIt(t *testing.T) {
	for name, c := range map[string]struct {
		catchingUp, signalsBefore bool
		want                      uint32
	}{"catching up": {true, false, 2}, "keeping up": {false, false, 3}, "late before the outage": {true, true, 3}} {
		var deadline int64
		h := newHost(t, func(r *guests.Run) abi.Record {
			r.Do(guests.Wait("a"))
			r.Await(r.Step(guests.Wait("b")), r.Step(abi.Record{Kind: abi.RecordSleep, Flags: abi.FlagMarker, Time: deadline * 1000}))
			return r.Do(guests.Wait("end"))
		})
		h.Config.Ordered, deadline = true, h.Now+10
		h.start()
		h.Now += 20
		if c.signalsBefore {
			h.signal("b", "late")
		}
		h.CatchingUp = c.catchingUp
		h.signal("a", "in time")
		h.signal("b", "in time")
		if got := h.journal()[2].Event.Step; got != c.want {
			t.Errorf("%s: step %d completed first, want %d", name, got, c.want)
		}
	}
}
