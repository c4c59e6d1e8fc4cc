package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// suppressingRelays are the behaviors of t/relay that can keep a final result from t/next, by key.
var suppressingRelays = map[string]func(c *runtimetest.Call, n, last int, timing window.Action) error{
	"dedupe": func(c *runtimetest.Call, n, last int, timing window.Action) error {
		if last == 0 {
			c.Set(0, []byte("1"))
			c.Send("t/relay", "from ten", fmt.Append(nil, n, timing))
		}
		return nil
	},
	"from ten": func(c *runtimetest.Call, n, _ int, _ window.Action) error { return feedIf(c, n >= 10, n) },
	"on change": func(c *runtimetest.Call, n, last int, timing window.Action) error {
		c.Set(0, fmt.Append(nil, n))
		return feedIf(c, n != last && timing != window.Early, n)
	},
	"rise": func(c *runtimetest.Call, n, last int, _ window.Action) error {
		c.Set(0, fmt.Append(nil, n))
		return feedIf(c, last > 0 && n >= last+10, n)
	},
	"nonzero": func(c *runtimetest.Call, n, last int, _ window.Action) error {
		c.Set(0, fmt.Append(nil, n))
		return feedIf(c, n != last, n-last)
	},
	"fails": func(c *runtimetest.Call, n, _ int, timing window.Action) error {
		if n == 15 && timing == window.OnTime {
			return errors.New("a bug")
		}
		return feedIf(c, n > 15, n)
	},
}

func feedIf(c *runtimetest.Call, condition bool, n int) error {
	if condition {
		c.Send("t/next", c.Key, fmt.Append(nil, n))
	}
	return nil
}

func TestASuppressedFinalResultIsReported(t *testing.T) {
	const probed = "without that state"
	for name, test := range map[string]struct {
		key     string
		windows abi.Windows
		steps   []string
		cause   string
		refused []string
	}{
		"early duplicate": {"dedupe", earlyOf10, []string{"80 4", "81 6"}, probed, []string{"10"}},
		"late duplicate":  {"dedupe", tumblingOf10(50), []string{"80 4", "90", "81 6"}, probed, []string{"10"}},
		"no change":       {"on change", earlyOf10, []string{"80 4", "81 6"}, probed, []string{"10"}},
		"no chain":        {"dedupe", earlyOf10, []string{"80 4", "81 1"}, "", nil},
		// The early 30 shows the way. The relay then stores the early 35, and misses the rise to 42.
		"known way": {"rise", earlyOf10, []string{"65 10", "70", "75 30", "80", "85 35", "86 7"}, "t/relay", []string{"30", "42 0"}},
		"workflow":  {"flow from", tumblingOf10(50), []string{"80 4", "90", "81 9"}, "t/flow", []string{"13", "send t/next k 13"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newChainJob(t)
				j.Deploy(j.forwarding(2, test.windows))
				j.step(test.key, append(test.steps, "1000")...)
				j.expect()
				j.expectRefusals(test.cause, test.refused...)
			})
		})
	}
}

func TestATaintedKeyDoesNotAffectOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(2, earlyOf10))
		j.step("nonzero1", "80 0")
		j.step("nonzero2", "80 4", "81 6", "1000")
		j.expect("nonzero2 0-100/0 10")
		j.expectRefusals("may have stopped at t/relay", "0 0")
	})
}

func TestATaintOutlastsADeploymentForOpenWindows(t *testing.T) {
	for _, after := range []abi.Windows{earlyOf10, tumblingOf10(0)} {
		synctest.Test(t, func(t *testing.T) {
			j := newChainJob(t)
			j.Deploy(j.forwarding(2, earlyOf10))
			j.step("difference from 12", "80 4", "81 9")
			job := j.forwarding(2, after)
			j.Modules["v2"], job.Modules[0].Digest = j.Modules["v1"], "v2"
			j.Deploy(job)
			j.step("difference from 12", "90")
			j.send("difference from 12", "105 20", "1000 0")
			j.step("", "1000")
			j.expect("difference from 12 100-200/0 7")
			j.expectRefusals("t/relay has changed its state", "9")
		})
	}
}

// The preview of the second window changes nothing, but its result depends on tainted state.
func TestATaintOutlastsADeploymentForALaterOpenWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(2, earlyOf10))
		j.step("rise", "65 10", "70", "75 30")
		job := j.forwarding(2, earlyOf10)
		j.Modules["v2"], job.Modules[0].Digest = j.Modules["v1"], "v2"
		j.Deploy(job)
		j.step("rise", "1000")
		j.expect()
		j.expectRefusals("t/relay has changed its state", "30")
	})
}

