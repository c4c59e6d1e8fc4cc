package jobmanager

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/failpoint"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// receive handles a TaskManager's or the ResourceManager's message about the current attempt.
func (j *master) receive(ctx context.Context, from string, message wire.Message) error {
	switch c := message.(type) {
	case *wire.Want:
		return j.step(ctx, coordinator.Wanted{Urgent: c.Urgent, Lone: c.Lone, Awaited: c.Awaited, Now: c.Now})
	case *wire.Acknowledge:
		return j.step(ctx, coordinator.Acked{Worker: from, Ack: c})
	case *wire.Running:
		return j.reported(ctx, from, c)
	case *wire.Adopted:
		return j.adopted(ctx, from, c)
	case *wire.Published:
		return j.published(ctx, c)
	case *wire.Grant:
		j.granted(ctx, c.Places)
	case *wire.Refuse:
		return j.refused(ctx, c.Reason)
	case *wire.Rebalance:
		if !c.Evade {
			return j.move(ctx, c.Why)
		}
		j.evade(ctx)
	case *wire.Deployed:
		return j.deployed(ctx, from, c)
	case *wire.Prepared:
		return j.prepared(ctx, from, c.ID, j.loaded(c))
	case *wire.Warmed:
		j.warmed(from, c)
	case *wire.Reserved:
		if j.warming.unplaced() && j.warming.id == c.ID {
			j.warmAt(c.Places)
		}
		if j.change != nil && j.change.question == c.ID {
			j.change.places = c.Places
		}
		return j.prepared(ctx, from, c.ID, j.reserved(c))
	case *wire.Failed:
		c.TaskManager = from
		j.failed(ctx, c, lifecycle.TaskFailed)
	case *wire.Waiting:
		if c.Cluster != "" {
			j.unanswered(ctx, way{from, c.Cluster}, c.For)
		} else {
			j.waits(c)
		}
	case *wire.Folded:
		j.compacted(c)
	case *wire.Finished:
		return j.finished(ctx, from, c.Stats)
	case *wire.Halted:
		if j.takeover.collecting() {
			return j.fire(ctx, lifecycle.TakeoverFailed)
		}
		_, asked := j.workers[from]
		if asked && j.life.HasTasks() {
			j.failed(ctx, &wire.Failed{Attempt: j.attempt, TaskManager: from, Error: "taskmanager " + from + " has ended its tasks, as another JobManager told it"}, lifecycle.TaskFailed)
		}
		if !asked || j.life.Phase() != lifecycle.Halting || j.answered[from] {
			return nil
		}
		j.answered[from], j.sent = true, j.sent && c.Sent
		return j.haltedByAll(ctx)
	default:
		return fmt.Errorf("unexpected %T from %s", message, from)
	}
	return nil
}

// waits tells what the tasks that are to run wait for, also to who deploys them.
func (j *master) waits(w *wire.Waiting) {
	if j.life.Phase() != lifecycle.Requesting && j.life.Phase() != lifecycle.Deploying { // it was sent when the wait was about to end, or the attempt
		return
	}
	j.waitingFor = w.For
	if w.For != "" {
		j.note(eventlog.Waiting, w.For)
	}
	j.log.Warn("job waits", "for", w.For)
	if change := j.change; change.begun(j.record) && !change.swap {
		view := change.view(j.manifest.Number, true)
		view.Waiting = w.For
		j.finishChange(view, nil)
	}
}

// published takes notice of an outbox that is out.
func (j *master) published(ctx context.Context, p *wire.Published) error {
	if j.takeover != nil {
		j.takeover.publish(p.Lane, p.Number)
	}
	if j.coordinator != nil {
		if since, ok := j.coordinator.CommittedAt(p.Lane, p.Number); ok {
			j.env.instruments.phase(ctx, j, "publish", time.Since(since))
		}
	}
	err := j.step(ctx, coordinator.Published{Lane: p.Lane, Number: p.Number})
	failpoint.Hit("acknowledged")
	j.notify(ctx, lifecycle.OutputPublished)
	return err
}

// haltedByAll goes on when every TaskManager of the attempt has ended its tasks, or is gone.
func (j *master) haltedByAll(ctx context.Context) error {
	for w := range j.workers {
		if !j.answered[w] {
			return nil
		}
	}
	return j.fire(ctx, lifecycle.TasksHalted)
}

