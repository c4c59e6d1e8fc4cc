package workflow_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

const unplanned = "paused: step %d is not in the plan"

// checked returns a host whose code has edition 3, and makes the given steps one by one.
func checked(t testing.TB, commands ...abi.Record) *host {
	h := newHost(t, nil)
	h.Config.Ordered, h.Config.DerivedKeys, h.Config.Code = true, true, 1
	h.fix(sequence(commands...))
	return h.start()
}

func (h *host) fix(code body) {
	h.deploy(func(r *guests.Run) abi.Record {
		if len(r.Settings) == 0 {
			r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", "3"))
		}
		return code(r)
	})
}

// allow makes a choice. refusal is part of the expected refusal.
func (h *host) allow(newKeys *workflow.StepSet, sameKeys map[uint32]uint32, refusal string) {
	h.t.Helper()
	how := workflow.Repair{Allow: true, NewKeys: newKeys, SameKeys: sameKeys, Run: h.Run.ID}
	plan := how.Plan(&h.Run, nil, h.Get, h.Now, 0)
	if !strings.Contains(plan.Refusal, refusal) || refusal == "" && plan.Refusal != "" {
		h.t.Fatalf("the refusal is %q, want %q", plan.Refusal, refusal)
	}
	if refusal == "" {
		h.Allow(&how)
		h.Save()
		h.then(h.Load())
	}
}

func numbers(steps ...uint32) *workflow.StepSet { return &workflow.StepSet{Steps: steps} }

// expectKeys compares the position at which each sent key first occurs.
func (h *host) expectKeys(want ...int) {
	h.t.Helper()
	var first []int
	for _, key := range h.keys {
		first = append(first, slices.Index(h.keys, key))
	}
	if !slices.Equal(first, want) {
		h.t.Errorf("the keys first occur at %v, want %v", first, want)
	}
}

// changedPayment returns a run that has paid 10 and 20, and is paused before it pays 11.
func changedPayment(t testing.TB) *host {
	h := checked(t, pay("10"), pay("20"))
	h.resolveAll()
	h.fix(sequence(pay("11"), pay("20")))
	h.reset(1, none, "")
	h.expect(fmt.Sprintf(unplanned, 1), "")
	return h
}

func TestARepairedRunPausesBeforeAChangedRequest(t *testing.T) {
	h := changedPayment(t)
	for _, part := range []string{`body "11"`, `planned step 1 [request POST "/" to pay with body "10"]`, "--new-keys 1", "--same-keys 1=1"} {
		if !strings.Contains(h.Run.Cause, part) {
			t.Errorf("%q lacks %q", h.Run.Cause, part)
		}
	}
	h.then(h.Resume())
	h.expect(fmt.Sprintf(unplanned, 1), "")
	h.allow(numbers(2), nil, "paused at step 1")
	h.allow(nil, map[uint32]uint32{1: 7}, "step 7 is not a planned")
	h.allow(numbers(1), map[uint32]uint32{1: 1}, "both")
	h.allow(numbers(1), nil, "")
	h.allow(numbers(1), nil, "has not paused")
	h.resolveAll()
	h.expect("completed", "pay(11) pay(20)")
	h.expectKeys(0, 1, 2, 1)
}

func TestAReplacementKeepsThePlannedKeyThroughLaterRepairs(t *testing.T) {
	h := changedPayment(t)
	h.allow(nil, map[uint32]uint32{1: 1}, "")
	h.resolveAll()
	h.reset(1, none, "")
	h.resolveAll()
	h.expect("completed", "pay(11) pay(20)")
	h.expectKeys(0, 1, 0, 1, 0, 1)
	if shown := workflow.Steps(&h.Run, h.journal())[0].IdempotencyKey; shown != h.keys[0] {
		t.Errorf("step 1 shows the key %s, but sent %s", shown, h.keys[0])
	}
}

func TestTheCheckOfARepairIsStableAndContinues(t *testing.T) {
	const file = "testdata/running-v5-repair.hex"
	h := changedPayment(t)
	h.allow(numbers(3), map[uint32]uint32{1: 1}, "")
	golden(h, file)
	h.values = read(t, file)
	h.fix(sequence(pay("11"), pay("20"), pay("30")))
	h.then(h.Load())
	h.resolveAll()
	h.expect("completed", "pay(11) pay(20) pay(30)")
	h.expectKeys(0, 1, 0, 1, 4)
}

