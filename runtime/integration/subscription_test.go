package integration_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/testenv/sse"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// promptly is well below the second after which changes that nobody awaits are committed.
const promptly = 200 * time.Millisecond

func TestSubscriptionSeesEveryKindOfChange(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		c.Deploy(c.job("v1", 3))
		f := c.follow(c.local(), "a/get")
		f.expect("", promptly)
		for _, step := range []struct {
			key, command string
			after        time.Duration
			want         string
		}{
			{"a", "text one", 0, "one"},
			{"a", "text one", 0, noEvent},
			{"b", "text other", 0, noEvent},
			{"a", "text fail", 0, "failure invocation-failed"},
			{"a", "later text ", 10 * time.Second, ""},
			{"a", "brief B", 0, "B"},
			{"b", "text", time.Minute, ""},
			{"a", "tag x1", 0, "x=1"},
			{"a", "tag x2", 0, "x=2"},
			{"a", "later tag y3", 10 * time.Second, "x=2 y=3"},
			{"b", "text", 50 * time.Second, "y=3"},
			{"b", "text", 10 * time.Second, ""},
			{"a", "log L", 0, "L"},
			{"a", "later log M", time.Minute, "M"},
			{"b", "text", 10 * time.Second, ""},
			{"b", "all !", 0, "!"},
		} {
			c.t.Log(step)
			c.Broker.Produce("in", step.key, []byte(step.command))
			f.expect(step.want, step.after+promptly)
		}
		edit := jobmanager.StateEdit{State: "text", Form: jobmanager.FormJSON, Value: []byte(`"edited"`)}
		c.ok(c.Jobs.EditState(c.t.Context(), "job", functions.TypeName{Namespace: "t", Name: "note"}, "a", edit))
		f.expect("edited!", promptly)
		c.Deploy(c.job("v2", 3))
		f.expect("v2:edited!", promptly)
		c.Deploy(c.job("v1", 2))
		f.expect("edited!", 2*time.Second)
	})
}

func TestSubscriptionNeverShowsUncommittedState(t *testing.T) {
	for _, interval := range []time.Duration{0, time.Minute} { // the write is in a sealed epoch, or in the open one
		liveTest(t, 0, func(c *liveCluster) {
			var lostWrites atomic.Int64
			note := &c.Modules["v1"][0]
			run := note.Run
			note.Run = func(call *runtimetest.Call) error {
				if string(call.Value) == "text lost" {
					lostWrites.Add(1)
				}
				return run(call)
			}
			job := c.job("v1", 1)
			job.Checkpoints.Interval, job.Restart.Delay = interval, time.Second
			c.Deploy(job)
			c.Call("t/note", "a", "text safe")
			early := c.follow(c.local(), "a/get")
			early.expect("safe", promptly)
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
			defer cancel()
			c.Fault(func(string, string) error {
				<-ctx.Done() // an immediate error would end the attempt, and leave no uncommitted state
				return syscall.EIO
			})
			for _, key := range []string{"a", "b"} {
				go c.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/note", Key: []byte(key), Body: []byte("text lost")})
			}
			early.expect(noEvent, promptly)
			if n := lostWrites.Load(); n != 2 {
				c.t.Fatalf("interval %v: %d uncommitted writes ran, want 2", interval, n)
			}
			late := c.follow(c.local(), "b/get", "Weir-Subscriptions", "/in/t/note/a/get,/in/t/note/b/get")
			late.expect(noEvent, promptly)
			early.expect(noEvent, promptly)
			late.leave()
			early.leave()
			c.Crash()
			c.Fault(nil)
			c.Start()
			c.Ready()
			c.follow(c.local(), "a/get").expect("safe", interval+5*time.Second)
		})
	}
}

