package workflow_test

import (
	"errors"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func TestAnExactReplayComparesTheKeysAndHeadersThatWereSent(t *testing.T) {
	fetch := func(key, client string) body {
		c := guests.Command(abi.RecordRequest, "", "https://bank.example/pay", "9")
		c.Ext = abi.AppendHeader(nil, "user-agent", client)
		if key != "" {
			c.Ext = abi.AppendHeader(c.Ext, "Idempotency-Key", key)
		}
		return sequence(c)
	}
	long := strings.Repeat("k", 300)
	for _, test := range []struct {
		name, sent, now, client string
		exact                   bool
	}{
		{"no key", "", "", "1.0", true},
		{"same key", "a", "a", "1.0", true},
		{"another header", "a", "a", "2.0", false},
		{"another key", "a", "b", "1.0", false},
		{"added key", "", "a", "1.0", false},
		{"removed key", "a", "", "1.0", false},
		{"long key with another end", long + "a", long + "b", "1.0", false},
	} {
		h := newHost(t, fetch(test.sent, "1.0"))
		h.Config.Code = 1
		h.start()
		journal, err := workflow.ReadJournal(&h.Run, h.Get)
		if err != nil {
			t.Fatal(err)
		}
		h.deploy(fetch(test.now, test.client))
		if err := workflow.Replay(&h.Run, journal, h.activate); err != nil {
			t.Errorf("%s: an ordinary replay fails: %v", test.name, err)
		}
		if err := workflow.ReplayExactly(nil, &h.Run, journal, h.activate); (err == nil) != test.exact {
			t.Errorf("%s: got %v", test.name, err)
		}
	}
}

func TestTheCodeOfARunIsStoredUntilItContinuesAsNew(t *testing.T) {
	h := newHost(t, func(r *guests.Run) abi.Record {
		r.Do(guests.Wait("a"))
		return guests.Command(abi.RecordContinue, "", "", "")
	})
	h.Config.Code = 7
	h.start()
	h.Config.Code, h.Config.Versions = 9, []uint32{2}
	h.Stay(7, 9)
	h.then(nil)
	golden(h, "testdata/running-v5-code.hex")
	if h.Run.Code != 7 || h.Run.Tried != 9 {
		t.Fatalf("got %+v", h.Run)
	}
	h.signal("a", "")
	h.resolve(0, "")
	if r := h.Run; r.Generation != 1 || r.Code != 9 || r.Tried != 0 || r.Version != 2 {
		t.Errorf("got %+v", r)
	}
}

// drawing returns code that draws the given numbers of random values before its three requests.
func drawing(draws ...uint32) body {
	return func(r *guests.Run) abi.Record {
		for _, r.Draws = range draws {
			r.Do(pay("1"))
		}
		return guests.Return("")
	}
}

func TestAnExactReplayComparesTheDrawsOfEachTurn(t *testing.T) {
	for _, test := range []struct {
		name     string
		code     uint64
		was, now body
		step     uint32 // of the divergence
	}{
		{"same draws", 1, drawing(1, 2, 0), drawing(1, 2, 0), 0},
		{"a draw after the last wait", 1, drawing(1, 2, 0), drawing(1, 2, 1), 0},
		{"added draw", 1, drawing(1, 2, 0), drawing(1, 3, 0), 2},
		{"removed draw", 1, drawing(1, 2, 0), drawing(0, 2, 0), 1},
		{"moved draw", 1, drawing(1, 2, 0), drawing(2, 1, 0), 1},
		{"no record and no draws", 0, drawing(0, 0, 0), drawing(0, 0, 1), 0},
		{"no record", 0, drawing(0, 1, 0), drawing(0, 1, 0), 2},
	} {
		h := newHost(t, test.was)
		h.Config.Code = test.code
		h.start()
		h.resolve(1, "")
		if format := h.Get(workflow.ID{Kind: workflow.Journal, Number: 1})[0]; test.code == 0 && format != 2 {
			t.Errorf("%s: older servers cannot read an entry of format %d", test.name, format)
		}
		journal, err := workflow.ReadJournal(&h.Run, h.Get)
		if err != nil {
			t.Fatal(err)
		}
		h.deploy(test.now)
		if err := workflow.Replay(&h.Run, journal, h.activate); err != nil {
			t.Errorf("%s: an ordinary replay fails: %v", test.name, err)
		}
		err = workflow.ReplayExactly(nil, &h.Run, journal, h.activate)
		if d, ok := errors.AsType[*workflow.Divergence](err); (err == nil) != (test.step == 0) || ok && d.Step != test.step {
			t.Errorf("%s: got %v, want a divergence at step %d", test.name, err, test.step)
		}
	}
}

func TestDrawsAreStoredAndSurviveAReset(t *testing.T) {
	h := newHost(t, drawing(1, 2, 0))
	h.Config.Code, h.Config.DerivedKeys = 7, true
	h.start()
	h.resolve(1, "")
	golden(h, "testdata/running-v5-draws.hex")
	h.resolve(2, "")
	h.deploy(drawing(1, 5, 0))
	h.reset(3, none, "")
	journal, err := workflow.ReadJournal(&h.Run, h.Get)
	if err == nil {
		err = workflow.ReplayExactly(nil, &h.Run, journal, h.activate)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestThePlanOfARestartFollowsTheEditionOfTheCode(t *testing.T) {
	fetch := guests.Command(abi.RecordRequest, "", "https://bank.example/pay", "9")
	fetch.Ext = abi.AppendHeader(nil, "Idempotency-Key", "3f2c8a9e-5b1d-4c7a-9e21-7d6b0a4f8c13")
	h := newHost(t, sequence(pay("1"), fetch))
	h.Config.Ordered, h.Config.DerivedKeys = true, true
	h.start()
	h.resolveAll()
	for step, pauses := range map[uint32]bool{1: true, 2: false} {
		how := workflow.Repair{ToStep: step, NewKeys: none, Run: h.Run.ID, Edition: abi.Edition3}
		notes := strings.Join(how.Plan(&h.Run, nil, h.Get, h.Now, 0).Notes, " ")
		if strings.Contains(notes, "The run pauses") != pauses || strings.Contains(notes, "it gets a new key") == pauses {
			t.Errorf("to step %d: %s", step, notes)
		}
	}
}
