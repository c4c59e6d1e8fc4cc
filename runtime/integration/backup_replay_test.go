package integration_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// planner follows the words of its message: it pays for "pay", and waits for a duration.
var planner = runtimetest.Module{{
	Type: "t/planner", States: []string{"rest"}, Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}},
	Run: func(c *runtimetest.Call) error {
		words := string(c.Value)
		if abi.PseudoHeader(c.Ext, abi.HeaderHandler) != nil {
			words = string(c.States[0])
		}
		word, rest, _ := strings.Cut(words, " ")
		if delay, err := time.ParseDuration(word); err == nil {
			c.SendLater("t/planner", c.Key, []byte(rest), delay.Milliseconds(), "")
		} else if word == "pay" {
			c.Set(0, []byte(rest+" "))
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")})
		}
		return nil
	},
}}

// forwarder passes its message to the planner of the job payments.
var forwarder = runtimetest.Module{{Type: "t/forwarder", Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}}, Run: func(c *runtimetest.Call) error {
	if abi.PseudoHeader(c.Ext, abi.HeaderHandler) == nil {
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte("payments"), Type: []byte("POST"), Key: []byte("/t/planner/" + c.Key), Topic: []byte("done"), Value: c.Value})
	}
	return nil
}}}

// waiter returns a workflow that pays a second after a signal.
func waiter() runtimetest.Module {
	return runtimetest.Module{runtimetest.Workflow("t/waiter", (&guests.Guest{Body: func(r *guests.Run) abi.Record {
		r.Do(guests.Wait("ping"))
		r.Do(guests.Sleep(1000))
		r.Do(guests.Command(abi.RecordRequest, "pay", "/", ""))
		return guests.Return("")
	}}).Activate)}
}

var timedOrders = runtimetest.Module{{
	Type: "t/order", States: []string{"status", "n"}, Run: timedOrder,
	Expires: map[string]*functions.Expiry{"n": {After: functions.AfterWrite, Millis: 6000}},
}}

func (i *installation) planning(compatibility string) *functions.Job {
	job := i.job("job", "planner", "t/planner")
	job.Compatibility = compatibility
	job.Services = []functions.Service{{ID: "pay", Concurrency: 8, Timeout: time.Minute, Retry: functions.Retry{Attempts: 5}}}
	return job
}

// recoverFrom loses an installation, and resumes its backup in another after an hour.
func (o *outside) recoverFrom(original *installation, c backup.Confirmation) *installation {
	original.Crash()
	time.Sleep(time.Hour)
	o.slow.Store(false)
	o.takePayments()
	next := o.install(0)
	next.restore("nightly", backup.Selection{})
	c.OriginalGone = true
	next.must(next.Jobs.Backups().Confirm(o.t.Context(), "job", c))
	time.Sleep(5 * time.Second)
	return next
}

func (o *outside) send(key, words string) {
	o.broker.Produce("in", key, []byte(words))
	time.Sleep(2 * time.Second)
}

// takePayments returns the number of keys that the service has seen since the last call.
func (o *outside) takePayments() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer clear(o.payments)
	return len(o.payments)
}

// settles checks the keys of a job's held calls, and completes them.
func (i *installation) settles(job, want string) {
	i.t.Helper()
	calls, err := i.Jobs.HeldCalls(i.t.Context(), job, replayplan.CallFilter{}, 100)
	i.must(calls, err)
	var keys []string
	for _, c := range calls.Held {
		keys = append(keys, c.Key)
		if c.Reason != replayplan.Unfinished {
			i.t.Errorf("the call of %s is held as %s", c.Key, c.Reason)
		}
	}
	slices.Sort(keys)
	if got := strings.Join(keys, " "); got != want {
		i.t.Fatalf("held: %q; want %q", got, want)
	}
	if len(keys) > 0 {
		decision := replayplan.CallDecision{Action: replayplan.Complete, CallResponse: replayplan.CallResponse{Status: 200}}
		i.must(i.Jobs.DecideCalls(i.t.Context(), job, replayplan.CallFilter{Service: "pay"}, decision, "test"))
	}
	time.Sleep(2 * time.Second)
}

func (i *installation) acknowledge() {
	i.t.Helper()
	i.must(i.Jobs.AcknowledgeRestoreReport(i.t.Context(), "job"))
	time.Sleep(2 * time.Second)
}

