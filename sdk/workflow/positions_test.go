package workflow_test

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func positional(t *testing.T, commands ...abi.Record) *host {
	h := newHost(t, sequence(commands...))
	h.Positional, h.Config.DerivedKeys = true, true
	return h.start()
}

func TestPositionalKeysIgnoreOtherSteps(t *testing.T) {
	good := positional(t, pay("1"), pay("1"), pay("2"), pay("1"))
	good.resolveAll()
	bad := positional(t, call("extra"), pay("2"), pay("1"), pay("3"), pay("1"), pay("1"))
	for bad.Run.Status == workflow.Running {
		bad.Tallies = nil // as after a restart
		bad.resolve(bad.Run.Steps, "")
	}
	k := bad.keys
	if !slices.Equal(good.keys, []string{k[1], k[3], k[0], k[4]}) || len(slices.Compact(slices.Sorted(slices.Values(k)))) != 5 {
		t.Errorf("got %v and %v", good.keys, k)
	}
}

func TestAFailedTurnUsesNoPosition(t *testing.T) {
	want := positional(t, pay("1"), pay("1"))
	want.resolveAll()
	h := positional(t, pay("1"), pay("1"))
	h.Config.MaxSteps = 1
	h.resolve(1, "")
	h.expect("paused", "pay(1)")
	h.Config.MaxSteps = 0
	h.then(h.Resume())
	if !slices.Equal(h.keys, want.keys) {
		t.Errorf("got %v, want %v", h.keys, want.keys)
	}
}

func TestPositionalKeysObeyRepairs(t *testing.T) {
	h := positional(t, pay("1"), pay("1"), pay("1"))
	h.resolveAll()
	h.reset(2, none, "")
	golden(h, "testdata/running-v6.hex")
	h.resolveAll()
	h.reset(1, &workflow.StepSet{Steps: []uint32{2}}, "")
	h.resolveAll()
	k := h.keys
	if !slices.Equal(k[3:], []string{k[1], k[2], k[0], k[6], k[2]}) || slices.Contains(k[:6], k[6]) {
		t.Errorf("got %v", k)
	}
}
