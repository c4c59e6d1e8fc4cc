package master

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// rollout prepares a new version, or a move to other TaskManagers, while the job keeps running. It
// writes nothing to the storage, so a refusal changes nothing. When all is ready it returns a step
// for the master to take.
type rollout struct {
	*core
	tasks  *taskSet
	events *recorder
	starts *startGate
	spares *spares

	change    *change   // the deployment in progress, or nil
	warming   *warming  // the warm-up in progress, or nil
	nextQuery uint64    // request ID; starts at random so that responses to another leader match nothing
	moveBy    time.Time // ends a warm-up; zero unless a TaskManager of this attempt is shutting down
}

// rolloutStep is what a rollout needs the master to do next.
type rolloutStep int

const (
	stepNone     rolloutStep = iota
	stepActivate             // make the new version current
	stepSwap                 // activate it, then swap modules at the next barrier
	stepReplace              // activate it, then restart
	stepRestart              // restart the current version
)

// change is a deployment or rollback in progress. Its caller waits on done.
type change struct {
	version    int // the version to run
	next       *registry.Version
	previous   int
	swap       bool            // modules are swapped at a barrier; otherwise the job restarts
	question   uint64          // ID of the outstanding request
	waiting    map[string]bool // endpoints that have not responded to it
	places     []string        // reserved placement, once known
	unprepared []string        // TaskManagers whose prefetch has failed
	equipped   bool            // equip has run
	asked      time.Time
	release    func()            // releases the reserved quota; nil for a new job
	kept       bool              // slots may be reserved
	doubtful   uint64            // manifest in doubt that holds the version's first checkpoint, or 0
	late       time.Time         // time of the first storage error after activation
	before     registry.Record   // the record before activation
	failed     string            // the job's error, if it was failed before activation
	failure    error             // why the version is being reverted
	restore    *registry.Restore // nil unless the state is restored too; its ID is set on activation
	undo       uint64            // the restore point with the state that it has replaced
	planned    api.DeployedView
	request    *conditional.Request // may be nil
	done       chan<- changed
}

// view returns the response for a version that runs from a checkpoint.
func (c *change) view(checkpoint uint64, restarted bool) api.DeployedView {
	v := c.planned
	v.Checkpoint, v.Restarted = checkpoint, restarted && c.previous != 0
	return v
}

// begun reports whether the version has become the current one. c may be nil.
func (c *change) begun(r *registry.Record) bool {
	return c != nil && r.Current == c.version && (c.restore == nil || c.restore.ID != 0)
}

// attempted reports whether a manifest belongs to the new version.
func (c *change) attempted(r *registry.Record, m *checkpoint.Manifest) bool {
	return m.Version == c.version && (c.restore == nil || c.begun(r) && m.Restored == c.restore.ID)
}

// doubt records that a failed write may have stored the version's first checkpoint.
func (c *change) doubt(r *registry.Record, m *checkpoint.Manifest) {
	if c.begun(r) && m.Epoch && !r.AwaitsRestore(m) {
		c.doubtful = m.Number
	}
}

type changed struct {
	view   api.DeployedView
	err    error
	starts startGate
}

// deploy starts a deployment. If only modules differ, they are swapped at a barrier; any other
// change restarts the job from a final checkpoint.
func (r *rollout) deploy(next *registry.Version, restore *registry.Restore, planned api.DeployedView, request *conditional.Request, done chan<- changed) rolloutStep {
	if err := r.gate.refusal(lifecycle.OpDeploy); err != nil {
		done <- changed{err: err}
		return stepNone
	}
	release, err := r.env.Quotas.Reserve(r.handle.Name, quotas.UsageOf(&next.Job, true)) // held even if the caller leaves
	if err != nil {
		done <- changed{err: err}
		return stepNone
	}
	if err := r.env.Jobs.ReserveFunctions(r.handle, &next.Job); err != nil {
		release()
		done <- changed{err: err}
		return stepNone
	}
	planned.ETag = conditional.ETag(r.handle.UID, next.Number)
	r.change = &change{version: next.Number, next: next, restore: restore, previous: r.store.Record().Current, asked: time.Now(), release: release, planned: planned, request: request, done: done}
	if !r.life.Steady() {
		return stepReplace
	}
	r.endWarmUp(nil) // a move is requested again later
	r.prepare()
	return stepNone
}

