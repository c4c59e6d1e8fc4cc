package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// The crash comes while most segments are still unread.
func TestARestoreSkipsTheOutputOfTheMessagesThatItsPointHadSpilled(t *testing.T) {
	const messages = 3000
	replayTest(t, func(r *replayer) {
		configure := r.Configure
		r.Configure = func(c *taskmanager.Config) {
			configure(c)
			c.Spill.Memory = 4096
		}
		r.Modules["flood"] = runtimetest.Module{{Type: "t/diary", States: []string{"text"}, Run: func(c *runtimetest.Call) error {
			if string(c.Value) != "flood" {
				time.Sleep(10 * time.Millisecond)
				c.Put("out", c.Key, c.Value)
				return nil
			}
			for i := range messages {
				c.Send("t/diary", fmt.Sprint(i), []byte("m"))
			}
			return nil
		}}}
		r.deploy("flood", 1)
		r.crash()
		r.write("ann", "+flood")
		for r.Broker.Count("out") == 1 {
			time.Sleep(100 * time.Millisecond)
		}
		r.point = r.keep()
		time.Sleep(5 * time.Minute)
		r.counts("output", r.Broker.Count("out"), 1+messages)

		for _, crashes := range []bool{false, true} {
			go r.Jobs.Restore(r.t.Context(), "job", r.request(replayplan.Input{}))
			if time.Sleep(5 * time.Second); crashes {
				r.crash()
			}
			time.Sleep(5 * time.Minute)
			r.counts("output", r.Broker.Count("out"), 1+messages)
		}
	})
}
