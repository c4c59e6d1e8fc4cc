package workflow_test

import (
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func TestAnExactReplayComparesTheKeysThatWereSent(t *testing.T) {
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
		name, sent, now string
		exact           bool
	}{
		{"no key", "", "", true},
		{"same key", "a", "a", true},
		{"another key", "a", "b", false},
		{"added key", "", "a", false},
		{"removed key", "a", "", false},
		{"long key with another end", long + "a", long + "b", false},
	} {
		h := newHost(t, fetch(test.sent, "1.0")).start()
		journal, err := workflow.ReadJournal(&h.Run, h.Get)
		if err != nil {
			t.Fatal(err)
		}
		h.deploy(fetch(test.now, "2.0"))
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
