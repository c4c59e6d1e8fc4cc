package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// forwardingWindows is like relayedWindows, but the key says what the fire handler and t/relay forward.
// A key that starts with "final" is sent only from the final callback.
func forwardingWindows() runtimetest.Module {
	module := append(windowSums(nil), windowSums(nil)[1],
		runtimetest.Function{Type: "t/relay", States: []string{"last:json"}, Run: forwardByKey},
		runtimetest.Workflow("t/flow", (&guests.Guest{Body: scriptedRun}).Activate))
	module[2].Type, module[1].Run = "t/next", func(c *runtimetest.Call) error {
		if string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) != abi.HandlerFire {
			return module[2].Run(c)
		}
		var f struct {
			Timing window.Action
			Start  int
			Parts  []int
		}
		sum, err := 0, json.Unmarshal(c.Value, &f)
		for _, part := range f.Parts {
			sum += part
		}
		switch key, final := strings.CutPrefix(c.Key, "final "); {
		case final != (f.Timing == window.Cleanup), key == "fire on time" && f.Timing != window.OnTime, key == "fire below 12" && sum >= 12:
		case key == "self":
			c.Send("t/sum", "total", fmt.Append(nil, sum))
		case key == "flow from":
			if sum >= 12 {
				c.Send("t/flow", fmt.Sprint(f.Start), fmt.Append(nil, "send t/next k ", sum))
			}
		case key == "one run":
			c.Send("t/flow", fmt.Sprint(f.Start), fmt.Append(nil, "wait ", sum))
		case key == "workflow":
			c.Send("t/flow", fmt.Sprint(sum, f.Timing), fmt.Append(nil, "sleep; send t/next k ", sum))
		default:
			c.Send("t/relay", key, fmt.Append(nil, sum, f.Timing))
		}
		return err
	}
	return module
}

func forwardByKey(c *runtimetest.Call) error {
	const ownTimer = 9
	var n int
	var timing window.Action
	_, err := fmt.Sscan(string(c.Value), &n, &timing)
	last, _ := strconv.Atoi(string(c.States[0]))
	if relay := suppressingRelays[strings.TrimRight(c.Key, "0123456789")]; relay != nil {
		return errors.Join(err, relay(c, n, last, timing))
	}
	if slices.Contains([]string{"stores", "difference", "stores and emits", "stored timer", "difference from 12", "sink"}, c.Key) {
		c.Set(0, fmt.Append(nil, n))
	}
	switch {
	case c.Key == "changed" && n == last, c.Key == "once" && last != 0, c.Key == "below 5" && n >= 5, c.Key == "difference from 12" && n < 12,
		c.Key == "below 12" && n >= 12, c.Key == "relay on time" && timing != window.OnTime:
		return err
	case c.Key == "changed", c.Key == "once":
		c.Set(0, fmt.Append(nil, n))
	case strings.HasPrefix(c.Key, "difference"):
		n -= last
	case c.Key == "stores and emits":
		c.Put("out", "k", nil)
	case c.Key == "sink" && n == last:
		return errors.New("a repeated value")
	case c.Key == "sink":
		c.Put("out", "k", fmt.Append(nil, "after ", last, ": ", n))
		return err
	case strings.HasSuffix(c.Key, "timer") && timing != ownTimer:
		c.SendLater("t/relay", c.Key, fmt.Append(nil, n, ownTimer), 1, map[string]string{"named timer": "t"}[c.Key])
		return err
	}
	c.Send("t/next", c.Key, fmt.Append(nil, n))
	return err
}

func newChainJob(t *testing.T) *windowJob {
	return &windowJob{Cluster: start(t, forwardingWindows()), t: t}
}

// forwarding returns a job of forwardingWindows.
func (j *windowJob) forwarding(edition int, w abi.Windows) *functions.Job {
	job := j.relayed(w)
	if job.Modules[0].Time = time.Second; edition == 2 {
		inEdition2(job)
	}
	return job
}

// step sends records, or advances the watermark if a record has no value, and waits after each.
func (j *windowJob) step(key string, records ...string) {
	for _, record := range records {
		if at, err := strconv.Atoi(record); err == nil {
			j.watermark(at)
		} else {
			j.send(key, record)
		}
		time.Sleep(5 * time.Second)
	}
}

func (j *windowJob) restart() {
	j.Crash()
	j.Start()
	running(j.t, j.Cluster, "job")
}

// expectRefusals checks the values of all dead letters, and that their causes contain text.
func (j *windowJob) expectRefusals(text string, values ...string) {
	j.t.Helper()
	var got []string
	for _, r := range j.Broker.Records("dead") {
		got = append(got, string(r.Value))
		if cause := r.Headers[taskmanager.LetterCause]; !strings.Contains(cause, text) || !strings.Contains(cause, "cannot add this result of t/sum") {
			j.t.Errorf("got the cause %q, want %q", cause, text)
		}
	}
	slices.Sort(got)
	if slices.Sort(values); !slices.Equal(got, values) {
		j.t.Errorf("got the dead letters %q, want %q", got, values)
	}
}

var (
	earlyOf10 = abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Early: 500}
	lateOf10  = abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Early: 500, Lateness: 50}
)

