package sim

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job "drafts" overwrites a few values under a storage quota, and is deployed and restored often.
const (
	draftsJob       = "drafts"
	draftsNamespace = "writers"
	draftType       = "drafts/draft"
	draftKeys       = 2
	draftBytes      = 96 << 10
	draftsQuota     = 24 * draftBytes
)

// draftsModel is the model of "a job stops only for the points that must stay, and a point has the
// state of its checkpoint, even after it was compacted".
type draftsModel struct {
	limited atomic.Bool
	writers atomic.Int64
	held    sync.Map    // has as keys the points that were requested or restored from
	unsure  atomic.Bool // such a request has failed, so held may lack a point
}

func drafts() *sideJob {
	return &sideJob{
		name: draftsJob, namespace: draftsNamespace, tend: (*world).limitDrafts,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: draftType, States: []string{sideState}, Run: storeBlob}}
		},
		configure: func(_ *world, job *functions.Job) { job.Compatibility, job.RestorePoints.Disabled = "0.7.0", false },
	}
}

func (w *world) limitDrafts(ctx context.Context, jobs *jobmanager.Manager) error {
	if w.drafts.limited.Load() {
		return nil
	}
	_, err := jobs.SetQuota(ctx, draftsNamespace, functions.Quota{Storage: draftsQuota})
	w.drafts.limited.Store(err == nil)
	return err
}

func (w *world) draftsIdle() bool { return w.drafts.limited.Load() && w.drafts.writers.Load() == 0 }

// writeDraft tries once to overwrite a value. Its size tells it from the others.
func (w *world) writeDraft() bool {
	if !w.drafts.limited.Load() || !w.established() {
		return false
	}
	w.sendDraft(w.random.IntN(draftKeys), draftBytes+w.random.IntN(draftBytes), w.scheduler.steps, new(router.Answer))
	return true
}

// sendDraft starts a client that stores a value through a TaskManager. Read its answer after draftsIdle.
func (w *world) sendDraft(key, size, via int, answer *router.Answer) {
	w.scheduler.note("write %d bytes to draft %d", size, key)
	w.drafts.writers.Add(1)
	step := w.scheduler.steps
	w.clients.Go(func() {
		defer w.drafts.writers.Add(-1)
		if w.scheduler.hold(nil, client, fmt.Sprint("client/draft/", step)) == died {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second+time.Duration(size))
		defer cancel()
		call := &router.Call{Namespace: draftsNamespace, Type: draftType, Key: fmt.Append(nil, key), Body: fmt.Append(nil, size)}
		*answer, _ = w.front.Load().dispatchVia(ctx, via, call)
	})
}

// keepDrafts tries once to deploy the job, to restore it, or to request a point.
func (w *world) keepDrafts() {
	p, release, choice := w.front.Load(), 2+w.wishes, w.random.IntN(1<<10)
	how := pick(w.random, "deploy", "deploy", "deploy", "restore", "keep")
	w.wishFor(how+" the drafts", func(ctx context.Context, jobs *jobmanager.Manager) error {
		list, err := jobs.RestorePoints(ctx, draftsJob)
		var held jobmanager.Moment
		switch err = p.after("drafts", err); {
		case err != nil:
			return err
		case how == "keep":
			held, err = jobs.CreateRestorePoint(ctx, draftsJob, "")
		case how == "restore" && len(list.Points) > 0:
			held.Checkpoint = list.Points[choice%len(list.Points)].Checkpoint
			_, err = jobs.Restore(ctx, draftsJob, jobmanager.RestoreRequest{At: fmt.Sprint(held.Checkpoint)})
		default:
			_, err = jobs.Deploy(ctx, w.sideSpec(w.sides.named(draftsJob), release), jobmanager.DeployOptions{})
			return err
		}
		if err == nil {
			w.drafts.held.Store(held.Checkpoint, true)
		} else {
			w.drafts.unsure.Store(true)
		}
		return err
	})
}