// prepare asks the workers to load the version and, for a restart, reserves its slots.
func (r *rollout) prepare() {
	c := r.change
	r.nextQuery++
	c.question, c.waiting, c.equipped = r.nextQuery, map[string]bool{}, false
	c.swap = c.restore == nil && jobspec.Swappable(&r.store.Version().Job, &c.next.Job)
	for w := range r.tasks.workers {
		c.waiting[w] = true
	}
	r.tasks.broadcast(&wire.Prepare{Attempt: r.store.Attempt(), ID: c.question, Version: c.next.Version, Restart: !c.swap})
	if !c.swap {
		c.kept, c.waiting[r.env.Resources] = true, true
		r.demand(&wire.Reserve{Attempt: r.store.Attempt(), ID: c.question, Tasks: c.next.Job.Parallelism, Placement: c.next.Job.Placement})
	}
}

// demand sends a request whose response the rollout waits for.
func (r *rollout) demand(request wire.Message) {
	if !r.env.askResources(request) {
		r.resourcesLost()
	}
}

const resourcesUnreachable = "the ResourceManager cannot be reached"

// resourcesLost refuses a deployment that depends on reserved slots, which are lost with the
// connection.
func (r *rollout) resourcesLost() {
	if r.warming.unplaced() {
		r.warmAt(nil)
	}
	c := r.change
	if c != nil && (c.waiting[r.env.Resources] || r.warming != nil && r.life.Phase() == lifecycle.Active && !c.begun(r.store.Record())) {
		r.finish(api.DeployedView{}, status.Error(status.Unavailable, "unreachable", "cannot request slots", resourcesUnreachable+"; "+r.unchanged()))
	}
}

// reserved handles the ResourceManager's response to a reservation.
func (r *rollout) reserved(from string, response *wire.Reserved) rolloutStep {
	if r.warming.unplaced() && r.warming.id == response.ID {
		r.warmAt(response.Places)
	}
	if r.change != nil && r.change.question == response.ID {
		r.change.places = response.Places
	}
	return r.prepared(from, response.ID, r.slotError(response))
}

// prepared counts a response. One refusal ends the deployment, and the last success advances it.
func (r *rollout) prepared(from string, question uint64, refused error) rolloutStep {
	c := r.change
	switch {
	case c == nil || c.question != question || !c.waiting[from]:
		return stepNone
	case refused != nil:
		r.finish(api.DeployedView{}, refused)
		return stepNone
	}
	delete(c.waiting, from)
	switch {
	case len(c.waiting) > 0:
		return stepNone
	case !c.swap && !c.equipped && r.equip():
		return stepNone
	case !c.swap && c.restore == nil && r.life.Steady() && r.warm(c.next, c.asked):
		r.warmAt(c.places)
		return stepNone
	case !c.swap:
		return stepReplace
	}
	return stepSwap
}

// equip asks the workers to prepare for the tasks that the version adds, and reports whether any
// was asked.
func (r *rollout) equip() bool {
	c := r.change
	tasks := map[string][]int{}
	for task := len(r.tasks.placeOf); task < len(c.places); task++ {
		if _, works := r.tasks.workers[c.places[task]]; works {
			tasks[c.places[task]] = append(tasks[c.places[task]], task)
		}
	}
	c.equipped = true
	r.nextQuery++
	c.question = r.nextQuery
	for w, theirs := range tasks {
		c.waiting[w] = true
		r.env.Endpoint.Send(w, &wire.Prepare{Attempt: r.store.Attempt(), ID: c.question, Version: c.next.Version, Restart: true, Tasks: theirs})
	}
	return len(tasks) > 0
}

// loadError returns the API error for a worker's response, or nil.
func (r *rollout) loadError(p *wire.Prepared) error {
	switch {
	case p.Away != "":
		return status.Error(status.Unavailable, "broker-away", "a broker or database is unreachable", p.Away+"; "+r.unchanged()+"; deploy again when it is reachable")
	case p.Error == "":
		return nil
	case p.NoSecret:
		return noSecret(p.Error + "; " + r.unchanged())
	}
	return status.Error(status.Invalid, "module-refused", "the version cannot be loaded", p.Error+"; "+r.unchanged())
}

