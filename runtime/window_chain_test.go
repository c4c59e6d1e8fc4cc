package runtime_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// forwardingWindows is like relayedWindows, but the key says what the fire handler and t/relay forward.
func forwardingWindows() runtimetest.Module {
	module := append(windowSums(nil), windowSums(nil)[1], runtimetest.Function{Type: "t/relay", States: []string{"last:json"}, Run: forwardByKey})
	module[2].Type, module[1].Run = "t/next", func(c *runtimetest.Call) error {
		if string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) != abi.HandlerFire {
			return module[2].Run(c)
		}
		var f struct {
			Timing window.Action
			Parts  []int
		}
		err := json.Unmarshal(c.Value, &f)
		switch {
		case c.Key == "fire on time" && f.Timing != window.OnTime, c.Key == "fire below 12" && f.Parts[0] >= 12:
		case c.Key == "self":
			c.Send("t/sum", "total", fmt.Append(nil, f.Parts[0]))
		default:
			c.Send("t/relay", c.Key, fmt.Append(nil, f.Parts[0], f.Timing))
		}
		return err
	}
	return module
}

func forwardByKey(c *runtimetest.Call) error {
	var n int
	var timing window.Action
	_, err := fmt.Sscan(string(c.Value), &n, &timing)
	last, _ := strconv.Atoi(string(c.States[0]))
	switch {
	case c.Key == "changed" && n == last, c.Key == "once" && last != 0, c.Key == "below 5" && n >= 5,
		c.Key == "below 12" && n >= 12, c.Key == "relay on time" && timing != window.OnTime:
		return err
	case c.Key == "changed", c.Key == "once", c.Key == "stores":
		c.Set(0, fmt.Append(nil, n))
	case c.Key == "difference":
		c.Set(0, fmt.Append(nil, n))
		n -= last
	case c.Key == "timer" && timing != window.Cleanup:
		c.Effect(abi.Op{Kind: abi.Later, Target: []byte("t/relay"), Key: []byte(c.Key), Delay: 1, Value: fmt.Append(nil, n, window.Cleanup)})
		return err
	}
	c.Send("t/next", "k", fmt.Append(nil, n))
	return err
}

// expectChainWarning checks that the job's last warning contains text, or that it has none if that is empty.
// codes are those of any other items.
func (j *windowJob) expectChainWarning(text string, codes ...string) {
	j.t.Helper()
	j.expect()
	if text != "" {
		codes = append(codes, "chained-windows")
	}
	if items := expectAttention(j.t, j.Cluster, codes...).Attention.Items(); text != "" && !strings.Contains(items[len(items)-1].Text, text) {
		j.t.Errorf("got %v, want %q", items, text)
	}
}

// The window fires early with 4 and 10, on time with 10, and, if it has lateness, late with 15.
func TestAChainedTotalIsRightOrHasAWarning(t *testing.T) {
	early := abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Early: 500}
	late, session := early, abi.Windows{Kind: abi.WindowSession, Size: 9, Early: 500}
	late.Lateness = 50
	for _, test := range []struct {
		key            string
		windows        abi.Windows
		edition, total int
		warning        string
	}{
		{"fire on time", late, 1, 10, ""},
		{"difference", tumblingOf10(50), 1, 15, ""},
		{"all", late, 1, 39, "declare edition 2"},
		{"fire on time", late, 2, 10, ""},
		{"changed", early, 2, 10, ""},
		{"changed", late, 2, 15, ""},
		{"changed", session, 2, 10, ""},
		{"stores", early, 2, 10, ""},
		{"stores", session, 2, 10, ""},
		{"below 5", early, 2, 0, ""},
		{"below 12", late, 2, 0, ""},
		{"fire below 12", late, 2, 10, "outdated result"},
		{"relay on time", late, 2, 0, "may lack a result"},
		{"once", early, 2, 0, "may lack a result"},
		{"once", session, 2, 0, "may lack a result"},
		{"difference", late, 2, 5, "not differences"},
		{"timer", late, 2, 39, "through a workflow or a timer"},
	} {
		t.Run(test.key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := &windowJob{Cluster: start(t, forwardingWindows()), t: t}
				job := j.relayed(test.windows)
				if test.edition == 2 {
					inEdition2(job)
				}
				j.Deploy(job)
				for _, record := range []string{"80 4", "81 6"} {
					j.send(test.key, record)
					j.expect()
				}
				if test.windows.Lateness > 0 {
					j.watermark(90)
					j.expect()
					time.Sleep(time.Minute) // the tasks become idle
					j.send(test.key, "82 5")
					j.expect()
				}
				j.watermark(1000)
				if test.total > 0 {
					j.expect(fmt.Sprint("k 0-100/0 ", test.total))
				}
				j.expectChainWarning(test.warning)
			})
		})
	}
}

func TestAWindowThatSendsToItselfHasAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, forwardingWindows()), t: t}
		j.Deploy(inEdition2(j.relayed(tumblingOf10(50))))
		j.send("self", "5 10")
		j.watermark(100)
		j.expect("total late 10")
		j.expectChainWarning("cannot wait for itself", "late-records")
	})
}

func TestAWindowThatFiresInBothEditionsHasAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, forwardingWindows()), t: t}
		j.Deploy(j.relayed(tumblingOf10(50)))
		j.send("all", "5 10", "15 1")
		j.watermark(10)
		j.expectChainWarning("")
		j.Crash()
		j.Start()
		running(t, j.Cluster, "job")
		j.Deploy(inEdition2(j.relayed(tumblingOf10(50))))
		j.watermark(20)
		j.expectChainWarning("")
		j.send("all", "6 5")
		j.expectChainWarning("in edition 1")
	})
}