func TestTimersExpiryAndRequestsWaitForTheReplayOfABackup(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		var sourceDown atomic.Bool
		o.configure = func(c *taskmanager.Config) {
			c.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				in, err := o.broker.Ingress(r)
				if sourceDown.Load() {
					in = silentSource{in}
				}
				return in, err
			}
		}
		original := o.install(0)
		original.Deploy(original.job("job", "orders", "t/order"))
		original.Call("t/order", "ann", "open")
		original.Call("t/order", "bob", "open")
		original.backUp("nightly", backup.Complete)
		o.send("ann", "add")
		o.send("ann", "paid")

		sourceDown.Store(true)
		next := o.recoverFrom(original, backup.Confirmation{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if got, err := next.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/order", Key: []byte("bob")}); err == nil && got.Status != http.StatusServiceUnavailable {
			t.Fatalf("a request got %d %s while expiry was held", got.Status, got.Body)
		}
		sourceDown.Store(false)
		next.Crash()
		next.Start()
		next.Ready()
		time.Sleep(3 * time.Second)
		for key, want := range map[string]string{"ann": "paid 101", "bob": "expired 0"} {
			if got := next.Call("t/order", key, ""); string(got.Body) != want {
				t.Errorf("%s: %s, %v; want %s", key, got.Body, got.Problem, want)
			}
		}
	})
}

func TestARestoredBackupHoldsTheCallsThatNewInputHasNotCaused(t *testing.T) {
	for name, c := range map[string]struct {
		compatibility string
		choice        backup.Confirmation
		holds         bool
	}{
		"by default":           {functions.Release070, backup.Confirmation{}, true},
		"unless accepted":      {functions.Release070, backup.Confirmation{AcceptRepeats: true}, false},
		"not in an older job":  {"0.6.0", backup.Confirmation{}, false},
		"on request":           {"0.6.0", backup.Confirmation{HoldCalls: true}, true},
		"without derived keys": {"", backup.Confirmation{HoldCalls: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			backupTest(t, func(t *testing.T, o *outside) {
				original := o.install(0)
				original.Deploy(original.planning(c.compatibility))
				o.slow.Store(true)
				o.send("pending", "pay")
				o.send("timer", "1m pay")
				original.backUp("nightly", backup.Complete)
				o.send("reread", "pay")

				next := o.recoverFrom(original, c.choice)
				o.send("record", "1s pay")
				next.Call("t/planner", "request", "pay")
				time.Sleep(time.Minute)
				held, sent := "", 5
				if c.holds {
					held, sent = "pending reread timer", 2
				}
				next.settles("job", held)
				if got := o.takePayments(); got != sent {
					t.Errorf("%d payments; want %d", got, sent)
				}
			})
		})
	}
}

func TestCallsAreHeldForAsLongAsTheBackupWasOld(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.Deploy(original.planning(functions.Release070))
		time.Sleep(time.Second)
		original.backUp("nightly", backup.Complete)
		o.send("chain", "20m pay 30m pay 30m pay")
		o.send("early", "55m pay")
		o.send("late", "65m pay")
		o.send("paused", "20m pay")
		o.send("paused", "40m pay") // the first call pauses this timer

		next := o.recoverFrom(original, backup.Confirmation{})
		next.acknowledge()
		o.send("new", "10m pay")
		time.Sleep(70 * time.Minute)
		if got := o.takePayments(); got != 2 {
			t.Fatalf("%d payments; want those of new and late", got)
		}
		next.settles("job", "chain early paused")
		time.Sleep(31 * time.Minute)
		next.settles("job", "chain paused") // the original made them after 50 and 40 minutes
		time.Sleep(31 * time.Minute)
		next.settles("job", "")
		if got := o.takePayments(); got != 1 {
			t.Errorf("%d payments; want the last of chain", got)
		}
	})
}

func TestAPauseDoesNotShortenTheHoldingAfterABackup(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.Deploy(original.planning("0.6.0"))
		time.Sleep(time.Second)
		original.backUp("nightly", backup.Complete)
		o.send("early", "55m pay")
		o.send("late", "5h pay")

		next := o.recoverFrom(original, backup.Confirmation{HoldCalls: true})
		next.acknowledge()
		next.must(next.Jobs.Pause(t.Context(), "job"))
		time.Sleep(3 * time.Hour)
		next.must(next.Jobs.Resume(t.Context(), "job"))
		time.Sleep(3 * time.Hour)
		next.settles("job", "early")
		if got := o.takePayments(); got != 1 {
			t.Errorf("%d payments; want that of late", got)
		}
	})
}

