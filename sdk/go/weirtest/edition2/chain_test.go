// Package edition2_test has its own directory because an edition applies to a whole test binary.
package edition2_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

var refusal = regexp.MustCompile(`^(t/total cannot add|t/flow cannot start with) this result of t/`)

func sum(name string, windows weir.Windows, fire func(*weir.Call, weir.Window, int64)) {
	weir.HandleWindow(name, windows, weir.Aggregation[int64, int64]{
		Add:   func(_ *weir.Call, sum, n int64) (int64, error) { return sum + n, nil },
		Merge: func(a, b int64) int64 { return a + b },
		Fire:  func(c *weir.Call, w weir.Window, sum int64) error { fire(c, w, sum); return nil },
	})
}

func init() {
	const ms = time.Millisecond
	weir.Edition(2)
	relay := func(c *weir.Call, _ weir.Window, n int64) { c.SendJSON("t/relay", c.Key(), n) }
	sum("t/tumbling", weir.Tumbling(10*ms).AllowedLateness(50*ms).FireEarly(5*ms), relay)
	sum("t/session", weir.Session(10*ms).AllowedLateness(50*ms).FireEarly(5*ms), relay)
	sum("t/ontime", weir.Tumbling(10*ms).AllowedLateness(50*ms).FireEarly(5*ms), func(c *weir.Call, w weir.Window, n int64) {
		if w.Timing == weir.OnTime {
			relay(c, w, n)
		}
	})
	to := func(target string) func(*weir.Call, weir.Window, int64) {
		return func(c *weir.Call, _ weir.Window, n int64) { c.SendJSON(target, c.Key(), n) }
	}
	early := weir.Tumbling(10 * ms).FireEarly(5 * ms)
	sum("t/early", early, to("t/difference"))
	sum("t/shown", early.AllowedLateness(50*ms), to("t/count"))
	sum("t/stored", early.AllowedLateness(50*ms), to("t/store"))
	sum("t/flowing", early, func(c *weir.Call, _ weir.Window, n int64) { c.SendJSON("t/flow", fmt.Sprint(n%10), n) })
	sum("t/repeating", early, func(c *weir.Call, _ weir.Window, n int64) { c.SendJSON("t/changed", fmt.Sprint(n/10), n) })
	last := weir.Int64("last")
	weir.Handle("t/changed", func(c *weir.Call, n int64) error {
		if last.Get(c) == 0 && n > 4 {
			c.SendJSON("t/total", "1", n)
		}
		last.Set(c, n)
		return nil
	}, last)
	weir.Handle("t/difference", func(c *weir.Call, n int64) error {
		c.SendJSON("t/total", "0", n-last.Get(c))
		last.Set(c, n)
		return nil
	}, last)
	weir.Handle("t/count", func(c *weir.Call, _ int64) error {
		last.Set(c, last.Get(c)+1)
		c.Egress("out").PutString(c.Key(), fmt.Sprint(c.Key(), " ", last.Get(c)))
		return nil
	}, last)
	weir.Handle("t/store", func(c *weir.Call, n int64) error {
		last.Set(c, n)
		c.SendJSON("t/relay", c.Key(), n)
		return nil
	}, last)
	weir.HandleWorkflow("t/flow", func(w *weir.Workflow, n int64) (int64, error) {
		w.Send("t/total", "0", n)
		return n, nil
	})
	weir.Handle("t/relay", func(c *weir.Call, n int64) error {
		if n < 100 {
			c.SendJSON(map[string]string{"k": "t/total", "last": "t/last"}[c.Key()], fmt.Sprint(n%2), n)
		}
		return nil
	})
	emit := func(c *weir.Call, _ weir.Window, n int64) {
		c.Egress("out").PutString(c.Key(), fmt.Sprint(c.Key(), " ", n))
	}
	sum("t/total", weir.Tumbling(100*ms), emit)
	weir.HandleFullWindow("t/final", early.AllowedLateness(80*ms), weir.FullWindow[int64]{
		Final: func(c *weir.Call, _ weir.Window, all []int64) error {
			c.SendJSON("t/store", "last", all[0]+all[1])
			return nil
		},
	})
	sum("t/last", weir.Tumbling(100*ms), emit)
}

func TestChainedWindowsAndLateRecords(t *testing.T) {
	script, err := os.ReadFile("../../../window/testdata/chains.txt")
	if err != nil {
		t.Fatal(err)
	}
	h := weirtest.New(t)
	for line := range strings.Lines(string(script)) {
		parts, records, late := strings.Split(strings.TrimSpace(line), " | "), len(h.Egress("out")), len(h.LateRecords())
		failures := len(h.Failures())
		var step string
		var at, value int64
		_, _ = fmt.Sscan(parts[0], &step, &at, &value) // only messages have a value
		switch step {
		case "#":
		case "advance":
			h.Advance(time.Duration(at) * time.Millisecond)
		case "watermark":
			h.AdvanceWatermark(time.UnixMilli(at))
		default:
			h.SetEventTime(time.UnixMilli(at))
			h.Invoke(step, "k", value)
		}
		var got []string
		for _, r := range h.Egress("out")[records:] {
			got = append(got, r.String())
		}
		for _, r := range h.LateRecords()[late:] {
			got = append(got, "late "+r.String())
		}
		if all := h.Failures(); len(all) > failures && refusal.MatchString(all[failures].Text) {
			got = append(got, "refused")
		}
		if !slices.Equal(got, parts[1:]) {
			t.Fatalf("%s: got %q, want %q", parts[0], got, parts[1:])
		}
	}
}