// lost ends the attempt after the loss of a TaskManager: nobody waits for what it would have said.
func (j *master) lost(ctx context.Context, taskManager string) error {
	defer j.warmWithout(taskManager) // behind the end of an attempt that has it
	if _, uses := j.workers[taskManager]; !uses {
		if j.takeover != nil {
			delete(j.takeover.reports, taskManager)
		}
		return nil
	}
	if j.uses(taskManager) {
		j.failed(ctx, &wire.Failed{Attempt: j.attempt, TaskManager: taskManager, Error: "taskmanager " + taskManager + " is lost"}, lifecycle.TaskFailed)
	}
	delete(j.workers, taskManager)
	j.sent = false
	if j.life.Phase() == lifecycle.Halting {
		if len(j.failedIn) > 0 { // another one may have told first that its connection broke
			j.failedIn = append(j.failedIn, taskManager)
		}
		return j.haltedByAll(ctx)
	}
	return nil
}

// verb runs a change of a job's state in its master and returns the job as it then is.
func (m *Manager) verb(ctx context.Context, name string, do func(context.Context, *master) error) (JobView, error) {
	if err := m.env.jobs.change(ctx, name, do); err != nil {
		return JobView{}, err
	}
	return m.Job(ctx, name)
}

// settlePoll is how often a verb looks whether its job has come to rest.
const settlePoll = 10 * time.Millisecond

// rest waits until the job is at rest, be it where somebody else has brought it, or in one of the states. When ctx ends before, the change
// goes on, and the view says where it is.
func (m *Manager) rest(ctx context.Context, name string, states ...JobState) (JobView, error) {
	var last JobView
	for {
		view, err := m.Job(ctx, name)
		if err != nil && ctx.Err() != nil && last.Name != "" { // it ended while the job was looked at
			return last, nil
		}
		if err != nil || lifecycle.Stopped(view.State) || slices.Contains(states, view.State) {
			return view, err
		}
		last = view
		select {
		case <-ctx.Done():
			return view, nil
		case <-time.After(settlePoll):
		}
	}
}

// Stop ends a job behind a final checkpoint, once everything of it is published.
func (m *Manager) Stop(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error { return j.end(ctx, lifecycle.WantFinished, "as asked") }); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

// Cancel ends a job without a final checkpoint; what is committed is still published.
func (m *Manager) Cancel(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error { return j.end(ctx, lifecycle.WantCanceled, "as asked") }); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

// Pause ends a job's tasks behind a final checkpoint and gives its slots back; Resume goes on from there.
func (m *Manager) Pause(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error { return j.end(ctx, lifecycle.WantSuspended, "as asked") }); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

// Resume runs a job that is at rest.
func (m *Manager) Resume(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(ctx context.Context, j *master) error {
		if !j.life.Inactive() || j.takeover != nil {
			return refusal(http.StatusConflict, "job-running", "the job runs already", fmt.Sprintf("job %s is %s", name, j.life.State()))
		}
		return j.resume(ctx)
	})
}

// Restart begins a new attempt: of a running job behind a final checkpoint, of one at rest from its last.
func (m *Manager) Restart(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(ctx context.Context, j *master) error {
		if j.life.Phase() == lifecycle.Idle {
			return j.resume(ctx)
		}
		if j.life.Flushing() {
			return canceling()
		}
		if j.record.Desired != lifecycle.WantRunning {
			return refusal(http.StatusConflict, "deploy-in-progress", "the job is brought to rest", "restart it when it is there; weir jobs shows it")
		}
		j.note(eventlog.Restart, "as asked")
		return j.fire(ctx, lifecycle.Restart)
	})
}

// Delete forgets a job at rest: its versions, its state, its checkpoints.
func (m *Manager) Delete(ctx context.Context, name string) error {
	return m.env.jobs.change(ctx, name, func(ctx context.Context, j *master) error { return j.remove(ctx) })
}

// suspendRefused brings a job to rest whose committed output a broker refuses for good: restarting would not help, and
// dropping the record is for a person to decide.
func (j *master) recordRefusal(ctx context.Context) error {
	r := *j.record
	r.Desired, r.Refused, r.Diverting = lifecycle.WantSuspended, j.refusedRecord, j.diverting
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.notify(ctx, lifecycle.RefusalRecorded)
	detail := fmt.Sprintf("record %d of outbox %d in lane %s is refused: weir outbox divert %s %s, or mend topic %s and weir resume %s",
		j.refusedRecord.Record, j.refusedRecord.Number, j.refusedRecord.Lane, j.name, j.refusedRecord.Lane, j.refusedRecord.Topic, j.name)
	if j.refusedRecord.Large {
		detail += "; if that is the dead-letter topic, divert leaves the record's value out"
	}
	j.note(string(Suspended), detail)
	return nil
}