// slotError returns the API error for a failed reservation, or nil.
func (r *rollout) slotError(response *wire.Reserved) error {
	if response.Reason == "" {
		return nil
	}
	return noRoom(response.Reason + "; " + r.unchanged())
}

func (r *rollout) unchanged() string {
	return fmt.Sprintf("nothing was changed, and version %d is still running", r.store.Record().Current)
}

// committed completes a deployment at its version's first checkpoint.
func (r *rollout) committed() {
	if c, m := r.change, r.store.Manifest(); c.begun(r.store.Record()) && c.attempted(r.store.Record(), m) {
		r.finish(c.view(m.Number, !c.swap), nil)
	}
}

// finish ends the deployment in progress, if any, and responds to its caller.
func (r *rollout) finish(view api.DeployedView, err error) {
	c := r.change
	if c == nil {
		return
	}
	r.change = nil
	r.env.Jobs.ReleaseFunctions(r.handle)
	if c.release != nil {
		c.release()
	}
	if c.kept {
		r.env.Endpoint.Send(r.env.Resources, &wire.Reserve{Attempt: r.store.Attempt()})
	}
	if !c.begun(r.store.Record()) {
		r.endWarmUp(nil)
	} else if c.previous != 0 && c.previous != c.version && ifOvertaken(err) == nil {
		err = status.Partial(err, fmt.Sprintf("version %d has become the job's current version", c.version))
	}
	c.done <- changed{view: view, err: err, starts: *r.starts}
}

// stop ends the deployment in progress, if any, because the job is stopping.
func (r *rollout) stop() {
	advice := "deploy again after it has stopped"
	if c := r.change; c != nil && c.begun(r.store.Record()) {
		advice = "do not repeat the request; weir resume " + r.handle.Name + " runs the job after it has stopped"
	}
	r.finish(api.DeployedView{}, status.Error(status.Conflict, "deploy-in-progress", "the job is stopping", advice))
}

// found completes a deployment whose first checkpoint was in doubt and turns out to be in the log.
func (r *rollout) found(latest *checkpoint.Manifest) {
	if c := r.change; c != nil && latest.Epoch && latest.Number == c.doubtful && latest.Version == c.version {
		r.finish(c.view(latest.Number, true), nil)
	}
}

// storageFailed handles a storage error during a deployment. If the errors persist, as on a full disk, the
// caller is told what the version is waiting for.
func (r *rollout) storageFailed(cause error) {
	c := r.change
	if !c.begun(r.store.Record()) {
		return
	}
	if c.late.IsZero() {
		c.late = time.Now()
	}
	if time.Since(c.late) < retryDelay {
		return
	}
	view := c.view(0, true)
	view.Waiting = cause.Error()
	r.finish(view, nil)
}

// attemptEnded decides what happens to a deployment whose attempt has ended. A version that was
// still being prepared runs next, unless it was a module swap or its slots were not confirmed.
func (r *rollout) attemptEnded() rolloutStep {
	c := r.change
	switch {
	case c == nil:
	case c.begun(r.store.Record()):
		c.swap = false // it takes over with the next attempt
	case c.swap || c.waiting[r.env.Resources] || r.life.Draining():
		r.finish(api.DeployedView{}, status.Error(status.Conflict, "deploy-in-progress", "the attempt ended before the version took over", "check the job with weir jobs, then deploy again"))
	default:
		c.waiting = nil
		return stepActivate
	}
	return stepNone
}

// move restarts the job so that its tasks get other slots, unless another change is in progress.
func (r *rollout) move(why string) rolloutStep {
	if !r.gate.allows(lifecycle.OpMove) {
		return stepNone
	}
	r.events.note(eventlog.Moving, why)
	if r.warmForMove() {
		return stepNone
	}
	return stepRestart
}

// vacate moves the tasks off a TaskManager that is shutting down. That cannot wait, so a deployment
// that is still waiting for slots is refused.
func (r *rollout) vacate(taskManager string, within time.Duration) rolloutStep {
	why := "taskmanager " + taskManager + " is shutting down"
	if c := r.change; c != nil && c.waiting[r.env.Resources] {
		r.finish(api.DeployedView{}, status.Error(status.Conflict, "deploy-in-progress", "the job had to move while the version was waiting for slots", why+"; "+r.unchanged()+"; deploy again"))
	}
	r.limitWarmUp(within)
	return r.move(why)
}
