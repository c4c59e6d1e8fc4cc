package integration_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

const heavyUser, lightUser functions.User = 1, 2

// sharedJob has end users, two tasks, and a function that fills each store.
type sharedJob struct {
	*runtimetest.Cluster
	t        *testing.T
	keys     [2]string // one of each task
	requests int

	mu     sync.Mutex
	called []string // the bodies that the service has received, truncated
}

func (j *sharedJob) module() runtimetest.Module {
	effect := func(op abi.Op) func(*runtimetest.Call) error {
		return func(c *runtimetest.Call) error {
			if op := op; len(c.Value) > 0 {
				op.Value = c.Value
				c.Effect(op)
			}
			return nil
		}
	}
	return append(scriptedModule(0), runtimetest.Module{
		{Type: "t/fail", Run: func(*runtimetest.Call) error { return errors.New("broken") }},
		{Type: "t/relay", Run: func(c *runtimetest.Call) error { c.Send("t/fail", j.keys[1], c.Value); return nil }},
		{Type: "t/echo", Run: effect(abi.Op{Kind: abi.Reply})},
		{Type: "t/call", Run: effect(abi.Op{Kind: abi.Request, Target: []byte("slow"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")})},
	}...)
}

func (j *sharedJob) spec() *functions.Job {
	job := inEdition2(j.Job("job", "v1", 2))
	job.Egresses, job.Modules[0].Retry.Attempts = nil, 1
	job.HTTP.Rules = map[string]functions.AccessRule{"t/f": {Allow: "true", Anonymous: true}}
	job.Services = []functions.Service{{ID: "slow", URL: "http://slow.invalid", Concurrency: 16, Retry: functions.Retry{Attempts: 1}}}
	specs := job.Modules[0].Description.Functions
	specs[len(specs)-1].Handlers = []functions.HandlerSpec{{Name: "done", Access: "internal"}}
	return job
}

func withSharedJob(t *testing.T, processes int, test func(*testing.T, *sharedJob)) {
	synctest.Test(t, func(t *testing.T) {
		j := &sharedJob{Cluster: runtimetest.New(t, runtimetest.NewBroker(1)), t: t}
		j.Modules["v1"], j.Log, j.Processes, j.Piped = j.module(), io.Discard, processes, true
		j.Configure = func(c *taskmanager.Config) {
			c.CallService = func(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
				j.mu.Lock()
				j.called = append(j.called, string(r.Body[:min(len(r.Body), 8)]))
				j.mu.Unlock()
				select {
				case <-time.After(time.Minute):
				case <-ctx.Done():
				}
				return router.ServiceResponse{Status: 200}, ctx.Err()
			}
		}
		job := j.spec()
		j.keys = [2]string{keysOfTask(job, 0, 1)[0], keysOfTask(job, 1, 1)[0]}
		j.Start()
		j.AwaitTaskManagers()
		j.Deploy(job)
		test(t, j)
	})
}

// post returns the status of a user's request, or 0 if it is held.
func (j *sharedJob) post(user functions.User, call router.Call) int {
	j.requests++
	call.Namespace, call.Policy, call.Key, call.Ext = "default", router.Trusted, []byte(j.keys[0]), user.Append(nil)
	if call.Idempotency == "" {
		call.Idempotency = strconv.Itoa(j.requests)
	}
	ctx, cancel := context.WithTimeout(j.t.Context(), 5*time.Second)
	defer cancel()
	answer, _ := j.Tasks.Dispatch(ctx, &call) // it fails only at the timeout
	return answer.Status
}

func (j *sharedJob) want(status int, user functions.User, call router.Call) {
	j.t.Helper()
	if got := j.post(user, call); got != status {
		j.t.Fatalf("request %d, of user %d to %s: status %d, want %d", j.requests, user, call.Type, got, status)
	}
}

// fill checks that the heavy user is refused soon after n requests of 1 MB, and the light one is not.
func (j *sharedJob) fill(call router.Call, n, status int) {
	j.t.Helper()
	call.Body = make([]byte, 1e6)
	for range n {
		j.want(status, heavyUser, call)
	}
	for range 3 {
		j.post(heavyUser, call)
	}
	j.want(429, heavyUser, call)
	j.want(status, lightUser, call)
}

func TestDeadLettersRefuseOnlyTheUserWhoCausedThem(t *testing.T) {
	write := router.Call{Type: "t/f"}
	withSharedJob(t, 0, func(t *testing.T, j *sharedJob) {
		j.fill(router.Call{Type: "t/fail"}, 67, 500)
		j.Crash()
		j.Start()
		j.Ready()
		j.want(429, heavyUser, write)
		j.want(500, heavyUser, router.Call{Type: "t/fail", Idempotency: "1"})
		j.want(200, lightUser+1, write)
		if _, err := j.Jobs.DeleteDeadLetters(t.Context(), "job", nil); err != nil {
			t.Fatal(err)
		}
		j.want(200, heavyUser, write)
	})
}

func TestAUserIsChargedForFailuresInAnotherTask(t *testing.T) {
	withSharedJob(t, 2, func(_ *testing.T, j *sharedJob) { j.fill(router.Call{Type: "t/relay"}, 67, 204) })
}

func TestPendingCallsRefuseOnlyTheUserWhoCausedThem(t *testing.T) {
	withSharedJob(t, 0, func(_ *testing.T, j *sharedJob) {
		j.fill(router.Call{Type: "t/call"}, 67, 204)
		time.Sleep(90 * time.Second) // on the synctest clock
		j.want(200, heavyUser, router.Call{Type: "t/f"})
	})
}

func TestStoredResponsesRefuseOnlyTheUserWhoCausedThem(t *testing.T) {
	withSharedJob(t, 0, func(t *testing.T, j *sharedJob) {
		if _, err := j.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: 16 << 20}); err != nil {
			t.Fatal(err)
		}
		j.fill(router.Call{Type: "t/echo"}, 9, 200)
	})
}

func TestUnreadSignalsRefuseOnlyTheUserWhoSentThem(t *testing.T) {
	withSharedJob(t, 0, func(_ *testing.T, j *sharedJob) { j.fill(router.Call{Type: "t/flow", Handler: "signal.bid"}, 33, 202) })
}

func TestOneUserCannotTakeAllPlacesOfAHeldReply(t *testing.T) {
	withSharedJob(t, 0, func(_ *testing.T, j *sharedJob) {
		hold := router.Call{Type: "t/f", Body: []byte("hold")}
		for range 256 {
			j.post(heavyUser, router.Call{Type: hold.Type, Body: hold.Body, Async: true})
		}
		j.want(202, heavyUser, hold)
		j.want(0, lightUser, hold)
	})
}

func TestQueuedRequestsRefuseOnlyTheUserWhoSentThem(t *testing.T) {
	for _, processes := range []int{0, 2} {
		withSharedJob(t, processes, func(t *testing.T, j *sharedJob) {
			job := j.spec()
			job.Modules[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Minute, MaxBackoff: time.Minute}
			j.Deploy(job)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			body := make([]byte, 1e6)
			for range 70 { // they wait for the retry of the first
				go j.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Policy: router.Trusted, Type: "t/fail", Key: []byte(j.keys[0]), Body: body, Ext: heavyUser.Append(nil)})
				time.Sleep(10 * time.Millisecond)
			}
			j.want(503, heavyUser, router.Call{Type: "t/f"})
			j.want(200, lightUser, router.Call{Type: "t/f"})
		})
	}
}

func TestUsersTakeTurnsToCallAService(t *testing.T) {
	withSharedJob(t, 0, func(t *testing.T, j *sharedJob) {
		for range 100 {
			j.want(204, heavyUser, router.Call{Type: "t/call", Body: []byte("heavy")})
		}
		j.want(204, lightUser, router.Call{Type: "t/call", Body: []byte("light")})
		time.Sleep(time.Hour) // on the synctest clock
		j.mu.Lock()
		defer j.mu.Unlock()
		// The task sends 8 calls at a time, and the first 8 were already in flight.
		if at := slices.Index(j.called, "light"); at < 0 || at >= 16 || len(j.called) != 101 {
			t.Errorf("the light user's call had place %d of %d", at, len(j.called))
		}
	})
}
