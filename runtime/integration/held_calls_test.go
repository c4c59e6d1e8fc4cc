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
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// payingDiary appends the status and body of each result to its state, with ? if its outcome is unknown,
// and then pays again. The words are:
//
//	same, new   pay with a fixed body, or with one that never repeats
//	get         reads
//	later       does "new" in 10 minutes; soon does "same" in 3 seconds
//	tell        has bob do "new"
//	cancel      cancels the key's calls
func payingDiary() runtimetest.Module {
	var serial atomic.Int64
	handlers := []functions.HandlerSpec{{Name: "done", Access: "internal"}}
	return runtimetest.Module{{Type: "t/diary", States: []string{"text"}, Handlers: handlers, Run: func(c *runtimetest.Call) error {
		word, tag := string(c.Value), abi.AppendHeader(nil, abi.HeaderTag, "t")
		call := func(method, body string) {
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte(method), Key: []byte("/"), Topic: []byte("done"), Value: []byte(body), Ext: tag})
		}
		if status := string(abi.PseudoHeader(c.Ext, abi.HeaderStatus)); status != "" {
			unknown := strings.Repeat("?", len(abi.PseudoHeader(c.Ext, abi.HeaderUnknown)))
			c.Set(0, append(slices.Clone(c.States[0]), status+word+unknown...))
			word = map[string]string{"0?": "later"}[status+unknown]
		}
		switch word {
		case "same":
			call("POST", "same")
		case "new":
			call("POST", fmt.Sprint(serial.Add(1)))
		case "get":
			call("GET", "")
		case "later":
			c.SendLater("t/diary", c.Key, []byte("new"), 600_000, "")
		case "soon":
			c.SendLater("t/diary", c.Key, []byte("same"), 3000, "")
		case "tell":
			c.Send("t/diary", "bob", []byte("new"))
		case "cancel":
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Ext: abi.AppendHeader(tag, abi.HeaderCancel, "1")})
		}
		return nil
	}}}
}

// heldTest has a service that remembers keys for an hour.
func heldTest(t *testing.T, test func(*replayer)) {
	orderTest(t, func(r *replayer) {
		r.Modules["good"] = payingDiary()
		r.adjust = func(job *functions.Job) {
			job.Services[0].RemembersKeys, job.Services[0].RetryOn = time.Hour, []int{503}
			job.Services[0].Retry = functions.Retry{Attempts: 5, Backoff: 10 * time.Second, MaxBackoff: time.Minute}
			job.Modules[0].Description.Features = []string{abi.Edition2.Feature()} // for cancelling
		}
	}, test)
}

func (r *replayer) undo() jobmanager.RestoreView {
	r.t.Helper()
	request := r.request(replayplan.Input{})
	request.AcceptRepeats = false
	view, err := r.Jobs.Restore(r.t.Context(), "job", request)
	r.ok(view, err)
	return view
}

// holds checks the held calls, as KEY:REASON, and the keys of those that were no longer made.
func (r *replayer) holds(want string) replayplan.Calls {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	calls, err := r.Jobs.HeldCalls(r.t.Context(), "job", replayplan.CallFilter{}, 100)
	r.ok(calls, err)
	var got []string
	for _, c := range calls.Held {
		got = append(got, c.Key+":"+string(c.Reason))
	}
	slices.Sort(got)
	for _, c := range calls.Unmade {
		got = append(got, c.Key)
	}
	r.counts("held calls and those no longer made", strings.Join(got, " "), want)
	return calls
}

func (r *replayer) decide(key, action string) {
	r.t.Helper()
	decision := replayplan.CallDecision{Action: action, CallResponse: replayplan.CallResponse{Status: 201, Body: []byte("c")}}
	done, err := r.Jobs.DecideCalls(r.t.Context(), "job", replayplan.CallFilter{Key: key}, decision, "test")
	r.ok(done, err)
	r.counts("decided", done.Decided, 1)
}

