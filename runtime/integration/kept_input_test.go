package integration_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// diary appends each message to its state and publishes it. The bad version appends upper case, and
// fails on "x". The good one rejects "y".
func diary(bad bool) runtimetest.Module {
	return runtimetest.Module{{Type: "t/diary", States: []string{"text"}, Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}}, Run: func(c *runtimetest.Call) error {
		word := strings.TrimSpace(string(c.Value))
		switch {
		case word == "x" && bad:
			return errors.New("a bug")
		case word == "y" && !bad:
			return runtimetest.FailureCode(abi.CodeTerminal)
		case word == "call":
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")})
			return nil
		case word == "timer" || word == "later" || word == "bug":
			delay := map[bool]int64{true: 3_600_000, false: 1500}[word == "bug" && !bad]
			c.SendLater("t/diary", c.Key, []byte("t"), delay, strings.TrimPrefix(word, "later"))
			return nil
		case word == "tell":
			c.Send("t/diary", "ann", []byte("m"))
			return nil
		case word == "send":
			c.Send("t/diary", c.Key, []byte("s"))
			return nil
		case bad:
			word = strings.ToUpper(word)
		}
		c.Set(0, append(slices.Clone(c.States[0]), word...))
		c.Put("out", c.Key, []byte(word))
		return nil
	}}}
}

// replayer has deployed the bad version after the good one, which has written "a" for ann.
type replayer struct {
	undoer
	job      *functions.Job // as last deployed
	point    string
	points   functions.RestorePoints
	adjust   func(*functions.Job) // optional
	latency  atomic.Int64         // of the service
	status   atomic.Int64         // likewise; 0 means 200
	requests atomic.Int64
}

func replayTest(t *testing.T, test func(*replayer)) {
	for name, inline := range map[string]int{"inline": 0, "files": -1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &replayer{undoer: undoer{runtimetest.New(t, runtimetest.NewBroker(2, "in", "out", "dead")), t}, points: functions.RestorePoints{KeepInput: true}}
				r.Modules["good"], r.Modules["bad"], r.Inline, r.Log = diary(false), diary(true), inline, io.Discard
				r.Configure = func(c *taskmanager.Config) {
					withSchedules(c)
					c.CallService = func(ctx context.Context, _ *router.ServiceRequest) (router.ServiceResponse, error) {
						r.requests.Add(1)
						select {
						case <-time.After(time.Duration(r.latency.Load()) + 100*time.Millisecond):
						case <-ctx.Done():
						}
						return router.ServiceResponse{Status: cmp.Or(int(r.status.Load()), 200), Body: []byte("r")}, ctx.Err()
					}
				}
				r.Start()
				r.Ready()
				r.deploy("good", 1)
				r.write("ann", "a")
				r.point = r.keep()
				r.deploy("bad", 1)
				test(r)
			})
		})
	}
}

func (r *replayer) deploy(digest string, tasks int) {
	job := r.Job("job", digest, tasks, "t/diary")
	job.RestorePoints, job.Services = r.points, []functions.Service{{ID: "pay", Concurrency: 8, Retry: functions.Retry{Attempts: 3}}}
	if r.adjust != nil {
		r.adjust(job)
	}
	r.job = job
	r.Deploy(job)
}

// write sends each word as WORD[/IDEMPOTENCY-KEY], or as a record if it starts with +.
func (r *replayer) write(key, words string) {
	for word := range strings.FieldsSeq(words) {
		word, id, _ := strings.Cut(word, "/")
		if word[0] == '+' {
			r.Broker.Produce("in", key, []byte(word[1:]))
		} else {
			r.send(router.Call{Namespace: "default", Type: "t/diary", Key: []byte(key), Body: []byte(word), Idempotency: id})
		}
		time.Sleep(time.Second)
	}
}

// send holds a request as the data plane does. A TaskManager learns of a replay's end after the JobManager.
func (r *replayer) send(call router.Call) {
	for range 10 {
		answer, err := r.Tasks.Dispatch(r.t.Context(), new(call))
		r.ok(answer, err)
		// Just after a restart, the TaskManager may not know the job's functions yet.
		if p := answer.Problem; p == nil || p.Type != "job-not-running" && p.Type != "function-not-running" {
			return
		}
		r.t.Log("holding a request:", answer.Problem.Title)
		time.Sleep(100 * time.Millisecond)
	}
	r.t.Fatal("the job takes no requests")
}

func (r *replayer) request(in replayplan.Input) jobmanager.RestoreRequest {
	in.RepeatedOutput, in.AcceptRepeats = cmp.Or(in.RepeatedOutput, "skip"), true
	return jobmanager.RestoreRequest{At: r.point, Options: replayplan.Options{Input: in}}
}

func (r *replayer) replay(in replayplan.Input) jobmanager.RestoreView {
	r.t.Helper()
	view, err := r.Jobs.Restore(r.t.Context(), "job", r.request(in))
	r.ok(view, err)
	return view
}