func TestAFailedPassIsReportedAfterTheChainIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(2, tumblingOf10(50)))
		j.step("fails", "5 10", "10", "6 5", "70", "85 20", "90", "86 1", "1000")
		time.Sleep(time.Minute)
		j.expect("fails 0-100/0 21")
		j.expectRefusals("t/relay has failed for an earlier final result", "")
	})
}

func TestALateFiringAcrossTheMoveToEdition2DoesNotTaint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(1, tumblingOf10(50)))
		j.step("difference", "5 10", "10")
		j.Deploy(j.forwarding(2, tumblingOf10(50)))
		j.step("difference", "6 5", "85 20", "1000")
		j.expect("difference 0-100/0 15")
		j.expectRefusals("in edition 1", "5")
	})
}

func TestAnEarlyFiringOnProcessingTimeInEdition1IsNotAddedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		deploy := func(edition int) {
			job := j.forwarding(edition, abi.Windows{Kind: abi.WindowSliding, Size: 60_000, Slide: 60_000, Early: 500, ProcessingTime: true})
			*job.Modules[0].Description.Functions[2].States[0].Windows = abi.Windows{Kind: abi.WindowSliding, Size: 600_000, Slide: 600_000, ProcessingTime: true}
			job.Modules[0].Description.Functions[1].EventTime, job.Modules[0].Description.Functions[2].EventTime = nil, nil
			j.Deploy(job)
		}
		deploy(1)
		j.step("old", "5 4")
		j.restart() // after which the job has no records, as if it came from an older release
		deploy(2)
		j.step("new", "5 7")
		j.restart()
		time.Sleep(11 * time.Minute)
		j.expectRefusals("in edition 1", "4")
		if out := j.Broker.Records("out"); len(out) != 2 {
			t.Errorf("got %d totals, want one for each key", len(out))
		}
	})
}

func TestAResultSurvivesAMoveFromFinalToFire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newChainJob(t)
		j.Deploy(j.forwarding(1, withFinal(tumblingOf10(50))))
		j.step("from ten", "5 4", "10")
		j.Deploy(j.forwarding(2, tumblingOf10(50)))
		j.step("from ten", "6 6", "1000")
		j.expect("from ten 0-100/0 10")
		j.expectRefusals("")
	})
}

// The run sends nothing to a window, so only the workflow can report the loss.
func TestAWorkflowRefusesAResultThatItCannotStartWith(t *testing.T) {
	for name, test := range map[string]struct {
		edition int
		windows abi.Windows
		steps   []string
		refused int
	}{
		"early":     {2, earlyOf10, []string{"80 4", "81 6", "82 5"}, 1},
		"late":      {2, tumblingOf10(50), []string{"80 4", "90", "81 11"}, 1},
		"unchanged": {2, earlyOf10, []string{"80 15"}, 0},
		"edition 1": {1, earlyOf10, []string{"80 4", "81 11"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newChainJob(t)
				j.Deploy(j.forwarding(test.edition, test.windows))
				j.step("one run", append(test.steps, "1000")...)
				letters := j.Broker.Records("dead")
				if len(letters) != test.refused {
					t.Fatalf("got %d dead letters, want %d", len(letters), test.refused)
				}
				for _, r := range letters {
					if cause := r.Headers[taskmanager.LetterCause]; string(r.Value) != "wait 15" || !strings.Contains(cause, "Final callback of t/sum") {
						t.Errorf("got %q with the cause %q", r.Value, cause)
					}
				}
			})
		})
	}
}

// If the first window opened again with only the 3, the difference would be -7.
func TestMoreLatenessOpensOnlyUpstreamWindowsThatHadNoResult(t *testing.T) {
	session := abi.Windows{Kind: abi.WindowSession, Size: 5}
	for _, w := range []abi.Windows{tumblingOf10(0), tumblingOf10(5), withFinal(tumblingOf10(5)), session} {
		synctest.Test(t, func(t *testing.T) {
			j, key := newChainJob(t), "difference"
			if w.Final {
				key = "final difference"
			}
			j.Deploy(j.forwarding(2, w))
			j.step(key, "5 10", "50")
			w.Lateness = 60
			j.Deploy(j.forwarding(2, w))
			j.restart()
			j.step(key, "6 3", "25 12", "95", "1000") // the final 12 is behind the watermark, so nothing would wait for it
			j.expect(key+" late 3", "difference 0-100/0 12")
			j.expectRefusals("")
		})
	}
}

func TestMoreLatenessDoesNotOpenAnOverlappingWindowAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, w := newChainJob(t), abi.Windows{Kind: abi.WindowSliding, Size: 20, Slide: 10, Lateness: 5}
		j.Deploy(j.forwarding(2, w))
		j.step("all", "5 10", "15 1", "24")
		w.Lateness = 50
		j.Deploy(j.forwarding(2, w))
		j.step("all", "12 2", "1000")
		j.expect("all late 2", "all 0-100/0 22")
		j.expectRefusals("")
	})
}
