package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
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

// shipping has a run that pays, waits for the signal "go" if waits is set, and then makes the diary
// publish a record. Its next activation fails if fails is set.
func shipping(waits bool, fails *atomic.Bool) runtimetest.Module {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		if target, found := strings.CutPrefix(string(c.Value), "flow"); found {
			c.Effect(abi.Op{Kind: abi.Send, Target: []byte("t/flow" + target), Key: []byte(c.Key)})
			return nil
		}
		return write(c)
	}
	guest := &guests.Guest{Body: func(run *guests.Run) abi.Record {
		run.Do(guests.Command(abi.RecordRequest, "pay", "/", ""))
		if waits {
			run.Do(guests.Wait("go"))
		}
		run.Step(guests.Command(abi.RecordSend, "t/diary", run.Key, "s"))
		return guests.Return("")
	}}
	return append(module, runtimetest.Workflow("t/flow", func(key string, activation []byte) ([]byte, error) {
		if fails.Swap(false) {
			return nil, errors.New("out of time")
		}
		return guest.Activate(key, activation)
	}))
}

// A run that waits for its module or for a retry continues from a timer, which stands for its inputs.
func TestARunThatContinuesLaterPublishesOnlyNewOutput(t *testing.T) {
	for name, c := range map[string]struct {
		fails, waits bool
		want         int
	}{
		"earlier module":              {},
		"retry":                       {fails: true},
		"new signal before the retry": {fails: true, waits: true, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				var fails atomic.Bool
				r.Modules["first"], r.Modules["second"] = shipping(c.waits, &fails), shipping(c.waits, &fails)
				adjust := r.adjust
				r.adjust = func(job *functions.Job) {
					adjust(job)
					job.Modules[0].Description.Features = append(job.Modules[0].Description.Features, abi.Edition(3).Feature())
					job.Compatibility, job.Modules[0].Retry = functions.Release070, functions.Retry{Attempts: 2, Backoff: 3 * time.Second}
				}
				configure := r.Configure
				r.Configure = func(config *taskmanager.Config) {
					configure(config)
					load := config.Modules
					config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
						time.Sleep(time.Second)
						return load(ctx, m)
					}
				}
				r.crash()
				r.deploy("first", 2)
				r.point = r.keep()
				r.write("bob", "flow")
				time.Sleep(time.Minute)
				published := r.Broker.Count("out")
				r.undo()
				r.holds("bob:forgotten")
				if !c.fails {
					r.deploy("second", 2)
				}
				fails.Store(c.fails)
				r.decide("bob", replayplan.Complete)
				r.send(router.Call{Namespace: "default", Type: "t/flow", Handler: functions.WorkflowStatus, Key: []byte("bob")})
				if c.waits {
					r.write("bob", "flow#signal.go")
				}
				r.has("bob", "s")
				r.counts("the activation has failed", fails.Load(), false)
				r.counts("new output", r.Broker.Count("out")-published, c.want)
			})
		})
	}
}