func (r *replayer) has(key, want string) {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	state, err := r.Jobs.State(r.t.Context(), "job", functions.TypeName{Namespace: "t", Name: "diary"}, key, jobmanager.StateRead{})
	var got []byte
	for _, s := range state.States {
		if s.Name == "text" {
			got, _ = s.Value.([]byte)
		}
	}
	if string(got) != want || err != nil && want != "" {
		r.t.Fatalf("%s has %q (%v), want %q", key, got, err, want)
	}
}

func (r *replayer) counts(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func TestKeptInputIsReplayedOnceInItsOrder(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "b/1 +c b/1 send d call e +f")
		r.has("ann", "aBCSDREF")
		r.refuses(jobmanager.RestoreRequest{At: r.point}, "--repeated-output")
		view := r.replay(replayplan.Input{})
		r.counts("requests", view.Replay.Requests, "map[t/diary#:5]")
		r.write("ann", "b/1 g +h")
		r.has("ann", "abcsdrefgh")
		r.counts("output", r.Broker.Count("out"), 10)
		r.replay(replayplan.Input{RepeatedOutput: "publish"})
		r.has("ann", "abcsdrefgh")
		r.counts("output", r.Broker.Count("out"), 19)
		r.point = fmt.Sprint(view.Undo)
		r.replay(replayplan.Input{})
		r.has("ann", "aBCSDREFGH")
	})
}

func TestKeptInputMayReuseAnExpiredIdempotencyKey(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "b/1")
		r.Stop()
		time.Sleep(25 * time.Hour)
		r.Start()
		r.Ready()
		time.Sleep(time.Second)
		r.write("ann", "c/1")
		r.replay(replayplan.Input{})
		r.write("ann", "d/1")
		r.has("ann", "abc")
	})
}

func TestKeptInputThatFailsIsSkippedOrBecomesALetter(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "x y b")
		r.counts("failed", r.replay(replayplan.Input{}).Replay.Failed, 1)
		r.has("ann", "ab")
		r.counts("letters of x and y", r.Broker.Count("dead"), 2)
		r.replay(replayplan.Input{FailedRequests: "replay"})
		r.has("ann", "axb")
	})
}

func TestKeptInputCanBeLeftOut(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "b c d")
		r.write("bob", "e")
		r.refuses(r.request(replayplan.Input{SkipHandlers: []string{"t/diary#done"}}), "no kept input")
		r.refuses(r.request(replayplan.Input{SkipKeys: []string{"ann", "bbo"}}), "bbo")
		r.refuses(r.request(replayplan.Input{SkipFrom: "noon"}), "not a time")
		r.replay(replayplan.Input{SkipFrom: "3500ms ago", SkipUntil: "2500ms ago", SkipHandlers: []string{"t/diary"}})
		r.has("ann", "abd")
		r.refuses(r.request(replayplan.Input{}), "--skipped-before")
		r.replay(replayplan.Input{SkippedBefore: "skip", SkipKeys: []string{"bob"}})
		r.write("bob", "f")
		r.replay(replayplan.Input{SkippedBefore: "skip"})
		r.has("ann", "abd")
		r.has("bob", "f")
		r.replay(replayplan.Input{SkippedBefore: "replay"})
		r.has("bob", "ef")
	})
}

func TestKeptInputIsReplayedByFixedCode(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "b")
		r.point = r.keep()
		r.write("ann", "c")
		r.deploy("good", 3)
		r.write("ann", "d")
		request := r.request(replayplan.Input{})
		request.KeepCode = true
		view, err := r.Jobs.Restore(r.t.Context(), "job", request)
		r.ok(view, err)
		r.counts("changes", view.DeploymentPlan.Changes, "[]")
		r.has("ann", "aBcd")
	})
}

func TestKeptInputSurvivesAnInterruptedReplay(t *testing.T) {
	replayTest(t, func(r *replayer) {
		keys := strings.Fields("bob cat dan eve fay gus")
		for _, key := range keys {
			r.write(key, "later call c")
		}
		r.latency.Store(int64(time.Minute))
		r.counts("waits", r.replay(replayplan.Input{}).Waiting != "", true)
		r.counts("a new request", r.Call("t/diary", "bob", "z").Status, 503)
		r.deploy("good", 3)
		time.Sleep(time.Second)
		r.Crash()
		r.Start()
		r.Ready()
		time.Sleep(time.Second)
		r.point = r.keep()
		erasing{flows{Cluster: r.Cluster, t: r.t}}.erase(jobmanager.Erasure{Keys: keys[5:]})
		r.latency.Store(0)
		r.deploy("good", 2)
		for range 2 {
			for _, key := range keys[:5] {
				r.has(key, "rtc")
			}
			r.has("gus", "")
			r.replay(replayplan.Input{AcceptGap: true})
		}
	})
}

func (r *replayer) fill(key string, requests int) {
	for range requests {
		r.Call("t/diary", key, "b"+strings.Repeat(" ", 4000))
	}
}

