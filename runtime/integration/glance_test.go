package integration_test

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestACommittedReadAsksFilesOnlyForWhatChangedBeforeAnybodyAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startInline(t, bank, -1)
		c.Deploy(c.Job("job", "v1", 2))
		committed := jobmanager.StateRead{State: "sum", Committed: true}
		sum := func(key string) (any, error) {
			view, err := c.Jobs.State(t.Context(), "job", account, key, committed)
			if err != nil {
				return nil, err
			}
			return view.States[0].Value, nil
		}
		c.Call("t/account", "ann", "7")
		c.Call("t/account", "bob", "5")

		var unread atomic.Bool
		unread.Store(true)
		broken := func(step, name string) error {
			switch {
			case step == "write" && strings.Contains(name, "/data/"):
				return syscall.ENOSPC // no epoch is committed
			case step == "open" && unread.Load():
				return syscall.EIO
			}
			return nil
		}
		c.Fault(broken)
		answered := make(chan router.Answer, 1)
		go func() { answered <- c.Call("t/account", "ann", "1") }()
		time.Sleep(100 * time.Millisecond) // of the bubble: an epoch with the change has failed
		if got, err := sum("bob"); got != int64(5) {
			t.Errorf("the state that rests is read as %v, want 5 without any file: %v", got, err)
		}
		if got, err := sum("ann"); !errors.Is(err, syscall.EIO) {
			t.Errorf("the state that changes is read as %v, and not from files", got)
		}
		synctest.Wait() // until all its files have failed to open: the next read would share that
		unread.Store(false)
		if got, err := sum("ann"); got != int64(7) {
			t.Errorf("the state that changes is read as %v, and 7 is committed: %v", got, err)
		}
		c.Fault(nil)
		if answer := <-answered; string(answer.Body) != "8" {
			t.Errorf("the call is answered with %+v", answer)
		}
		if got, err := sum("ann"); got != int64(8) {
			t.Errorf("behind the commit the state is read as %v, want 8: %v", got, err)
		}

		unread.Store(true)
		c.Fault(broken)
		go func() { answered <- c.Call("t/account", "ann", "1") }()
		time.Sleep(100 * time.Millisecond)
		if got, err := sum("ann"); got != int64(8) {
			t.Errorf("the state that changes again is read as %v, want 8 without any file: %v", got, err)
		}
		c.Fault(nil)
		<-answered
	})
}

func TestAReadOfWhatRestsWaitsForNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startInline(t, bank, -1)
		c.Deploy(c.Job("job", "v1", 2))
		c.Call("t/account", "ann", "7")
		c.Call("t/account", "bob", "5")
		sum := func(key string) (any, error) {
			view, err := c.Jobs.State(t.Context(), "job", account, key, jobmanager.StateRead{State: "sum"})
			if err != nil {
				return nil, err
			}
			return view.States[0].Value, nil
		}
		c.Fault(func(step, name string) error {
			if step == "write" && strings.Contains(name, "/data/") {
				return syscall.ENOSPC // no epoch is committed
			}
			return nil
		})
		answered := make(chan router.Answer, 1)
		go func() { answered <- c.Call("t/account", "ann", "1") }()
		time.Sleep(100 * time.Millisecond)
		if got, err := sum("bob"); got != int64(5) {
			t.Errorf("the state that rests is read as %v, want 5: %v", got, err)
		}
		read := make(chan any, 1)
		go func() {
			got, _ := sum("ann")
			read <- got
		}()
		time.Sleep(time.Second)
		select {
		case got := <-read:
			t.Errorf("the state is read as %v, ahead of the commit of its last change", got)
		default:
		}
		c.Fault(nil)
		if <-answered; <-read != int64(8) {
			t.Error("the state that changed is not read as 8 behind the commit")
		}
	})
}

func TestAReadIsNotAnsweredWhenAnotherJobManagerHasTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, bank)
		c.Deploy(c.Job("job", "v1", 2))
		c.Call("t/account", "ann", "7")
		job, err := c.Jobs.Job(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		another := checkpoint.OpenLog(c.Storage, "jobs/"+job.UID)
		m, err := another.Latest(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		next := *m
		next.Number, next.Term = m.Number+1, m.Term+1
		if err := another.Append(t.Context(), &next); err != nil {
			t.Fatal(err)
		}
		if view, err := c.Jobs.State(t.Context(), "job", account, "ann", jobmanager.StateRead{}); err == nil {
			t.Errorf("who was replaced answers %+v", view)
		}
	})
}

func TestACommittedReadIsNeverOlderThanWhatSomebodyHasSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const users, each, disturbances = 6, 100, 9
		b := bother(t, startInFiles(t, typedCounter))
		name := functions.TypeName{Namespace: "t", Name: "counter"}
		var seen [3]atomic.Int64 // by key
		var read atomic.Int64
		done := make(chan struct{}, users*each)
		for user := range users {
			random := rand.New(rand.NewPCG(3, uint64(user)))
			go func() {
				for range each {
					l := <-b.now
					b.now <- l
					key := random.IntN(len(seen))
					before, got := seen[key].Load(), int64(-1)
					if random.IntN(3) == 0 {
						if out, _ := l.do(operation{strconv.Itoa(key), "add", 1}); !out.unknown {
							got = out.sum
						}
					} else {
						view, err := l.jobs.State(l.ctx, "job", name, strconv.Itoa(key), jobmanager.StateRead{Committed: true})
						if p := (*router.Problem)(nil); errors.As(err, &p) && p.Type == "unknown-key" {
							got = 0
						} else if err == nil {
							got = view.States[0].Value.(int64)
							read.Add(1)
						}
					}
					if got >= 0 && got < before {
						t.Errorf("key %d is %d, and was %d before", key, got, before)
					}
					for old := seen[key].Load(); got > old && !seen[key].CompareAndSwap(old, got); old = seen[key].Load() {
					}
					done <- struct{}{}
				}
			}()
		}
		for n := range users * each {
			<-done
			if every := users * each / disturbances; n%every == every/2 {
				b.disturb(t, n/every)
			}
		}
		b.end()
		if read.Load() < users*each/2 {
			t.Errorf("%d reads were answered", read.Load())
		}
	})
}

func TestStatesAreShownInTheOrderOfTheirDeclaration(t *testing.T) {
	c := start(t, tallies)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/tally", "ann", "5")
	for _, read := range []jobmanager.StateRead{{}, {Committed: true}} {
		view, err := c.Jobs.State(t.Context(), "job", tally, "ann", read)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, s := range view.States {
			names = append(names, s.Name)
		}
		if got := strings.Join(names, " "); got != "sum calls last least most" {
			t.Errorf("%+v: %s", read, got)
		}
	}
}