func TestWhatMayFollowTheRepairedPart(t *testing.T) {
	read := pay("")
	read.Aux = []byte("GET")
	for name, c := range map[string]struct {
		is       []abi.Record
		pausesAt int
	}{
		"a request":                   {[]abi.Record{pay("1"), pay("2")}, 2},
		"an equal request":            {[]abi.Record{pay("1"), pay("1")}, 2},
		"a child":                     {[]abi.Record{pay("1"), call("child")}, 2},
		"reads and calls":             {[]abi.Record{read, call("f"), pay("1"), read, call("f")}, 0},
		"a request after a call":      {[]abi.Record{pay("1"), call("f"), call("f"), pay("2")}, 4},
		"a request after a past date": {[]abi.Record{pay("1"), guests.Sleep(0), pay("2")}, 3},
		"next month's bill":           {[]abi.Record{pay("1"), guests.Sleep(9), pay("2"), call("child")}, 0},
		"a bill instead of the plan":  {[]abi.Record{guests.Sleep(9), pay("2")}, 2},
	} {
		h := checked(t, pay("1"))
		h.resolveAll()
		h.fix(sequence(c.is...))
		h.Now += 100
		h.reset(1, none, "")
		h.resolveAll()
		want := fmt.Sprintf(unplanned, c.pausesAt)
		if c.pausesAt == 0 {
			want = "completed"
		}
		if got := fmt.Sprintf("%s: %s", h.Run.Status, h.Run.Cause); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestOnlyANewSignalEndsTheCheck(t *testing.T) {
	h := checked(t, pay("1"), guests.Wait("s"), guests.Wait("s"))
	h.resolve(1, "")
	h.signal("s", "old")
	h.fix(sequence(pay("1"), guests.Wait("s"), pay("2"), pay("3")))
	h.reset(1, none, "")
	h.resolve(1, "")
	h.expect(fmt.Sprintf(unplanned, 3), "pay(1)")
	h.fix(sequence(pay("1"), guests.Wait("s"), guests.Wait("s"), pay("2")))
	h.then(h.Resume())
	h.signal("s", "new")
	h.expect("running", "pay(1) pay(2)")
}

func TestAllowingWorkAfterThePlanEndsTheCheck(t *testing.T) {
	h := checked(t, pay("1"))
	h.fix(sequence(pay("1"), pay("2"), pay("3")))
	h.reset(1, none, "")
	h.resolveAll()
	h.allow(numbers(2), nil, "")
	h.resolveAll()
	h.expect("completed", "pay(1) pay(2) pay(3)")
}

func TestAllStepsOfATurnMustBeAllowed(t *testing.T) {
	h := checked(t, pay("1"))
	h.fix(atOnce(pay("2"), pay("1"), pay("3")))
	h.reset(1, none, "")
	h.allow(numbers(1), nil, "")
	h.expect(fmt.Sprintf(unplanned, 3), "")
	if !strings.Contains(h.Run.Cause, "--new-keys 1,3") {
		t.Errorf("the cause is %s", h.Run.Cause)
	}
	h.allow(&workflow.StepSet{All: true}, nil, "")
	h.expect("running", "pay(2) pay(1) pay(3)")
	h.expectKeys(0, 1, 0, 3)
}

func TestTheCheckComparesTheKeysThatCodeSets(t *testing.T) {
	for is, want := range map[string]string{
		"a:order-1 a:order-1 a:order-1 a:order-2": "completed",
		"a:order-2 a:order-1":                     "completed",
		"a:order-1 a:order-3":                     fmt.Sprintf(unplanned, 2),
		"b:order-1":                               fmt.Sprintf(unplanned, 1),
		"a":                                       fmt.Sprintf(unplanned, 1),
	} {
		h := checked(t, fetches("a:order-1 a:order-1 a:order-2")...)
		h.resolveAll()
		h.fix(sequence(fetches(is)...))
		h.reset(1, none, "")
		h.resolveAll()
		if got := fmt.Sprintf("%s: %s", h.Run.Status, h.Run.Cause); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", is, got, want)
		}
	}
}

func TestARetryWithItsOwnKeyIsPlannedAndRejoins(t *testing.T) {
	for step, newKeys := range map[uint32]*workflow.StepSet{2: none, 1: {All: true}} {
		h := checked(t, fetches("a:order-1 a:order-1")...)
		h.resolve(1, "")
		h.reset(step, newKeys, "")
		if h.expect("running", "(a)"); !h.Run.Rejoins(step) {
			t.Errorf("step %d: the service may still be working on the discarded attempt", step)
		}
	}
}

func TestTheCheckOutlastsAContinueAsNew(t *testing.T) {
	h := checked(t, pay("1"))
	h.fix(func(r *guests.Run) abi.Record {
		if string(r.Start.Value) == "in" {
			return guests.Command(abi.RecordContinue, "", "", "next")
		}
		return sequence(pay("1"), pay("2"))(r)
	})
	h.reset(1, none, "")
	h.resolve(0, "")
	h.resolveAll()
	h.expect(fmt.Sprintf(unplanned, 2), "pay(1)")
	h.expectKeys(0, 0)
}

// A sleep until a date is shorter after the restart, so the upgrade overtakes it.
func TestEdition2PausesIfAResetHasLostTheOrder(t *testing.T) {
	h := newHost(t, nil)
	date := h.Now + 9
	h.deploy(edition2(func(r *guests.Run) abi.Record {
		upgrade, due := r.Step(guests.Wait("upgrade")), r.Step(guests.Sleep(max(date-r.Start.Time, 0)))
		r.Do(pay("plan" + string(r.Await(upgrade, due).Value)))
		return guests.End(r.Await(upgrade))
	}))
	h.Config.Ordered, h.Config.DerivedKeys = true, true
	h.start().Now = date
	h.resolve(2, "")
	h.resolve(3, "")
	h.Now++
	h.signal("upgrade", "+")
	h.expect("completed", "pay(plan)")
	for _, step := range []uint32{1, 3} { // a second reset does not lift the check
		h.reset(step, none, "")
		if h.expect(fmt.Sprintf(unplanned, 3), ""); h.values[workflow.ID{}][0] != 3 {
			t.Error("an older server cannot read the run")
		}
	}
}

func TestARepeatedContinueAsNewHasTheSameIDAndSeed(t *testing.T) {
	var ids []uint64
	var seeds [][]byte
	for attempt := range byte(2) {
		h := newHost(t, func(r *guests.Run) abi.Record {
			r.Do(guests.Wait("s"))
			return guests.Command(abi.RecordContinue, "", "", "")
		}).start()
		ids, seeds = append(ids, h.Run.ID), append(seeds, h.journal()[0].Event.Key)
		h.random.Seed([32]byte{attempt + 1})
		h.signal("s", "")
		h.resolve(0, "")
		ids, seeds = append(ids, h.Run.ID), append(seeds, h.journal()[0].Event.Key)
	}
	if ids[1] != ids[3] || ids[0] == ids[1] || !bytes.Equal(seeds[1], seeds[3]) || bytes.Equal(seeds[0], seeds[1]) {
		t.Errorf("got the IDs %x and the seeds %x", ids, seeds)
	}
}

func TestARestartOntoEdition3IsChecked(t *testing.T) {
	h := startEdition2(t, sequence(pay("10")))
	h.Config.Code = 1
	h.fix(sequence(pay("11")))
	h.reset(1, none, "")
	h.expect(fmt.Sprintf(unplanned, 1), "")
}

func TestAStepCannotGetAKeyThatItsCodeDoesNotSet(t *testing.T) {
	for _, c := range [][3]string{{"a:x", "a:y", "as written"}, {"a:x", "a", "as written"}, {"a", "a:x", "as written"}, {"a:x", "b:x", ""}} {
		h := checked(t, fetches(c[0])...)
		h.resolveAll()
		h.fix(sequence(fetches(c[1])...))
		h.reset(1, none, "")
		h.allow(nil, map[uint32]uint32{1: 1}, c[2])
		h.then(nil)
		if paused := h.Run.Status == workflow.Paused; paused != (c[2] != "") {
			t.Errorf("%v: the run is %s", c, h.Run.Status)
		}
	}
}
