package integration_test

import (
	"context"
	"errors"
	"fmt"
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

// flowDiary is a diary with a workflow. The word "flow" starts the key's run, and "flow#HANDLER" calls
// its handler. An activation fails if fails, which may be nil, returns true after it.
func flowDiary(body func(*guests.Run) abi.Record, fails func() bool) runtimetest.Module {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		if handler, found := strings.CutPrefix(string(c.Value), "flow"); found {
			c.Effect(abi.Op{Kind: abi.Send, Target: []byte("t/flow" + handler), Key: []byte(c.Key)})
			return nil
		}
		return write(c)
	}
	guest := &guests.Guest{Body: body}
	return append(module, runtimetest.Workflow("t/flow", func(key string, activation []byte) ([]byte, error) {
		reply, err := guest.Activate(key, activation)
		if fails != nil && fails() {
			return nil, errors.New("a bug")
		}
		return reply, err
	}))
}

// publish makes bob's diary publish a word.
func publish(run *guests.Run, word string) {
	run.Step(guests.Command(abi.RecordSend, "t/diary", "bob", word))
}

// shipping returns a workflow that pays, waits for the signal "go" if waits is set, and publishes "s".
func shipping(waits bool) func(*guests.Run) abi.Record {
	return func(run *guests.Run) abi.Record {
		run.Do(guests.Command(abi.RecordRequest, "pay", "/", ""))
		if waits {
			run.Do(guests.Wait("go"))
		}
		publish(run, "s")
		return guests.Return("")
	}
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
				failsOnce := func() bool { return fails.Swap(false) }
				r.Modules["first"], r.Modules["second"] = flowDiary(shipping(c.waits), failsOnce), flowDiary(shipping(c.waits), failsOnce)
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

// Each workflow publishes "a", has a bug, and publishes "b" after the fix.
func TestARunPublishesWhatFollowsThePlaceOfItsFailure(t *testing.T) {
	for name, body := range map[string]func(run *guests.Run, bug func() bool) abi.Record{
		"paused": func(run *guests.Run, bug func() bool) abi.Record {
			publish(run, "a")
			run.Do(guests.Sleep(100))
			bug()
			publish(run, "b")
			return guests.Return("")
		},
		"paused before a signal": func(run *guests.Run, bug func() bool) abi.Record {
			publish(run, "a")
			run.Do(guests.Sleep(100))
			bug()
			run.Do(guests.Wait("go"))
			publish(run, "b")
			return guests.Return("")
		},
		"paused child": func(run *guests.Run, bug func() bool) abi.Record {
			if run.Key == "child" {
				bug()
			} else {
				publish(run, "a")
				run.Do(guests.Call("t/flow", "child", ""))
				publish(run, "b")
			}
			return guests.Return("")
		},
		"ended with an error": func(run *guests.Run, bug func() bool) abi.Record {
			publish(run, "a")
			if bug() {
				return guests.Command(abi.RecordFail, "", "", "")
			}
			publish(run, "b")
			return guests.Return("")
		},
	} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				var fixed, hit atomic.Bool
				bug := func() bool { hit.Store(!fixed.Load()); return hit.Load() }
				r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record { return body(run, bug) },
					func() bool { return hit.Swap(false) && name != "ended with an error" })
				r.deploy("flow", 2)
				r.point = r.keep()
				published := r.Broker.Count("out")
				r.write("bob", "flow")
				if name == "paused before a signal" {
					r.write("bob", "flow#signal.go")
				}
				r.has("bob", "a")
				r.undo() // it fails again
				r.has("bob", "a")
				r.counts("output before the fix", r.Broker.Count("out"), published+1)
				fixed.Store(true)
				for range 2 {
					r.undo()
					r.has("bob", "ab")
					r.counts("output", r.Broker.Count("out"), published+2)
				}
			})
		})
	}
}

func TestASignalThatArrivesDuringAHeldCallPublishesOnce(t *testing.T) {
	for _, restores := range []int{0, 1} {
		deadlineTest(t, func(r *replayer) {
			r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
				run.Do(guests.Command(abi.RecordRequest, "pay", "/", ""))
				publish(run, "p")
				run.Do(guests.Wait("go"))
				publish(run, "s")
				return guests.Return("")
			}, nil)
			r.deploy("flow", 2)
			r.point = r.keep()
			r.write("bob", "flow")
			r.has("bob", "p")
			published := r.Broker.Count("out")
			r.undo()
			r.write("bob", "flow#signal.go")
			for range restores {
				r.undo()
			}
			for range 2 {
				r.holds("bob:forgotten")
				r.decide("bob", replayplan.Complete)
				r.has("bob", "ps")
				r.counts("output", r.Broker.Count("out"), published+1)
				r.undo()
			}
		})
	}
}

func TestTheAcknowledgementWaitsForARunThatHasPausedBeforeItsNextCall(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		var fails atomic.Bool
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			run.Do(guests.Command(abi.RecordRequest, "pay", "/first", ""))
			run.Do(guests.Command(abi.RecordRequest, "pay", "/second", time.Now().String()))
			return guests.Return("")
		}, fails.Load)
		r.compatibility(functions.Release070)
		r.deploy("flow", 2)
		r.point = r.keep()
		r.write("bob", "flow")
		time.Sleep(5 * time.Second)
		r.undo()
		fails.Store(true)
		r.decide("bob", replayplan.Complete)
		r.counts("unsettled", r.holds("bob").Unsettled, true)
		_, err := r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job")
		r.counts("refused", strings.Contains(fmt.Sprint(err), "paused runs"), true)
		fails.Store(false)
		r.write("bob", "flow#resume")
		r.holds("bob:different bob")
		r.counts("requests", r.requests.Load(), 2)
	})
}
