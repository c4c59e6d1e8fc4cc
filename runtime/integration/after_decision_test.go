package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// restoreWith restores r.point with a choice for repeated output, and holds the calls.
func (r *replayer) restoreWith(output string) (undo string) {
	r.t.Helper()
	request := r.request(replayplan.Input{RepeatedOutput: output})
	request.AcceptRepeats = false
	view, err := r.Jobs.Restore(r.t.Context(), "job", request)
	r.ok(view, err)
	return fmt.Sprint(view.Undo)
}

// compatibility sets that of the following deployments.
func (r *replayer) compatibility(release string) {
	adjust := r.adjust
	r.adjust = func(job *functions.Job) {
		adjust(job)
		job.Compatibility = release
	}
}

// installments is a diary in which the first payment's result takes a step that leads to a second payment.
func installments(step func(*runtimetest.Call)) runtimetest.Module {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		switch string(c.States[0]) {
		case "":
			if abi.PseudoHeader(c.Ext, abi.HeaderStatus) == nil {
				return write(c)
			}
			step(c)
		case "1":
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/second"), Topic: []byte("done")})
		}
		c.Set(0, append(slices.Clone(c.States[0]), '1'))
		return nil
	}
	return module
}

func TestAReportIsNotAcknowledgedWhileADecisionCanStillRepeatACall(t *testing.T) {
	var delays atomic.Int64
	for name, step := range map[string]func(*runtimetest.Call){
		"timer": func(c *runtimetest.Call) { c.SendLater("t/diary", c.Key, []byte("t"), 60_000, "") },
		"timer with another delay": func(c *runtimetest.Call) {
			c.SendLater("t/diary", c.Key, []byte("t"), 60_000+delays.Add(1), "next")
		},
		"call that only reads": func(c *runtimetest.Call) {
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("GET"), Key: []byte("/"), Topic: []byte("done")})
		},
	} {
		for _, output := range []string{"skip", "publish"} {
			t.Run(name+" "+output, func(t *testing.T) {
				deadlineTest(t, func(r *replayer) {
					r.Modules["installments"] = installments(step)
					r.compatibility(functions.Release070)
					r.deploy("installments", 2)
					r.point = r.keep()
					r.write("bob", "call")
					time.Sleep(2 * time.Minute)
					r.has("bob", "111")
					r.restoreWith(output)
					r.latency.Store(int64(50 * time.Second))
					r.decide("bob", replayplan.Complete)
					r.counts("unsettled", r.holds("bob").Unsettled, true)
					_, err := r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job")
					r.counts("refused", strings.Contains(fmt.Sprint(err), "not made yet"), true)
					time.Sleep(2 * time.Minute)
					r.holds("bob:forgotten")
					r.decide("bob", replayplan.Complete)
					r.has("bob", "111")
					r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
				})
			})
		}
	}
}

func TestWithoutCompatibilityACallThatIsNotMadeYetIsHeldAfterTheAcknowledgement(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["installments"] = installments(func(c *runtimetest.Call) { c.SendLater("t/diary", c.Key, []byte("t"), 60_000, "") })
		r.deploy("installments", 2)
		r.point = r.keep()
		r.write("bob", "call")
		time.Sleep(2 * time.Minute)
		r.undo()
		r.decide("bob", replayplan.Complete)
		r.counts("unsettled", r.holds("bob").Unsettled, true)
		r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
		time.Sleep(2 * time.Minute)
		r.holds("bob:forgotten")
	})
}

func TestWorkThatCannotRepeatACallDoesNotPreventTheAcknowledgement(t *testing.T) {
	for name, c := range map[string]struct {
		next abi.Op
		wait time.Duration
	}{
		"timer that has never fired": {next: abi.Op{Kind: abi.Later, Target: []byte("t/diary"), Key: []byte("bob"), Value: []byte("t"), Delay: 86_400_000}},
		"endless polling":            {abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("GET"), Key: []byte("/"), Topic: []byte("done")}, 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				module := diary(false)
				write := module[0].Run
				module[0].Run = func(call *runtimetest.Call) error {
					switch {
					case call.Key == "cat": // the fix has removed this call
					case abi.PseudoHeader(call.Ext, abi.HeaderStatus) == nil:
						return write(call)
					default:
						call.Effect(c.next)
					}
					return nil
				}
				r.Modules["fixed"] = module
				r.compatibility(functions.Release070)
				r.deploy("fixed", 1)
				r.point = r.keep()
				r.deploy("good", 1)
				r.write("bob", "call")
				r.write("cat", "call")
				r.undo()
				r.latency.Store(int64(50 * time.Second))
				r.decide("bob", replayplan.Complete)
				time.Sleep(c.wait)
				r.counts("unsettled", r.holds("cat").Unsettled, false)
				r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
			})
		})
	}
}

