package jobmanager

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// deploy makes a version current: modules alone are swapped at the next barrier, anything else restarts the job from a final epoch.
// What runs goes on until all are ready for the version that have to be; one that is refused changes nothing.
func (j *master) deploy(ctx context.Context, next *registry.Version, view func(uint64, bool) DeployedView, done chan<- changed) error {
	if j.change != nil {
		done <- changed{err: refusal(http.StatusConflict, "deploy-in-progress", "another change of this job is under way", "wait for it, or cancel the job")}
		return nil
	}
	if j.life.State() == Cancelling || j.life.Flushing() {
		done <- changed{err: canceling()}
		return nil
	}
	release, err := j.env.quotas.admit(j.name, useOf(&next.Job, true)) // also when nobody waits for the change any more
	if err != nil {
		done <- changed{err: err}
		return nil
	}
	if err := j.env.jobs.addFunctions(j.handle, &next.Job); err != nil {
		release()
		done <- changed{err: err}
		return nil
	}
	j.change = &change{version: next.Number, next: next, previous: j.record.Current, asked: time.Now(), release: release, view: view, done: done}
	if !j.life.Steady() {
		return j.replace(ctx)
	}
	j.cool(nil) // of a move, which is asked for again
	j.prepare()
	return nil
}

// prepare asks those who have to be ready for the version that is to take over.
func (j *master) prepare() {
	c := j.change
	j.nextQuery++
	c.question, c.waiting, c.equipped = j.nextQuery, map[string]bool{}, false
	c.swap = sameButModules(&j.version().Job, &c.next.Job)
	for w := range j.workers {
		c.waiting[w] = true
	}
	j.broadcast(&wire.Prepare{Attempt: j.attempt, ID: c.question, Version: c.next.Version, Restart: !c.swap})
	if !c.swap {
		c.kept, c.waiting[j.env.resources] = true, true
		j.demand(&wire.Reserve{Attempt: j.attempt, ID: c.question, Tasks: c.next.Job.Parallelism, Placement: c.next.Job.Placement})
	}
}

// prepared counts who is ready for the version that is to take over. With the last one it does; with one who cannot be, it is refused.
func (j *master) prepared(ctx context.Context, from string, question uint64, refused error) error {
	c := j.change
	switch {
	case c == nil || c.question != question || !c.waiting[from]:
		return nil
	case refused != nil:
		j.finishChange(DeployedView{}, refused)
		return nil
	}
	delete(c.waiting, from)
	switch {
	case len(c.waiting) > 0:
		return nil
	case !c.swap && !c.equipped && j.equip():
		return nil
	case !c.swap && j.life.Steady() && j.warm(c.next, c.asked):
		j.warmAt(c.places)
		return nil
	case !c.swap:
		return j.replace(ctx)
	}
	if err := j.remember(ctx, c.next); err != nil {
		j.finishChange(DeployedView{}, err)
		return behind(err)
	}
	return j.step(ctx, coordinator.Asked{Request: coordinator.Request{Version: c.version}})
}

// equip has TaskManagers make ready what tasks need that the job has not yet, and says whether there is anybody to wait for. All else
// the next attempt has from this one.
func (j *master) equip() bool {
	c := j.change
	tasks := map[string][]int{}
	for task := len(j.placeOf); task < len(c.places); task++ {
		if _, works := j.workers[c.places[task]]; works {
			tasks[c.places[task]] = append(tasks[c.places[task]], task)
		}
	}
	c.equipped = true
	j.nextQuery++
	c.question = j.nextQuery
	for w, theirs := range tasks {
		c.waiting[w] = true
		j.env.endpoint.Send(w, &wire.Prepare{Attempt: j.attempt, ID: c.question, Version: c.next.Version, Restart: true, Tasks: theirs})
	}
	return len(tasks) > 0
}

// loaded words what a TaskManager says of a version that it was to be ready for.
func (j *master) loaded(p *wire.Prepared) error {
	switch {
	case p.Away != "":
		return refusal(http.StatusServiceUnavailable, "broker-away", "a broker does not answer", p.Away+"; "+j.unchanged()+"; deploy again when it does")
	case p.Error == "":
		return nil
	}
	return refusal(http.StatusUnprocessableEntity, "module-refused", "the version cannot be loaded", p.Error+"; "+j.unchanged())
}

// reserved words what the ResourceManager says of the slots that a version needs.
func (j *master) reserved(r *wire.Reserved) error {
	if r.Reason == "" {
		return nil
	}
	return refusal(http.StatusTooManyRequests, "no-slots", "not enough slots", r.Reason+"; "+j.unchanged())
}

func (j *master) unchanged() string {
	return fmt.Sprintf("nothing was changed, and version %d runs on", j.record.Current)
}

// replace has the job go on as the version that is to run, in another attempt.
func (j *master) replace(ctx context.Context) error {
	if err := j.remember(ctx, j.change.next); err != nil {
		j.finishChange(DeployedView{}, err)
		return behind(err)
	}
	return j.fire(ctx, lifecycle.Restart)
}

// vacate moves the job's tasks from a TaskManager that does not wait for long. A version that has waited for slots meanwhile is refused.
func (j *master) vacate(ctx context.Context, taskManager string) error {
	why := "taskmanager " + taskManager + " is about to end"
	if c := j.change; c != nil && c.waiting[j.env.resources] {
		j.finishChange(DeployedView{}, refusal(http.StatusConflict, "deploy-in-progress", "the version has waited for slots, and the job has to move", why+"; "+j.unchanged()+"; deploy again"))
	}
	if j.leftSince.IsZero() {
		j.leftSince = time.Now()
	}
	return j.move(ctx, why)
}

// outlived looks at a change whose attempt has ended. A version that was still being prepared is the next one to run, as nothing does
// that it could end in vain; but not one whose modules only had to be swapped in tasks that are gone, nor one for which there may be
// too few slots.
func (j *master) outlived(ctx context.Context) error {
	c := j.change
	switch {
	case c == nil:
	case c.begun(j.record):
		c.swap = false // it takes over with the next attempt
	case c.swap || c.waiting[j.env.resources] || j.life.Draining():
		j.finishChange(DeployedView{}, refusal(http.StatusConflict, "deploy-in-progress", "the attempt ended before the version took over", "look at the job with weir jobs, and deploy again"))
	default:
		c.waiting = nil
		if err := j.remember(ctx, c.next); err != nil {
			j.finishChange(DeployedView{}, err)
			return behind(err)
		}
	}
	return nil
}
