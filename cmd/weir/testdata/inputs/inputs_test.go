package inputs

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

func init() {
	put := func(egress, prefix string) func(*weir.Call, string) error {
		return func(c *weir.Call, value string) error {
			c.Egress(egress).PutString(c.Key(), prefix+value)
			return nil
		}
	}
	weir.Edition(3)
	weir.Handle("t/log", put("out", ""))
	weir.Handle("t/log#named", put("out", "named "))
	weir.Handle("t/tick", put("ticks", ""))
	weir.Handle("t/time", func(c *weir.Call, _ string) error { return put("out", "")(c, fmt.Sprint(c.EventTime().UnixMilli())) })
	weir.FlatMapStep("t/split", func(line string) ([]string, error) { return strings.Fields(line), nil })
	weir.HandleWorkflow("t/flow", func(wf *weir.Workflow, value string) (string, error) {
		wf.Emit("out", wf.Key(), value)
		return "", nil
	})
}

func TestTopicsAndSchedules(t *testing.T) {
	h := weirtest.New(t)
	h.Load("module.yaml")
	h.Deliver("orders-eu", "ann", "1")
	h.Deliver("lines", "bob", "a b")
	h.Deliver("paid", "k", `{"paid":false,"by":"al","at":1}`)
	h.Deliver("paid", "k", `{"paid":true,"by":"cy","at":1700000000000}`)
	for _, out := range []*weirtest.Outcome{h.Deliver("paid", "k", `{"paid":true,"at":1700000000000}`), h.DeliverTombstone("paid", "k")} {
		if err := out.Err(); !strings.Contains(fmt.Sprint(err), "invalid record for ingress second") {
			t.Errorf("an invalid record: %v", err)
		}
	}
	h.Deliver("tagged", "k", "", weirtest.Header{Name: "user", Value: "dee"})
	h.Advance(time.Hour)
	h.Advance(3 * time.Hour)
	var got strings.Builder
	for _, r := range h.Egress("out") {
		fmt.Fprintf(&got, "%s: %s\n", r.Key, r.Bytes)
	}
	if want, _ := os.ReadFile("want.txt"); got.String() != string(want) || len(h.Egress("ticks")) != 4*360 {
		t.Errorf("got %d ticks, failures %v and\n%s", len(h.Egress("ticks")), h.Failures(), &got)
	}
}
