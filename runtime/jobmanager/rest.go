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

// rest follows when nothing runs and nothing is owed. A final entry says so, also to the next start of the process.
func (j *master) recordStop(ctx context.Context) error {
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
	j.notify(ctx, lifecycle.StopRecorded)
	j.note(string(j.life.State()), fmt.Sprintf("checkpoint %d is the last", j.manifest.Number))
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
	return j.fire(ctx, lifecycle.Stop)
}

// finishIdle ends a job whose bounded ingresses are done, once an epoch has proved that nothing is left: as a stop does, so
// that a crash on the way finds what is wanted in the record, and requests that came meanwhile are in the final epoch.
func (j *master) finishIdle(ctx context.Context) error {
	if !j.life.Steady() || j.record.Desired != lifecycle.WantRunning {
		return nil // it ends or restarts already; a restart proves it anew
	}
	return j.end(ctx, lifecycle.WantFinished, "every ingress is read up to its end, and nothing waits")
}

// holdup says what the job waits for: on its way to rest, the next thing that keeps it from there.
func (j *master) holdup() string {
	switch {
	case j.record.Desired == lifecycle.WantRunning && !j.life.Draining():
		return cmp.Or(j.outage(), j.waitingFor, j.starts.waiting(time.Now()))
	case j.life.Phase() == lifecycle.Halting:
		return "its tasks to end"
	case j.life.Phase() != lifecycle.Active || j.coordinator == nil:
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
