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