func TestARestoredBackupHoldsTheCallsOfMissedRuns(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		o.configure = withSchedules
		original := o.install(0)
		job := original.planning(functions.Release070)
		job.Schedules = []functions.Schedule{schedule("payroll", "30 * * * *", "t/planner")}
		job.Schedules[0].Value = "pay"
		original.Deploy(job)
		time.Sleep(time.Minute)
		original.backUp("nightly", backup.Complete)

		next := o.recoverFrom(original, backup.Confirmation{})
		time.Sleep(time.Hour)
		next.settles("job", "payroll")
		if got := o.takePayments(); got != 1 {
			t.Errorf("%d payments; want that of the run after the resume", got)
		}
	})
}

func TestARestoredJobHoldsTheCallsThatARestoredCallerRepeats(t *testing.T) {
	for name, accept := range map[string]bool{"sent by an operator": false, "accepted": true} {
		t.Run(name, func(t *testing.T) {
			backupTest(t, func(t *testing.T, o *outside) {
				original := o.install(0)
				caller, callee := original.job("job", "forwarder", "t/forwarder"), original.job("payments", "planner")
				caller.Compatibility, caller.Services = functions.Release070, []functions.Service{{ID: "payments", Job: "payments", Concurrency: 8, Timeout: time.Minute}}
				callee.Compatibility, callee.Services = functions.Release070, original.planning("").Services
				original.Deploy(callee)
				original.Deploy(caller)
				time.Sleep(time.Second)
				original.backUp("nightly", backup.Complete)
				o.send("reread", "pay")

				next := o.recoverFrom(original, backup.Confirmation{AcceptRepeats: accept})
				next.confirm("payments")
				if !accept {
					next.must(next.Jobs.DecideCalls(t.Context(), "job", replayplan.CallFilter{Key: "reread"}, replayplan.CallDecision{Action: replayplan.Send}, "test"))
				}
				o.send("new", "pay")
				time.Sleep(time.Minute)
				next.settles("payments", "reread")
				if got := o.takePayments(); got != 1 {
					t.Errorf("%d payments; want that of new", got)
				}
			})
		})
	}
}

func TestANewSignalDoesNotReleaseARunThatABackupRepeats(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		job := original.job("job", "waiter", "t/waiter")
		job.Compatibility, job.Services = functions.Release070, original.planning("").Services
		original.Deploy(job)
		o.send("saved", "")
		original.backUp("nightly", backup.Complete)
		o.send("reread", "")

		next := o.recoverFrom(original, backup.Confirmation{})
		o.send("new", "")
		for _, key := range []string{"saved", "reread", "new"} {
			next.must(next.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/waiter", Key: []byte(key), Handler: functions.WorkflowSignal + "ping"}))
		}
		time.Sleep(time.Minute)
		next.settles("job", "reread saved")
		if got := o.takePayments(); got != 1 {
			t.Errorf("%d payments; want that of new", got)
		}
	})
}

func TestACallIsHeldIfItsKeyIsForgottenDuringAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		compatibility string
		outage        time.Duration
		held          int
	}{
		"long": {functions.Release070, time.Hour, 1}, "short": {functions.Release070, 50 * time.Minute, 0}, "older job": {"0.6.0", time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			backupTest(t, func(t *testing.T, o *outside) {
				i := o.install(0)
				job := i.planning(c.compatibility)
				job.Services[0].RemembersKeys = time.Hour
				i.Deploy(job)
				o.slow.Store(true)
				o.send("ann", "pay")
				restart := func(outage time.Duration) {
					i.Crash()
					time.Sleep(outage)
					o.slow.Store(false)
					i.Start()
					i.Ready()
					time.Sleep(time.Minute)
				}
				restart(c.outage)
				restart(0)
				if got := o.takePayments(); got != 1-c.held {
					t.Fatalf("%d payments; want %d", got, 1-c.held)
				}
				i.must(i.Jobs.DecideCalls(t.Context(), "job", replayplan.CallFilter{Reason: string(replayplan.Forgotten)}, replayplan.CallDecision{Action: replayplan.Send}, "test"))
				time.Sleep(time.Minute)
				if got := o.takePayments(); got != c.held {
					t.Errorf("%d payments after the decision; want %d", got, c.held)
				}
			})
		})
	}
}