func TestSubscriptionResumesFromAnEventID(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		c.Deploy(c.job("v1", 1))
		c.Call("t/note", "a", "brief old")
		first := c.follow(c.local(), "a/get")
		first.expect("old", promptly)
		first.leave()
		resume := func(from router.Cursor) *follower {
			return c.follow(c.local(), "a/get", "Last-Event-ID", from.String())
		}
		seen, _ := router.ParseCursor(first.lastID())
		same := resume(seen)
		same.expect(noEvent, 55*time.Second)

		ahead := seen
		ahead.Epoch += 100
		resume(ahead).expect("end server-behind", promptly)
		ahead.Job, ahead.Digest = ahead.Job+1, 1 // a job of the same name that was deleted
		resume(ahead).expect("old", promptly)

		seen.Time, seen.Digest = seen.Time+61_000, 1 // another server's clock has passed the TTL
		resume(seen).expect("", 10*time.Second)
		same.expect("", promptly)
		c.refuses("bad-subscription", "a/get", "Last-Event-ID", "17")
	})
}

func TestSubscriptionsShareOnlyIdenticalRequests(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		c.Deploy(c.job("v1", 1))
		queries := []string{"ann", "ann", "ann", "bob"}
		var all []*follower
		for _, query := range queries {
			all = append(all, c.follow(c.local(), "a/get?"+query))
			all[len(all)-1].expect(query, promptly)
		}
		before, _ := c.Jobs.Job(c.t.Context(), "job")
		c.Call("t/note", "a", "text !")
		for i, f := range all {
			f.expect(queries[i]+"!", promptly)
		}
		all[0].expect(noEvent, time.Minute)
		after, _ := c.Jobs.Job(c.t.Context(), "job")
		if runs := after.Invocations - before.Invocations; runs != 3 || after.Subscriptions != 4 {
			c.t.Errorf("%d invocations for %d subscriptions, want one write and two reads for 4", runs, after.Subscriptions)
		}
	})
}

func TestSlowSubscriberSkipsToTheLatestValue(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		c.Deploy(c.job("v1", 1))
		slow, fast := c.follow(c.local(), "a/get"), c.follow(c.local(), "a/get")
		fast.expect("", promptly)
		for n := range 30 { // for longer than a lease
			c.Call("t/note", "a", fmt.Sprint("text ", n))
			fast.expect(fmt.Sprint(n), promptly)
			fast.expect(noEvent, time.Second)
		}
		for _, want := range []string{"", "0", "29"} { // the first two were in transit
			slow.expect(want, promptly)
		}
	})
}

func TestSubscriptionQuota(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		c.ok(c.Jobs.SetQuota(c.t.Context(), "default", functions.Quota{Subscriptions: 2}))
		c.Deploy(c.job("v1", 2))
		a := c.follow(c.local(), "a/get")
		a.expect("", promptly)
		c.ok(c.Jobs.Scale(c.t.Context(), "job", 3, jobmanager.DeployOptions{}))
		a.expect(noEvent, 2*time.Second)
		// A subscription whose server dies after one poll.
		c.ok(c.Tasks.Dispatch(c.t.Context(), &router.Call{Namespace: "default", Type: "t/note", Key: []byte("b"), Handler: "get", Watch: &router.Watch{ID: 1}}))
		c.refuses("429", "c/get")
		a.expect(noEvent, time.Minute)
		c.follow(c.local(), "c/get")
		c.refuses("too-many-subscriptions", "d/get")
		a.leave()
		if view, _ := c.Jobs.Quota(c.t.Context(), "default"); view.Used.Subscriptions != 1 {
			c.t.Errorf("%d subscriptions after one of two has left", view.Used.Subscriptions)
		}
	})
}

func TestSubscriptionAndJobLifecycle(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		job := c.job("v1", 1)
		job.Ingresses, job.Autoscale = nil, &functions.Autoscale{Max: 1, IdleAfter: 4 * time.Second}
		c.Deploy(job)
		sleeps := func() bool {
			time.Sleep(time.Minute)
			view, _ := c.Jobs.Job(c.t.Context(), "job")
			return view.State == jobmanager.Sleeping
		}
		for range 2 {
			if !sleeps() {
				c.t.Fatal("the job stays awake without subscribers")
			}
			f := c.follow(c.local(), "a/get")
			if f.expect("", time.Second); sleeps() {
				c.t.Fatal("the job sleeps despite a subscriber")
			}
			f.leave()
		}
		f := c.follow(c.local(), "a/get")
		f.expect("", promptly)
		job = c.job("v2", 1)
		job.Ingresses, job.Modules[0].Description.Functions[0].Handlers[0].Name = nil, "show"
		c.Deploy(job)
		f.expect("end not-found", 2*time.Second)

		f = c.follow(c.local(), "a/show")
		f.expect("v2:", promptly)
		c.ok(c.Jobs.Stop(c.t.Context(), "job"))
		f.expect("end job-at-rest", 2*time.Second)
		c.refuses("job-at-rest", "a/show")
		c.ok(nil, c.Jobs.Delete(c.t.Context(), "job"))
		synctest.Wait()
		c.refuses("404", "a/show", "Last-Event-ID", f.lastID())
	})
}