func withFinal(w abi.Windows) abi.Windows {
	w.Final = true
	return w
}

// The window fires early with 4 and 10, on time with 10, and, if it has lateness, late with 15.
func TestAChainedTotalIsRightOrRefused(t *testing.T) {
	early, late, session := earlyOf10, lateOf10, abi.Windows{Kind: abi.WindowSession, Size: 9, Early: 500}
	for _, test := range []struct {
		key            string
		windows        abi.Windows
		edition, total int
		problem        string // a warning in edition 1, and otherwise the cause of the refused values
		refused        string
	}{
		{"fire on time", late, 1, 10, "", ""},
		{"difference", tumblingOf10(50), 1, 15, "declare edition 2", ""},
		{"all", late, 1, 39, "declare edition 2", ""},
		{"timer", late, 1, 39, "declare edition 2", ""},
		{"workflow", early, 1, 24, "declare edition 2", ""},
		{"final all", withFinal(late), 1, 15, "", ""},
		{"fire on time", late, 2, 15, "", ""},
		{"changed", early, 2, 10, "", ""},
		{"changed", late, 2, 15, "", ""},
		{"changed", session, 2, 10, "", ""},
		{"stores", early, 2, 10, "", ""},
		{"stores", session, 2, 10, "", ""},
		{"below 5", early, 2, 0, "", ""},
		{"below 12", late, 2, 0, "", ""},
		{"fire below 12", late, 2, 0, "", ""},
		{"relay on time", late, 2, 15, "", ""},
		{"once", early, 2, 10, "", ""},
		{"once", session, 2, 10, "", ""},
		{"difference", late, 2, 15, "", ""},
		{"timer", late, 2, 15, "", ""},
		{"all", withFinal(late), 2, 15, "", ""},
		{"named timer", late, 2, 0, "timer with a token", "4 10 10 15 15"},
		{"stored timer", early, 2, 0, "t/relay has changed its state", "4 10 10 10"},
		{"difference from 12", late, 2, 0, "t/relay has changed its state", "5"},
		{"workflow", early, 2, 0, "the workflow t/flow", "4 10 10"},
		{"workflow", late, 2, 0, "the workflow t/flow", "4 10 10 15"},
		{"final workflow", withFinal(late), 2, 15, "", ""},
		{"final stored timer", withFinal(early), 2, 10, "", ""},
		{"final difference from 12", withFinal(late), 2, 15, "", ""},
	} {
		t.Run(test.key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newChainJob(t)
				j.Deploy(j.forwarding(test.edition, test.windows))
				j.step(test.key, "80 4", "81 6", "90")
				j.restart()
				if test.windows.Lateness > 0 {
					j.step(test.key, "82 5", "139")
				}
				time.Sleep(2 * time.Minute)
				j.watermark(1000)
				if key := strings.TrimPrefix(test.key, "final "); test.total > 0 {
					j.expect(fmt.Sprint(strings.Replace(key, "workflow", "k", 1), " 0-100/0 ", test.total))
				}
				j.expect()
				j.expectRefusals(test.problem, strings.Fields(test.refused)...)
				switch {
				case test.problem == "":
					expectAttention(t, j.Cluster)
				case test.edition == 1:
					expectAttention(t, j.Cluster, "chained-windows")
					j.expectLogged(0, "cannot add")
				}
			})
		})
	}
}

func TestAFunctionWithStateAndOutputGetsEveryFiringAndIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(2, tumblingOf10(50)))
		j.step("stores and emits", "80 10", "90", "82 5", "1000")
		j.expect("", "")
		j.expectRefusals("from the Final callback of t/sum", "10", "15", "15")
	})
}

// The pass fails in t/relay, which rejects a repeated value.
func TestAJobWithoutAChainDoesNotSeeTheFinalPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(2, tumblingOf10(50)))
		j.step("sink", "80 10", "90", "82 5", "1000", "1005 1", "2000")
		j.expect("after 0: 10", "after 10: 15", "after 15: 1")
		expectAttention(t, j.Cluster)
		j.expectLogged(0, "failed")
	})
}