// Divert moves the record that suspended a job to the dead-letter topic, in the transaction of its outbox, and resumes the
// job.
func (m *Manager) Divert(ctx context.Context, name, lane string) (LaneView, error) {
	_, err := m.verb(ctx, name, func(ctx context.Context, j *master) error {
		if j.refusedRecord == nil || j.refusedRecord.Lane != lane || j.life.State() != Suspended {
			return refusal(http.StatusConflict, "nothing-refused", "no record of this lane is refused",
				fmt.Sprintf("job %s is %s and lane %s has nothing that its broker refused; weir outbox list shows the lanes", name, j.life.State(), lane))
		}
		before := j.diverting
		j.diverting = append(j.diverting, *j.refusedRecord) // an outbox may have several: all go at once
		err := j.resume(ctx)
		if isProblem(err, "quota-exceeded") {
			j.diverting = before
		}
		return err
	})
	if err != nil {
		return LaneView{}, err
	}
	if _, err := m.rest(ctx, name, Running); err != nil {
		return LaneView{}, err
	}
	lanes, err := m.Lanes(ctx, name)
	for _, l := range lanes {
		if l.ID == lane {
			return l, err
		}
	}
	return LaneView{ID: lane}, err
}

// show is the job as the API shows it, with its tasks' figures.
func (j *master) show(answers []*wire.Answer) JobView {
	v := j.version()
	view := JobView{
		Name: j.record.Name, Namespace: v.Job.Namespace, UID: j.record.UID, State: j.life.State(), Waiting: j.holdup(), Error: j.lastError,
		Version: j.record.Current, Parallelism: v.Job.Parallelism, KeyGroups: v.Job.KeyGroups, Attempt: j.attempt.Attempt, Restarts: j.restartsN,
		CommittedAt: j.committed, Restored: j.restored, CreatedAt: j.record.CreatedAt, EpochMillis: medianMillis(j.epochTook),
	}
	if j.manifest != nil {
		view.Checkpoint = j.manifest.Number
	}
	if j.record.From != nil {
		view.From = j.record.From.Savepoint
	}
	if j.life.State() == Running {
		view.Error = ""
	}
	total := &wire.Stats{}
	for _, a := range answers {
		if a.Stats != nil {
			total.Add(a.Stats)
			view.Held = union(view.Held, a.Stats.Tenant.Held)
		}
	}
	view.Tasks, view.In, view.Out, view.Lag, view.Keys, view.StateBytes, view.DeadLetters = total.Tasks, total.In, total.Out, total.Lag, total.Keys, total.StateBytes, total.DeadLetters
	view.P99Millis, view.Invocations, view.Fuel = total.P99Millis, total.Invocations, total.Fuel
	if now := time.Now(); len(answers) > 0 {
		if j.stats != nil && total.In >= j.stats.In && total.Out >= j.stats.Out && now.Sub(j.statsAt) > settlePoll {
			seconds := now.Sub(j.statsAt).Seconds()
			j.rates = [2]float64{float64(total.In-j.stats.In) / seconds, float64(total.Out-j.stats.Out) / seconds}
		}
		j.stats, j.statsAt = total, now
		view.InRate, view.OutRate = j.rates[0], j.rates[1]
	}
	p := j.progress(time.Now(), total)
	view.Stalled, view.Delays = p.stall(), p.delays
	j.showHistory(&view)
	return view
}

func medianMillis(took []time.Duration) float64 {
	if len(took) == 0 {
		return 0
	}
	sorted := slices.Clone(took)
	slices.Sort(sorted)
	return float64(sorted[len(sorted)/2].Microseconds()) / 1000
}

// progress collects what is known about the job's progress.
func (j *master) progress(now time.Time, stats *wire.Stats) *progress {
	p := &progress{
		state: j.life.State(), lastError: j.lastError, waitingFor: j.waitingFor, outage: j.outage(),
		delays: slices.Compact(slices.Sorted(slices.Values(stats.Delays))), unsentFor: stats.UnsentFor,
	}
	c := j.coordinator
	if c == nil {
		return p
	}
	p.idleFor = min(now.Sub(j.committed), now.Sub(j.since)) - j.version().Job.Checkpoints.Interval
	p.failures, p.lastFailure = c.Failures()
	if _, since, ok := c.OldestUnpublished(); ok {
		p.unpublishedFor, p.unpublishedTo = now.Sub(since), j.owedTo()
	}
	if c.Open() != nil {
		p.checkpointFor, p.unacknowledged = now.Sub(c.Open().Started), c.Unacknowledged()
	}
	return p
}