// Subscribers reach the key directly, through another task's process, and through the JobManager.
func TestSubscriptionsFollowTheirKeyThroughACluster(t *testing.T) {
	liveTest(t, 3, func(c *liveCluster) {
		c.AwaitTaskManagers()
		c.Deploy(c.job("v1", 1))
		seen := map[*follower]int{}
		for _, tasks := range append(c.Others, c.Tasks) {
			f := c.follow(tasks.Dispatch, "a/get")
			f.expect("", time.Second)
			seen[f] = 0
		}
		written := 0
		for _, disturb := range []func(){
			func() {},
			c.Lead,
			func() { c.ok(c.Jobs.Scale(c.t.Context(), "job", 5, jobmanager.DeployOptions{})) },
			func() { c.Deploy(c.job("v2", 5)) },
			func() { c.ok(c.Jobs.Restart(c.t.Context(), "job")) },
			c.Lead,
		} {
			for i := range 40 {
				written++
				if c.Broker.Produce("in", "a", fmt.Append(nil, "text ", written)); i == 20 {
					disturb()
				}
				time.Sleep(3 * time.Millisecond)
			}
			for f := range seen {
				for seen[f] < written {
					got := f.next(10 * time.Second)
					n, err := strconv.Atoi(strings.TrimPrefix(got, "v2:"))
					if err != nil || n < seen[f] {
						c.t.Fatalf("got %q after %d, with %d written", got, seen[f], written)
					}
					seen[f] = n
				}
			}
		}
	})
}

func TestSubscriptionsDoNotCrowdOutCallsAtTheJobManager(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		c.Deploy(c.job("v1", 1))
		for range 33 {
			f := c.follow(c.Jobs.Call, "a/get", "Weir-Subscriptions", strings.Repeat(",/in/t/note/a/get", 128)[1:])
			for range 128 {
				f.expect("", promptly)
			}
		}
		answer, err := c.Jobs.Call(c.t.Context(), &router.Call{Namespace: "default", Type: "t/note", Key: []byte("b"), Body: []byte("text x")})
		if err != nil || answer.Problem != nil {
			c.t.Fatal(err, answer.Problem)
		}
	})
}

func TestEndUserStreamHidesCausesAndHasHeartbeats(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		job := c.job("v1", 1)
		job.HTTP.Rules = map[string]functions.AccessRule{"t/note#get": {Allow: "true", Anonymous: true}}
		c.Deploy(job)
		cause := io.ErrNoProgress.Error() // see showNote
		handler, err := httpio.NewHandler(httpio.Config{EndUsers: httpio.NewEndUsers(access.EndUserConfig{Log: slog.Default()})}, c.Jobs.Call)
		c.ok(nil, err)
		stream, err := sse.Open(c.t.Context(), &http.Client{Transport: pipeTransport{handler}}, "http://localhost/in/t/note/a/get?fail")
		c.ok(nil, err)
		defer stream.Close()
		defer time.AfterFunc(100*time.Second, handler.EndStreams).Stop()
		for _, want := range []string{"only to the job's operators", "{:", "{:", "shutting-down"} {
			e, err := stream.Next()
			if text := fmt.Sprint(e); !strings.Contains(text, want) || strings.Contains(text, cause) {
				c.t.Fatalf("got %v, %v; want %q without %q", e, err, want, cause)
			}
		}
	})
}
