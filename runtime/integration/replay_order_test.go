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

var eventEpoch = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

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
		case "at":
			c.SendAt("t/diary", m[1], []byte(m[2]), eventEpoch.Add(time.Minute).UnixMilli(), "")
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

func TestAReplayKeepsTheOrderWithinALongCheckpointAfterARescale(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.Modules["relay"], r.adjust = relayDiary(), func(job *functions.Job) { job.Checkpoints.Interval = 20 * time.Second }
		r.deploy("relay", 3)
		r.point = r.keep()
		for i := range 9 {
			r.Broker.Produce("in", fmt.Sprint("k", i), fmt.Append(nil, "later log ", i))
			time.Sleep(time.Second)
		}
		r.has("log", "012345678")
		r.deploy("relay", 1)
		request := r.request(replayplan.Input{})
		request.KeepCode = true
		r.ok(r.Jobs.Restore(r.t.Context(), "job", request))
		r.has("log", "012345678")
	})
}

// orderTest runs a test of the good diary with one task and with several.
func orderTest(t *testing.T, prepare, test func(*replayer)) {
	for _, tasks := range []int{1, 3} {
		replayTest(t, func(r *replayer) {
			prepare(r)
			r.deploy("good", tasks)
			r.write("other", "z")
			r.point = r.keep()
			test(r)
		})
	}
}

func (r *replayer) hasAgain(key, want string) {
	r.t.Helper()
	for range 2 {
		r.has(key, want)
		r.replay(replayplan.Input{})
	}
	r.has(key, want)
}

func TestAReplayHoldsTheResultOfACallThatWasSlow(t *testing.T) {
	orderTest(t, func(r *replayer) { r.latency.Store(int64(3400 * time.Millisecond)) }, func(r *replayer) {
		r.write("ann", "call timer b +c d")
		r.latency.Store(int64(time.Hour))
		r.write("bob", "call e")
		r.latency.Store(0)
		r.hasAgain("ann", "abtcrd")
		r.has("bob", "er")
	})
}

func TestAReplayHasTheRunsOfASchedule(t *testing.T) {
	s := schedule("hourly", "0 * * * *", "t/diary")
	s.Key, s.Value = "ann", "s"
	add := func(job *functions.Job) { job.Schedules = []functions.Schedule{s} }
	orderTest(t, func(r *replayer) { r.adjust = add }, func(r *replayer) {
		for _, word := range []string{"b", "+c"} {
			r.write("ann", word)
			time.Sleep(time.Hour)
		}
		r.write("ann", "d")
		r.hasAgain("ann", "abscsd")
		r.counts("output", r.Broker.Count("out"), 7)
	})
}

func TestAReplayRepeatsTheWatermarks(t *testing.T) {
	orderTest(t, func(r *replayer) {
		r.Modules["good"] = relayDiary()
		r.Modules["good"][0].EventTime = &functions.EventTimeSpec{}
		r.adjust = func(job *functions.Job) { job.Ingresses[0].Watermark = functions.Watermark{IdleTimeout: time.Second} }
	}, func(r *replayer) {
		for i, value := range []string{"at ann t", "b", "c", "d"} { // the other partition is idle
			at := eventEpoch.Add(time.Duration(i) * 40 * time.Second)
			r.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte("ann"), Value: []byte(value), Time: at})
			time.Sleep(3 * time.Second)
		}
		r.write("ann", "e")
		r.hasAgain("ann", "abctde")
	})
}

func TestAReplayKeepsTheResultOfAFastCallAmongRecords(t *testing.T) {
	orderTest(t, func(*replayer) {}, func(r *replayer) {
		r.write("ann", "+b +call +c +call +d +e")
		r.hasAgain("ann", "abrcrde")
	})
}

func TestAPointAfterADeploymentHasTheNewVersion(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.point = r.keep() // the bad version has had no input
		r.write("ann", "b")
		r.hasAgain("ann", "aB")
	})
}