func TestAReplayRepeatsOnlyIdenticalCallsThatSucceeded(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "same +same get soon")
		r.write("eve", "tell")
		r.write("cat", "new +new")
		r.status.Store(402)
		r.write("dan", "same")
		r.status.Store(0)
		sent := r.requests.Swap(0)
		r.counts("waits", r.undo().Waiting, "")
		const want = "bob:different cat:different cat:different dan:failed bob cat cat"
		held := r.holds(want).Held[0]
		r.counts("bob's calls", fmt.Sprintf("%s, %s, %d", held.Body, held.Earlier[0].Body, held.Earlier[0].Status), "4, 1, 200")
		r.counts("requests", fmt.Sprint(sent, r.requests.Load()), "8 4")
		r.has("ann", "a200r200r200r200r")

		r.Crash()
		r.Start()
		r.Ready()
		r.deploy("good", 2)
		r.holds(want)
		r.decide("bob", replayplan.Complete)
		r.decide("dan", replayplan.Send)
		r.has("bob", "201c")
		r.has("dan", "200r")
		r.counts("requests", r.requests.Load(), 5)
		r.holds("cat:different cat:different bob cat cat")
	})
}

func TestAReplayHoldsCallsOfLaterTimersButNotOfNewInput(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "later")
		r.undo()
		r.write("ann", "new +new")
		r.write("cat", "later +later tell")
		time.Sleep(11 * time.Minute)
		r.holds("ann:different")
		r.counts("requests", r.requests.Load(), 5)
	})
}

func TestAReplayHoldsACallWhoseKeyTheServiceMayNotKnow(t *testing.T) {
	for name, change := range map[string]func(*functions.Service){
		"expired":    func(s *functions.Service) { s.RemembersKeys = time.Second },
		"undeclared": func(s *functions.Service) { s.RemembersKeys = 0 },
		"other URL":  func(s *functions.Service) { s.URL = "https://other.example.com" },
	} {
		t.Run(name, func(t *testing.T) {
			heldTest(t, func(r *replayer) {
				r.write("ann", "same")
				configure := r.adjust
				r.adjust = func(job *functions.Job) { configure(job); change(&job.Services[0]) }
				r.deploy("good", 2)
				r.ok(r.Jobs.Restore(r.t.Context(), "job", jobmanager.RestoreRequest{At: r.point, Options: replayplan.Options{
					KeepCode: true, Input: replayplan.Input{RepeatedOutput: "skip"},
				}}))
				r.holds(map[bool]string{true: "ann:changed", false: "ann:forgotten"}[name == "other URL"])
				r.write("ann", "cancel")
				r.has("ann", "a499?")
				r.holds("ann") // the state no longer shows the payment
				r.counts("requests", r.requests.Load(), 1)
			})
		})
	}
}

func TestADroppedCallHasAnUnknownOutcomeAndItsRetryIsHeld(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "new")
		r.undo()
		r.decide("ann", replayplan.Drop)
		r.has("ann", "a0?")
		time.Sleep(11 * time.Minute)
		r.holds("ann:after-drop ann")
		r.decide("ann", replayplan.Send)
		r.has("ann", "a0?200r")
		r.counts("requests", r.requests.Load(), 2)
	})
}

func TestAfterAnAcknowledgementOnlyADropHoldsFurtherCalls(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "new")
		r.write("bob", "later")
		r.undo()
		r.holds("ann:different ann")
		_, err := r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job")
		r.counts("refused", strings.Contains(fmt.Sprint(err), "has 1 held call"), true)
		r.decide("ann", replayplan.Drop)
		r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
		time.Sleep(11 * time.Minute)
		r.holds("ann:after-drop ann")
		r.has("bob", "200r")
		r.decide("ann", replayplan.Complete)
		r.counts("decided", r.holds("ann").TotalDecided, 2)
		r.counts("requests", r.requests.Load(), 2)
	})
}

func TestAReplayChecksTheCallsThatWerePending(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.latency.Store(int64(time.Hour))
		r.write("bob", "new")
		r.latency.Store(int64(3 * time.Second))
		r.write("ann", "new")
		r.point = r.keep()
		r.latency.Store(int64(time.Hour))
		r.write("cat", "same")
		r.write("dan", "new")
		r.has("ann", "a200r")
		r.latency.Store(0)
		r.undo()
		calls := r.holds("bob:unknown cat:unknown dan:different dan")
		r.counts("dan's first call", calls.Unmade[0].Outcome, replayplan.CallUnknown)
		r.has("ann", "a200r")
	})
}