// The result of bob's call publishes a record, and sets a timer that publishes another.
func TestTheLastRestoreChoosesTheOutputOfAHeldCall(t *testing.T) {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		if abi.PseudoHeader(c.Ext, abi.HeaderStatus) != nil {
			c.SendLater("t/diary", c.Key, []byte("t"), 60_000, "")
		} else if string(c.Value) == "call" {
			c.SendLater("t/diary", c.Key, []byte("d"), 30_000, "")
		}
		return write(c)
	}
	for _, c := range []struct {
		first, last string
		repeated    int
	}{{"publish", "skip", 0}, {"skip", "publish", 3}} {
		t.Run(c.first+" then "+c.last, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				r.Modules["delayed"] = module
				r.deploy("delayed", 2)
				r.point = r.keep()
				r.write("bob", "call")
				time.Sleep(2 * time.Minute)
				r.has("bob", "rdt")
				published := r.Broker.Count("out")
				r.restoreWith(c.first)
				r.has("bob", "")
				r.point = r.keep()
				r.restoreWith(c.last)
				r.decide("bob", replayplan.Complete)
				time.Sleep(2 * time.Minute)
				r.has("bob", "cdt")
				r.counts("repeated output", r.Broker.Count("out")-published, c.repeated)
			})
		})
	}
}

func TestASuccessThatReplacesAFailureIsPublishedOnce(t *testing.T) {
	for _, action := range []string{replayplan.Send, replayplan.Complete} {
		t.Run(action, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				r.deploy("good", 1)
				r.point = r.keep()
				r.status.Store(402)
				r.write("bob", "call")
				r.status.Store(0)
				published := r.Broker.Count("out")
				for range 2 {
					r.undo()
					r.decide("bob", action)
					time.Sleep(5 * time.Second)
					r.counts("output", r.Broker.Count("out"), published+1)
				}
			})
		})
	}
}

// Bob's result makes a payout due, and a timer that repeats every minute makes it with another key.
func TestAPayoutThatAnAcknowledgedReportListsIsHeldOnce(t *testing.T) {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		word, isResult := string(c.Value), abi.PseudoHeader(c.Ext, abi.HeaderStatus) != nil
		switch {
		case c.Key == "bob" && isResult:
			c.Send("t/diary", "payouts", []byte("due"))
		case c.Key != "payouts":
			return write(c)
		case word == "due":
			c.Set(0, c.Value)
		case word == "tick":
			c.SendLater("t/diary", c.Key, c.Value, 60_000, "tick")
		}
		if word == "tick" && string(c.States[0]) == "due" || word == "now" {
			c.Set(0, []byte("paid"))
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/payout"), Topic: []byte("done")})
		}
		return nil
	}
	for _, release := range []string{functions.Release060, functions.Release070} {
		deadlineTest(t, func(r *replayer) {
			r.Modules["payouts"] = module
			r.compatibility(release)
			r.deploy("payouts", 2)
			r.point = r.keep()
			r.write("payouts", "tick")
			r.write("bob", "call")
			time.Sleep(70 * time.Second)
			r.undo()
			r.decide("bob", replayplan.Complete)
			r.holds("payouts")
			r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
			sent := r.requests.Load()
			r.write("payouts", "now due") // new input is not held
			time.Sleep(70 * time.Second)
			if release == functions.Release060 {
				r.counts("requests under the earlier rule", r.requests.Load(), sent+2)
				return
			}
			r.holds("payouts:different payouts")
			r.counts("requests", r.requests.Load(), sent+1)
			r.decide("payouts", replayplan.Complete)
			r.write("payouts", "due")
			time.Sleep(70 * time.Second)
			r.counts("requests after the decision", r.requests.Load(), sent+2)
		})
	}
}

func TestATimerForAFixedTimeFiresAtItsPlaceAndPublishesOnce(t *testing.T) {
	for _, cause := range []string{"request", "result of a held call"} {
		t.Run(cause, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				module, deadline := diary(false), time.Now().Add(30*time.Second).UnixMilli()
				write := module[0].Run
				module[0].Run = func(c *runtimetest.Call) error {
					if string(c.Value) != "until" && abi.PseudoHeader(c.Ext, abi.HeaderStatus) == nil {
						return write(c)
					}
					c.SendLater("t/diary", c.Key, []byte("t"), max(deadline-c.Now, 1), "")
					return nil
				}
				r.Modules["fixed time"] = module
				r.deploy("fixed time", 2)
				r.point = r.keep()
				want, word := "tb", "until"
				if cause != "request" {
					want, word = "bt", "call"
				}
				r.write("bob", word)
				time.Sleep(time.Minute)
				r.write("bob", "b")
				r.has("bob", "tb")
				published := r.Broker.Count("out")
				r.undo()
				if cause != "request" {
					r.decide("bob", replayplan.Complete)
				}
				time.Sleep(time.Minute)
				r.has("bob", want)
				r.counts("output", r.Broker.Count("out"), published)
			})
		})
	}
}