// judgeDrafts restores a point, grows the job until it is refused, and then restores what remains.
func (w *world) judgeDrafts() {
	w.restoreDrafts()
	before := w.draftPoints()
	var answer router.Answer
	for key, refusals := draftKeys, 0; refusals < 3 && !w.violated(); key++ { // a quota follows the data with a delay
		if key > 40 {
			w.violate("quota", "the drafts do not stop at their quota; the last write gets %d", answer.Status)
		}
		for via := range w.plan.taskManagers { // those without a task of the job do not forward requests here
			w.sendDraft(key, draftsQuota/8, key+via, &answer)
			w.until(w.draftsIdle)
			if answer.Status != http.StatusNotFound && answer.Status != http.StatusServiceUnavailable {
				break
			}
		}
		w.wait(time.Second)
		if refusals++; answer.Status != http.StatusTooManyRequests {
			refusals = 0
		}
	}
	after := w.draftPoints()
	if w.violated() {
		return
	}
	var deployment, undo uint64
	for i, p := range before {
		if p.Reason == "deployment" {
			deployment = p.Checkpoint
		} else if p.Reason == "restore" {
			undo = p.Checkpoint
		} else if p.Reason == "result" && i > 0 {
			undo = before[i-1].Checkpoint
		}
	}
	for _, p := range before {
		_, requested := w.drafts.held.Load(p.Checkpoint)
		essential := requested || p.Reason == "request" || p.Checkpoint == deployment || p.Checkpoint == undo
		switch at := slices.IndexFunc(after, func(other jobmanager.RestorePoint) bool { return other.Checkpoint == p.Checkpoint }); {
		case at < 0 && essential:
			w.violate("quota", "the point %d has given way; the points were %+v", p.Checkpoint, before)
		case at < 0:
			w.reach("point gave way")
		case !essential && after[at].OwnBytes > draftBytes && !w.drafts.unsure.Load():
			w.violate("quota", "the job has stopped, although the point %d could give way: %+v", p.Checkpoint, after)
		}
	}
	w.restoreDrafts()
}

// askDrafts runs a command after the faults. It repeats it for a while, because the job may be restarting.
func (w *world) askDrafts(what string, do func(context.Context, *jobmanager.Manager) error) {
	var err error
	for try := 0; try < 10 && w.until(w.idle); try++ {
		w.wishFor(what, func(ctx context.Context, jobs *jobmanager.Manager) error {
			err = do(ctx, jobs)
			return err
		})
		if w.until(w.idle) && err == nil {
			return
		}
		w.wait(2 * time.Second)
	}
	w.violate("quota", "%s does not succeed: %v", what, err)
}

func (w *world) draftPoints() []jobmanager.RestorePoint {
	var list jobmanager.RestorePointList
	w.wait(time.Second)
	w.askDrafts("list the points", func(ctx context.Context, jobs *jobmanager.Manager) (err error) {
		list, err = jobs.RestorePoints(ctx, draftsJob)
		return err
	})
	return list.Points
}

// restoreDrafts restores a point, if possible a compacted one, and compares its state with that of its checkpoint.
func (w *world) restoreDrafts() {
	all := w.draftPoints()
	if len(all) == 0 || w.violated() {
		return
	}
	number, last := pick(w.random, all...).Checkpoint, w.sides.latest(draftsJob)
	for _, p := range all {
		for _, f := range w.sides.at(draftsJob, p.Checkpoint).Files() {
			p.Bytes -= f.Length
		}
		if p.Bytes < -draftBytes {
			number = p.Checkpoint
			w.reach("point compacted")
		}
	}
	w.drafts.held.Store(number, true)
	w.askDrafts("restore the drafts", func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Restore(ctx, draftsJob, jobmanager.RestoreRequest{At: fmt.Sprint(number)})
		return err
	})
	for n := last.Number; n <= w.sides.latest(draftsJob).Number; n++ {
		if c := w.sides.at(draftsJob, n); c != nil && c.Restored != last.Restored {
			if !maps.Equal(c.values, w.sides.at(draftsJob, number).values) {
				w.violate("restore", "checkpoint %d of the drafts lacks the state of point %d", n, number)
			}
			return
		}
	}
	w.violate("restore", "no checkpoint of the drafts restores point %d", number)
}
