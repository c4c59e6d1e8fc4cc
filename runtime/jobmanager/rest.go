package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// owes tells that a manifest names output that is not known to be published.
func owes(m *checkpoint.Manifest) bool {
	for i := range m.Lanes {
		if len(m.Lanes[i].Outboxes) > 0 {
			return true
		}
	}
	return false
}

// goOn does what is wanted of the job while nothing of it runs. One that is to end, and whose last attempt did not get
// there, gets another one: to take the final epoch, or only to publish what is committed.
func (j *master) goOn(ctx context.Context) error {
	if j.manifest == nil {
		return j.open(ctx)
	}
	if j.record.Refused != nil && j.record.Desired == lifecycle.WantSuspended { // an attempt would meet it again
		j.phase, j.state = idle, Suspended
		return nil
	}
	ending := j.record.Desired != lifecycle.WantRunning
	if ending && (j.manifest.Number == 0 || j.manifest.Final || j.record.Desired == lifecycle.WantCanceled && (j.record.Discard || !owes(j.manifest))) {
		return j.rest(ctx)
	}
	return j.begin(ctx)
}

// doLater follows a write to the log that failed. While nothing of the job runs, who asked may be the only one to learn of it, and the wish is in the record: another term
// does it.
func (j *master) doLater() {
	if j.phase != idle && j.phase != waiting {
		return
	}
	if j.manifest, j.claimed = nil, false; j.phase == idle {
		j.state, j.phase = Restarting, waiting
		j.beginAfter(slotRetry)
	}
}

// rest follows when nothing runs and nothing is owed. A final entry says so, also to the next start of the process.
func (j *master) rest(ctx context.Context) error {
	j.abandon()
	if err := j.discardOwed(ctx); err != nil {
		return err
	}
	if j.manifest.Number > 0 && (!j.manifest.Final || j.record.Discard && !j.manifest.Sent) {
		last := settledManifest(j.manifest, time.Now())
		last.Final, last.Sent = true, last.Sent || j.sent || j.record.Discard
		if err := j.append(ctx, last); err != nil {
			return err
		}
	}
	// One that was only read may have been written in doubt. If a loss of power took it back, the job would run on beyond a savepoint of its end.
	if j.claimedBy == 0 {
		if err := j.manifests.Sync(ctx); err != nil {
			return fmt.Errorf("sync manifest %d: %w", j.manifest.Number, err)
		}
	}
	j.phase = idle
	j.state = map[lifecycle.Desired]JobState{lifecycle.WantFinished: Finished, lifecycle.WantSuspended: Suspended, lifecycle.WantCanceled: Canceled}[j.record.Desired]
	j.note(string(j.state), fmt.Sprintf("checkpoint %d is the last", j.manifest.Number))
	j.noted[len(j.noted)-1].Result, j.result = j.result, nil
	return nil
}

// end brings the job to rest: finished and suspended behind a final epoch when it runs, canceled once what is committed is
// published.
func (j *master) end(ctx context.Context, to lifecycle.Desired, why string) error {
	r := *j.record
	r.Desired = to
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.note(endings[to], why)
	if j.change != nil {
		j.finishChange(DeployedView{}, refusal(http.StatusConflict, "deploy-in-progress", "the job is brought to rest", "deploy again when it is"))
	}
	if j.takeover != nil { // its tasks run: the wish is looked at once they are this leader's, or the job begins anew
		return nil
	}
	switch j.phase {
	case running:
		return j.endRunning(ctx)
	case requesting, deploying, halting:
		j.halt(j.settleDown)
		return nil
	}
	return j.settleDown(ctx)
}

// finishIdle ends a job whose bounded ingresses are done, once an epoch has proved that nothing is left: as a stop does, so
// that a crash on the way finds what is wanted in the record, and requests that came meanwhile are in the final epoch.
func (j *master) finishIdle(ctx context.Context) error {
	if j.phase != running || j.record.Desired != lifecycle.WantRunning || j.afterFinal != nil || j.draining {
		return nil // it ends or restarts already; a restart proves it anew
	}
	return j.end(ctx, lifecycle.WantFinished, "every ingress is read up to its end, and nothing waits")
}

// endRunning is what an attempt does that is to be the last.
func (j *master) endRunning(ctx context.Context) error {
	if j.record.Desired != lifecycle.WantCanceled {
		j.afterFinal, j.goesOn = j.rest, false
		return j.step(ctx, coordinator.Asked{Request: coordinator.Request{Final: true}})
	}
	j.state = Cancelling
	j.forgetEnds()
	if !j.coordinator.Publishing() {
		j.halt(j.rest)
		return nil
	}
	j.afterPublished = j.rest
	return j.step(ctx, coordinator.Cancelled{})
}

// forgetEnds forgets how the attempt was to end: it ends otherwise, or another one begins.
func (j *master) forgetEnds() {
	j.afterFinal, j.afterPublished, j.goesOn = nil, nil, false
	clear(j.answeredFinal)
}

// settleDown ends a job of which nothing runs from its last checkpoint. A stop waits for at-least-once output too, so what
// that checkpoint holds of it takes another attempt.
func (j *master) settleDown(ctx context.Context) error {
	if j.manifest == nil || owes(j.manifest) {
		return j.goOn(ctx)
	}
	if j.record.Desired == lifecycle.WantFinished {
		unsent, err := j.unsent(ctx)
		if err != nil {
			return err
		}
		if len(unsent) > 0 {
			return j.begin(ctx)
		}
	}
	return j.rest(ctx)
}

// holdup says what the job waits for: on its way to rest, the next thing that keeps it from there.
func (j *master) holdup() string {
	switch {
	case j.record.Desired == lifecycle.WantRunning && !j.draining:
		return cmp.Or(j.outage(), j.waitingFor, j.starts.waiting(time.Now()))
	case j.phase == halting:
		return "its tasks to end"
	case j.phase != running || j.coordinator == nil:
		return j.waitingFor
	case j.coordinator.Publishing():
		return "its output to be taken by " + strings.Join(j.owedTo(), ", ")
	}
	return cmp.Or(j.outage(), "its final checkpoint")
}

// owedTo are the clusters that are owed output.
func (j *master) owedTo() []string {
	addresses := addressesOf(&j.version().Job)
	var owed []string
	for i := range j.manifest.Lanes {
		lane := &j.manifest.Lanes[i]
		to := addresses[lane.Cluster]
		if to == functions.EmbeddedCluster {
			to = "the server's own broker"
		}
		if j.coordinator.LanePublishing(lane.ID) && !slices.Contains(owed, to) {
			owed = append(owed, to)
		}
	}
	return owed
}