// Each kind of relay is a key. The reference is a second job whose window fires once.
func TestChainedTotalsMatchThoseOfAWindowThatFiresOnce(t *testing.T) {
	keys := []string{"all", "stores", "changed", "once", "difference", "below 12", "fire below 12", "relay on time", "fire on time", "timer", "final all"}
	run := func(t *testing.T, w abi.Windows, seed uint64, faults bool) (out []string) {
		synctest.Test(t, func(t *testing.T) {
			j, random := newChainJob(t), rand.New(rand.NewPCG(seed, 1))
			j.Deploy(j.forwarding(2, w))
			for round := range 10 {
				for range 40 {
					j.send(keys[random.IntN(len(keys))], fmt.Sprint(260+35*round-random.IntN(170), " ", 1+random.IntN(6)))
				}
				if faults {
					j.step("", fmt.Sprint(235+35*round))
				}
				if faults && round%3 == 2 {
					j.send("all", "0")
					j.restart()
					succeeds[jobmanager.DeployedView](t)(j.Jobs.Scale(t.Context(), "job", 1+round%4, jobmanager.DeployOptions{}))
				}
			}
			for at := 600; at < 1000; at += 100 { // no watermark waits for a delayed message
				j.step("", fmt.Sprint(at))
			}
			for _, r := range j.Broker.Records("out") {
				out = append(out, string(r.Value))
			}
			j.expectRefusals("")
		})
		slices.Sort(out)
		return slices.DeleteFunc(out, func(line string) bool { return strings.HasPrefix(line, "timer") })
	}
	for seed, w := range []abi.Windows{
		{Kind: abi.WindowSliding, Size: 10, Slide: 10, Final: true},
		{Kind: abi.WindowSliding, Size: 30, Slide: 10, Final: true},
		{Kind: abi.WindowSession, Size: 9, Final: true},
		{Kind: abi.WindowSession, Size: 9, Full: true},
	} {
		t.Run(w.Layout(), func(t *testing.T) {
			want := run(t, w, uint64(seed), false)
			w.Early, w.Lateness = 500, 120
			if got := run(t, w, uint64(seed), true); len(want) < 20 || !slices.Equal(got, want) {
				t.Errorf("got  %q\nwant %q", got, want)
			}
		})
	}
}

func TestAWindowThatSendsToItselfMakesALateRecord(t *testing.T) {
	for _, w := range []abi.Windows{tumblingOf10(50), {Kind: abi.WindowSliding, Size: 20, Slide: 10}} {
		synctest.Test(t, func(t *testing.T) {
			j := &windowJob{Cluster: start(t, forwardingWindows()), t: t}
			j.Deploy(j.forwarding(2, w))
			j.step("self", "5 10", fmt.Sprint(9+w.Lateness))
			j.expect("total late 10")
			letters := succeeds[[]jobmanager.DeadLetterView](t)(j.Jobs.DeadLetters(t.Context(), "job", 2))
			if len(letters) != 1 || !strings.Contains(letters[0].Cause, "cannot wait for itself") {
				t.Errorf("got %+v", letters)
			}
		})
	}
}

func TestAChangeOfEditionOrLatenessCountsNothingTwice(t *testing.T) {
	late, sliding := tumblingOf10(50), abi.Windows{Kind: abi.WindowSliding, Size: 20, Slide: 10, Lateness: 50}
	shorter := sliding
	shorter.Lateness = 5
	for name, test := range map[string]struct {
		editions      [2]int
		windows       [2]abi.Windows
		before, after []string
		total         int
		refused       string
	}{
		"no late message":         {[2]int{1, 2}, [2]abi.Windows{late, late}, []string{"5 10", "15 1", "10"}, nil, 11, ""},
		"late message":            {[2]int{1, 2}, [2]abi.Windows{late, late}, []string{"5 10", "15 1", "10"}, []string{"6 5"}, 11, "15"},
		"early firing":            {[2]int{1, 2}, [2]abi.Windows{earlyOf10, earlyOf10}, []string{"5 10"}, []string{"6 5", "15 1"}, 11, "15"},
		"back":                    {[2]int{2, 1}, [2]abi.Windows{late, late}, []string{"5 10", "15 1", "10"}, []string{"6 5"}, 16, ""},
		"no more lateness":        {[2]int{2, 2}, [2]abi.Windows{late, tumblingOf10(0)}, []string{"5 10", "15 1", "10", "6 5"}, nil, 16, ""},
		"more lateness":           {[2]int{2, 2}, [2]abi.Windows{late, tumblingOf10(200)}, []string{"5 10", "10"}, []string{"150", "6 5"}, 15, ""},
		"shorter for overlapping": {[2]int{2, 2}, [2]abi.Windows{sliding, shorter}, []string{"5 10", "15 1", "20"}, []string{"40"}, 1, "10 10"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newChainJob(t)
				j.Deploy(j.forwarding(test.editions[0], test.windows[0]))
				j.step("all", test.before...)
				j.restart()
				j.Deploy(j.forwarding(test.editions[1], test.windows[1]))
				j.step("all", append(test.after, "1000")...)
				j.expect(fmt.Sprint("all 0-100/0 ", test.total))
				j.expectRefusals("correct that total", strings.Fields(test.refused)...)
			})
		})
	}
}

func TestATaintedWorkflowIsRememberedInAJobWithoutEventTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		job := j.forwarding(2, abi.Windows{Kind: abi.WindowSliding, Size: 20_000, Slide: 20_000, Early: 500, ProcessingTime: true})
		job.Modules[0].Description.Functions[2].States[0].Windows.ProcessingTime = true
		j.Deploy(job)
		j.step("workflow", "5 4")
		j.restart()
		time.Sleep(3 * time.Minute)
		j.expect()
		j.expectRefusals("the workflow t/flow", "4", "4")
	})
}

func TestFinalGetsALargeWindowOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), withFinal(fullWindowsOf10))
		j.send("k", slices.Repeat([]string{fmt.Sprintf("5 %20000d", 1)}, 40)...)
		j.watermark(100)
		j.expect("k 0-10/0 40", "k 0-10/3 40")
		j.finish()
	})
}