func TestKeptInputHasAGapAtItsLimitOrIfItIsOff(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.points.MaxInput = 400_000
		r.deploy("bad", 1)
		r.fill("bob", 200)
		r.refuses(r.request(replayplan.Input{}), "--accept-gap")
		plan := r.replay(replayplan.Input{AcceptGap: true}).Replay
		r.counts("dropped about half", plan.Dropped > 100 && plan.Dropped < 140, true)
		r.has("bob", strings.Repeat("b", 200-int(plan.Dropped)))
		r.point, r.points = r.keep(), functions.RestorePoints{}
		r.write("ann", "b")
		r.deploy("bad", 1)
		r.write("ann", "unkept")
		r.counts("files", erasing{flows{Cluster: r.Cluster, t: r.t}}.holding("unkept"), "[]")
		r.refuses(r.request(replayplan.Input{}), "--accept-gap")
		r.replay(replayplan.Input{AcceptGap: true})
		r.has("ann", "ab")
	})
}

func TestKeptInputEndsWithAPurgeOrItsPoints(t *testing.T) {
	replayTest(t, func(r *replayer) {
		x := erasing{flows{Cluster: r.Cluster, t: r.t}}
		r.write("cat", "expiring")
		r.write("ann", "private")
		r.write("dan", "tell")
		r.fill("bob", 150)
		r.write("ann", "private")
		x.erase(jobmanager.Erasure{Keys: []string{"cat"}})
		x.erase(jobmanager.Erasure{Purge: true})
		r.counts("files", x.holding("private"), "[]")
		r.write("ann", "n")
		r.write("dan", "tell")
		r.refuses(r.request(replayplan.Input{}), "erased keys")
		r.counts("erased", r.replay(replayplan.Input{AcceptGap: true}).Replay.Erased, 3)
		r.has("ann", "nm")
		r.has("cat", "")
		r.has("bob", strings.Repeat("b", 150))
		r.counts("kept", len(x.holding("expiring")) > 0, true)
		list, _ := r.Jobs.RestorePoints(r.t.Context(), "job")
		for _, p := range list.Points {
			r.ok(nil, r.Jobs.DeleteRestorePoint(r.t.Context(), "job", p.Checkpoint))
		}
		for range 400 {
			r.Call("t/diary", "bob", "")
		}
		r.counts("files", x.holding("expiring"), "[]")
	})
}

func TestKeptInputRepeatsTheKeyOfItsRedrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, service := undoer{runtimetest.New(t, nil), t}, &keyRecorder{busy: map[string]bool{}}
		u.Modules["good"], u.Modules["bad"], u.Log = payingModule(false)[:1], payingModule(false)[:1], io.Discard
		u.Modules["bad"][0].Run = func(*runtimetest.Call) error { return errors.New("a bug") }
		u.Configure = func(c *taskmanager.Config) { c.CallService = service.call }
		u.Start()
		u.Ready()
		for _, digest := range []string{"good", "bad", "good"} {
			job := u.Job("job", digest, 1)
			job.RestorePoints.KeepInput, job.Egresses, job.Modules[0].DeadLetter, job.StoreDeadLetters = true, nil, "", true
			job.Services = []functions.Service{{ID: "pay", Concurrency: 8, Retry: functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}}}
			if u.Deploy(job); digest == "bad" {
				u.Call("t/pay", "ann", "pay")
			}
		}
		u.ok(u.Jobs.Redrive(t.Context(), "job", nil))
		first, request := service.settled(), jobmanager.RestoreRequest{Version: 1}
		request.FailedRequests, request.AcceptRepeats = "replay", true
		u.ok(u.Jobs.Restore(t.Context(), "job", request))
		if again := service.settled(); len(first) != 2 || !slices.Equal(first, again) {
			t.Fatalf("the redrive paid with %v, and the replay with %v", first, again)
		}
	})
}

func TestKeptInputHasItsTimersInPlace(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "timer b c +later +d +e timer timer f g bug h i")
		r.has("ann", "aBTCDTEFTGHTI")
		for range 2 {
			r.replay(replayplan.Input{})
			r.has("ann", "abtcdteftghi")
			r.counts("output", r.Broker.Count("out"), 13)
		}
	})
}

func TestKeptInputPublishesWhatWasUnfinished(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "+x x call")
		r.latency.Store(int64(time.Hour))
		r.write("ann", "call")
		r.latency.Store(0)
		for range 2 {
			r.replay(replayplan.Input{FailedRequests: "replay"})
			r.has("ann", "axxrr")
			r.counts("output", r.Broker.Count("out"), 5)
		}
	})
}

func TestKeptInputSkipsTheOutputOfACallInItsPoint(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.latency.Store(int64(2 * time.Second))
		r.write("ann", "call")
		r.point = r.keep()
		r.has("ann", "aR")
		r.replay(replayplan.Input{})
		r.has("ann", "aR")
		r.counts("output", r.Broker.Count("out"), 2)
	})
}
