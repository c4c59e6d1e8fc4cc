package integration_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// relayDiary appends the word of a message "ROUTE KEY WORD" to the state of KEY, after a detour.
func relayDiary() runtimetest.Module {
	handlers := []functions.HandlerSpec{{Name: "done", Access: "internal"}}
	return runtimetest.Module{{Type: "t/diary", States: []string{"text", "asked"}, Handlers: handlers, Run: func(c *runtimetest.Call) error {
		switch m := strings.Fields(string(c.Value)); m[0] {
		case "send":
			c.Send("t/diary", m[1], []byte(m[2]))
		case "soon":
			c.SendLater("t/diary", m[1], []byte(m[2]), 20, "")
		case "later":
			c.SendLater("t/diary", m[1], []byte(m[2]), 3000, "")
		case "call":
			c.Set(1, slices.Clone(c.Value))
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")})
		case "r": // the result
			m = strings.Fields(string(c.States[1]))
			c.Send("t/diary", m[1], []byte(m[2]))
		default:
			c.Set(0, append(slices.Clone(c.States[0]), c.Value...))
			c.Put("out", c.Key, c.Value)
		}
		return nil
	}}}
}

func TestAReplayKeepsTheOrderAcrossKeysTasksAndPartitions(t *testing.T) {
	for _, tasks := range [][2]int{{1, 1}, {3, 3}, {1, 3}, {3, 2}} {
		t.Run(fmt.Sprint(tasks), func(t *testing.T) {
			replayTest(t, func(r *replayer) {
				r.Modules["relay"] = relayDiary()
				r.deploy("relay", tasks[0])
				r.point = r.keep()
				want := r.relayWords(40)
				r.has("log", want)
				r.deploy("relay", tasks[1])
				request := r.request(replayplan.Input{})
				request.KeepCode = true
				for range 2 {
					r.ok(r.Jobs.Restore(r.t.Context(), "job", request))
					r.has("log", want)
					r.counts("output", r.Broker.Count("out"), 1+strings.Count(want, ","))
				}
			})
		})
	}
}

// relayWords sends a word to the key "log" every 2 s, as a record and as a request in turn, through random
// keys and routes. It returns the words in their order of arrival.
func (r *replayer) relayWords(n int) string {
	random, bySecond := rand.New(rand.NewPCG(1, 2)), make([]string, 2*n+3)
	for i := range n {
		route, key, word := []string{"send", "soon", "later", "call"}[random.IntN(4)], fmt.Sprint("k", random.IntN(9)), fmt.Sprint(i, ",")
		bySecond[2*i+map[string]int{"later": 3}[route]] = word
		next := time.After(2 * time.Second)
		if i%2 == 0 {
			r.Broker.Produce("in", key, []byte(route+" log "+word))
		} else {
			r.Call("t/diary", key, route+" log "+word)
		}
		<-next
	}
	return strings.Join(bySecond, "")
}

func TestAReplayKeepsARecordBeforeTheInputOfALaterAttempt(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "+b")
		r.Crash()
		r.Start()
		r.Ready()
		time.Sleep(time.Second)
		r.write("ann", "c")
		r.replay(replayplan.Input{})
		r.has("ann", "abc")
	})
}

func TestAReplayWaitsForTheCodeOfARun(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		u := undoer{c.Cluster, t}
		for _, digest := range []string{"a.3", "b.3"} {
			job := c.version(digest)
			job.RestorePoints.KeepInput = true
			c.Deploy(job)
			c.post(digest, "", "202")
		}
		request := jobmanager.RestoreRequest{At: u.keep()}
		request.RepeatedOutput = "skip"
		c.post("a.3/signal.go", "continue x", "202") // the next generation emits again
		time.Sleep(time.Minute)
		before := c.Broker.Count("out")
		c.ok(c.Jobs.Restore(t.Context(), "job", request))
		c.endsOn("a.3", "b.3")
		time.Sleep(time.Second)
		if after := c.Broker.Count("out"); before != 3 || after != 3 {
			t.Errorf("%d records before the replay and %d after it, want 3", before, after)
		}
	})
}
