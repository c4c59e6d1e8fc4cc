package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestARunKeepsTheEventTimeOfItsStart(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		for _, version := range []string{"v1", "v2"} {
			c.Modules[version][0].Run = func(call *runtimetest.Call) error {
				if call.Key == "lock" {
					return scriptedCallee(call)
				}
				call.Put("out", call.Key, fmt.Append(nil, call.Key, " ", call.Time))
				return nil
			}
		}
		c.Deploy(c.job("v1", "t/flow"))
		out := &windowJob{Cluster: c.Cluster, t: t}
		c.post("k/signal.early", "", "202")
		c.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte("k"), Time: time.UnixMilli(77), Value: []byte(
			"wait early; send t/f start; wait a; call t/f signal; call t/f lock hold; send t/f reply; " +
				"sleep; send t/f resume; wait a; call t/flow child send t/f child; sleep; send t/f timer")})
		out.expect("start 77")
		c.post("k", "another start", "202")
		c.post("k/signal.a", "", "202")
		out.expect("signal 77")
		c.Call("t/f", "lock", "complete")
		out.expect("reply 77")

		c.Deploy(c.job("none", "t/f")) // pauses the run after its sleep
		time.Sleep(2 * time.Minute)
		c.Deploy(c.job("v2", "t/flow"))
		c.post("k/resume", "", "202")
		out.expect("resume 77")

		c.Crash()
		c.Start()
		c.Ready()
		c.post("k/signal.a", "", "202")
		c.post("k/result", "", "200")
		out.expect("child 77", "timer 77")
	})
}