func TestLaterRestoresKnowWhatAnOperatorHasSent(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "new")
		r.write("bob", "new")
		first, undo := r.point, fmt.Sprint(r.undo().Undo)
		r.holds("ann:different bob:different ann bob")
		whileHeld := r.keep()
		r.decide("ann", replayplan.Send)
		r.decide("bob", replayplan.Complete)
		r.has("ann", "a200r")

		r.point = whileHeld
		r.undo()
		r.holds("bob:different ann bob") // completing it was no success at the service
		r.has("ann", "a200r")
		r.point = first
		r.undo()
		r.holds("ann:different bob:different ann ann bob")
		r.point = undo
		r.undo()
		r.holds("ann")
		r.counts("requests", r.requests.Load(), 4)
	})
}

func TestADecisionToSendDoesNotOutlastTheNextRestore(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "new")
		r.undo()
		r.holds("ann:different ann")
		r.latency.Store(int64(3 * time.Second))
		r.decide("ann", replayplan.Send)
		r.point = r.keep() // has the decision, but not the result
		r.has("ann", "a200r")
		time.Sleep(2 * time.Hour) // the service forgets the key
		sent := r.requests.Load()
		r.undo()
		r.holds("ann:" + string(replayplan.Forgotten) + " ann")
		r.counts("requests", r.requests.Load(), sent)
	})
}

func TestAReplayDoesNotWaitForAServiceThatIsDown(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "same same get")
		r.write("bob", "same")
		r.status.Store(503)
		r.counts("waits", r.undo().Waiting, "")
		r.write("cat", "a")
		time.Sleep(5 * time.Minute)
		r.holds("ann:unavailable ann:unavailable bob:unavailable")
		r.status.Store(0)
		r.decide("bob", replayplan.Send)
		r.has("bob", "200r")
	})
}

func TestAJobThatOmitsRequestsKeepsNoBodiesOfCalls(t *testing.T) {
	heldTest(t, func(r *replayer) {
		configure := r.adjust
		r.adjust = func(job *functions.Job) { configure(job); job.OmitRequests = []string{"t/diary"} }
		r.deploy("good", 1)
		r.write("ann", "+new")
		r.undo()
		earlier := r.holds("ann:different ann").Unmade[0]
		r.counts("the earlier body and its size", fmt.Sprintf("%q %d", earlier.Body, earlier.Size), `"" 1`)
	})
}

func TestRecordsThatAStuckReplayHasNotReadStayReplayedInput(t *testing.T) {
	heldTest(t, func(r *replayer) {
		r.write("ann", "+new")
		configure := r.Configure
		restart := func(silent bool) {
			r.Crash()
			r.Configure = func(c *taskmanager.Config) {
				configure(c)
				if open := c.Ingress; silent {
					c.Ingress = func(request *taskmanager.IngressRequest) (router.Ingress, error) {
						in, err := open(request)
						return silentSource{in}, err
					}
				}
			}
			r.Start()
			r.Ready()
		}
		time.Sleep(time.Minute) // for the checkpoint with the call's result
		restart(true)
		r.undo()
		time.Sleep(20 * time.Minute)
		restart(false)
		r.holds("ann:different ann")
		r.counts("requests", r.requests.Load(), 1)
	})
}

func TestARestoreWithoutKeptInputNeedsAcceptRepeats(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.points = functions.RestorePoints{}
		r.deploy("good", 1)
		r.write("ann", "b")
		request := jobmanager.RestoreRequest{At: r.keep()}
		r.adjust = func(job *functions.Job) { job.Services[0].ID, job.Compatibility = "bank", functions.Release060 }
		r.deploy("good", 1)
		r.refuses(request, "to bank, pay; nothing was changed\nadd --accept-repeats")
		request.AcceptRepeats = true
		view, err := r.Jobs.Restore(r.t.Context(), "job", request)
		r.ok(view, err)
		r.counts("repeats calls", view.RepeatsCalls, true)
	})
}
