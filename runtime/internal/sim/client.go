package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// betweenTries is how long a client waits that was turned away.
const betweenTries = 20 * time.Millisecond

// callRecord is a request and its answers.
type callRecord struct {
	history.Call
	done bool
}

// request makes a client that asks until it is answered, and now and then once more.
func (w *world) request() {
	c := &callRecord{Call: history.Call{Client: uint16(1000 + len(w.calls)), Seq: 1}}
	w.mu.Lock()
	w.calls = append(w.calls, c)
	w.mu.Unlock()
	times := 1 + w.random.IntN(2)
	w.scheduler.note("call %d, %d times", c.Client, times)
	w.clients.Go(func() {
		for range times {
			answer, ok := w.ask(c)
			if !ok {
				return
			}
			w.mu.Lock()
			c.Answers = append(c.Answers, answer)
			w.mu.Unlock()
		}
		w.mu.Lock()
		c.done = true
		w.mu.Unlock()
	})
}

// ask sends a request, under one Idempotency-Key, until it has its answer.
func (w *world) ask(c *callRecord) (count uint32, ok bool) {
	token := workload.Token{HTTP: true, Source: c.Client, Seq: c.Seq}
	body := workload.Message{Token: token, From: c.Client, Number: c.Seq}.Append(nil)
	for try := 0; ; try++ {
		if w.scheduler.hold(nil, client, fmt.Sprintf("client/%d", c.Client)) == died {
			return 0, false
		}
		answer, err := w.dispatch(try, requestTimeout+time.Duration(c.Client), &router.Call{
			Namespace: "default", Type: workload.Counter, Key: []byte(workload.CounterKey(token.Target())), Body: body,
			Idempotency: "client-" + strconv.Itoa(int(c.Client)),
		})
		if err != nil || answer.Status != 200 {
			time.Sleep(betweenTries)
			continue
		}
		if !w.manifests.wrote(answer.Epoch) {
			w.violate("commit", "call %d is answered with epoch %d, whose manifest is not durable", c.Client, answer.Epoch)
		}
		n, err := strconv.ParseUint(string(answer.Body), 10, 32)
		if err != nil {
			w.violate("history", "call %d is answered %q", c.Client, answer.Body)
		}
		return uint32(n), true
	}
}

// dispatch sends a call to one of the TaskManagers. The timeout applies only in runs with parcels.
// If the job can sleep, the JobManager takes the calls that find no task, as in a server.
func (w *world) dispatch(try int, timeout time.Duration, call *router.Call) (router.Answer, error) {
	p := w.front.Load()
	at := try % len(p.tasks)
	ctx, send := p.hosts[at].ctx, p.tasks[at].Dispatch
	if !w.plan.has("parcels") {
		return send(ctx, call)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if leader := p.leader.Load(); w.plan.has("lulls") {
		defer context.AfterFunc(leader.ctx, cancel)()
		send = leader.jobs.Dispatch(send)
	}
	return send(ctx, call)
}

// wishFor runs what an operator does, one wish at a time.
func (w *world) wishFor(what string, do func(context.Context, *jobmanager.Manager) error) {
	p := w.front.Load()
	done := make(chan error, 1)
	w.wish, w.resting = done, false
	w.wishes++
	w.scheduler.note("wish: %s", what)
	leader := p.leader.Load()
	w.clients.Go(func() { done <- do(leader.ctx, leader.jobs) })
	synctest.Wait() // else Go would choose between this and a step that follows at once
}

// idle says that no wish is under way, and that there is a JobManager to take one.
func (w *world) idle() bool {
	if w.front.Load().leader.Load().dead.Load() {
		return false
	}
	if w.wish == nil {
		return true
	}
	select {
	case err := <-w.wish:
		w.wish = nil
		w.mu.Lock()
		w.moving = w.moving && w.moved < w.moves
		w.mu.Unlock()
		if err != nil {
			w.scheduler.note("wish ended: %v", err)
			w.outrun = errors.Is(err, checkpoint.ErrExists)
		}
		return true
	default:
		return false
	}
}

// deploy deploys the job as it is to be.
func (w *world) deploy(parallelism, version int) {
	w.wishFor(fmt.Sprintf("deploy parallelism %d version %d", parallelism, version), func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Deploy(ctx, w.job(parallelism, version), jobmanager.DeployOptions{})
		return err
	})
}

// deployAnother deploys a random parallelism and version.
func (w *world) deployAnother() bool {
	if !w.idle() || w.moving {
		return false
	}
	w.deploy(1+w.random.IntN(4), 1+w.random.IntN(2))
	return true
}

// scale gives the job one task, and several in turn.
func (w *world) scale() bool {
	if !w.idle() || w.moving {
		return false
	}
	w.deploy(1+(w.left["scales"]-1)%2*(1+w.random.IntN(3)), 1)
	return true
}

// planCancel has the job canceled when the user is free, and perhaps only while it has unpublished output.
func (w *world) planCancel() { w.cancels, w.owes = true, w.random.IntN(2) == 0 }

// cancel cancels the job. It runs again when somebody looks after it.
func (w *world) cancel() {
	number := w.wishes + 1
	w.wishFor("cancel", func(ctx context.Context, jobs *jobmanager.Manager) error {
		view, err := jobs.Cancel(ctx, jobName)
		if err == nil && view.State == jobmanager.Canceled {
			w.tell(number, view.State)
		}
		return err
	})
}

// revive does what a person does who finds the job missing, failed or canceled.
func (w *world) revive() {
	p := w.front.Load()
	parallelism, version, again := w.plan.parallelism, 1, false
	if w.plan.has("cancels") { // drawn ahead: who is asked answers in an order that is Go's
		parallelism, version, again = 1+w.random.IntN(4), 1+w.random.IntN(2), w.random.IntN(2) == 0
	}
	w.wishFor("look after the job", func(ctx context.Context, jobs *jobmanager.Manager) error {
		view, err := jobs.Job(ctx, jobName)
		if err != nil {
			_, err = jobs.Deploy(ctx, w.job(w.plan.parallelism, 1), jobmanager.DeployOptions{})
			return err
		}
		if view.State == jobmanager.Running {
			w.seenRunning.Store(true)
		}
		if view.State != jobmanager.Failed && view.State != jobmanager.Suspended && view.State != jobmanager.Canceled {
			return nil
		}
		if err := p.comes("resume"); err != nil {
			return err
		}
		if view.State == jobmanager.Canceled && again {
			_, err = jobs.Deploy(ctx, w.job(parallelism, version), jobmanager.DeployOptions{})
			return err
		}
		_, err = jobs.Resume(ctx, jobName)
		return err
	})
}
