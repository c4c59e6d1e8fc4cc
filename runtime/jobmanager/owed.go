package jobmanager

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// keptDiscards is how many notes of dropped output a job's record keeps: each was a person's decision.
const keptDiscards = 20

// CancelDiscarding ends a job without a final checkpoint, and drops what it has committed and not published: for a broker
// that does not come back. The job's events and its record name what is dropped.
func (m *Manager) CancelDiscarding(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error { return j.endDiscarding(ctx) }); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

func (j *master) endDiscarding(ctx context.Context) error {
	r := *j.record
	r.Desired, r.Discard = lifecycle.WantCanceled, true
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.note(endings[lifecycle.WantCanceled], "as asked, and what it owes is dropped")
	j.finishChange(DeployedView{}, refusal(http.StatusConflict, "deploy-in-progress", "the job is brought to rest", "deploy again when it is"))
	return j.fire(ctx, lifecycle.Discard)
}

// owed names the output that the manifest holds and that is not known to be out.
func (j *master) owed(ctx context.Context) (owed []string, err error) {
	for i := range j.manifest.Lanes {
		for _, outbox := range j.manifest.Lanes[i].Outboxes {
			owed = append(owed, fmt.Sprintf("outbox %d of lane %s in %s", outbox.Number, j.manifest.Lanes[i].ID, outbox.File.Name))
		}
	}
	unsent, err := j.unsent(ctx)
	return append(owed, unsent...), err
}

// unsent names the snapshots that hold at-least-once output which its broker is not known to have. Only they say so: it
// costs an epoch nothing.
func (j *master) unsent(ctx context.Context) (unsent []string, err error) {
	if j.manifest.Sent {
		return nil, nil
	}
	for _, ref := range j.manifest.Snapshots {
		file, err := checkpoint.OpenSnapshot(ctx, j.manifest.Over(j.env.config.Storage), ref)
		if err != nil {
			return unsent, fmt.Errorf("look for unacknowledged output: %w", err)
		}
		holds := slices.ContainsFunc(file.Sections(), func(s checkpoint.Section) bool {
			return s.Kind == checkpoint.KindOutbox && strings.HasPrefix(s.Name, wire.SendSection)
		})
		if err := file.Close(); err != nil {
			return unsent, fmt.Errorf("look for unacknowledged output: %w", err)
		}
		if holds {
			unsent = append(unsent, "at-least-once output in "+ref.Name)
		}
	}
	return unsent, nil
}

// keepsOutput refuses to delete a job that owes output: with its checkpoints it would be gone, and nobody told. What
// cannot be read cannot be published either.
func (j *master) keepsOutput(ctx context.Context) error {
	if j.manifest == nil || j.record.Discard {
		return nil
	}
	owed, err := j.owed(ctx)
	if unreadable(err) {
		err = nil
	}
	if err != nil || len(owed) == 0 {
		return err
	}
	return refusal(http.StatusConflict, "job-owes-output", "the job owes output", fmt.Sprintf(
		"job %s is %s, and its last checkpoint holds output that is not known to be out: %s; nothing was deleted\n"+
			"weir resume %s and weir stop %s publish it; weir cancel %s --discard-output drops it",
		j.name, j.life.State(), strings.Join(owed, ", "), j.name, j.name, j.name))
}

// discardOwed writes down what the manifest owes and is about to be dropped: before it is.
func (j *master) discardOwed(ctx context.Context) error {
	if !j.record.Discard {
		return nil
	}
	dropped, err := j.owed(ctx)
	if err != nil {
		dropped = append(dropped, fmt.Sprintf("at-least-once output that checkpoint %d may hold, which cannot be read: %v", j.manifest.Number, err))
	}
	if len(dropped) == 0 {
		return nil
	}
	detail := strings.Join(dropped, ", ") + ": dropped as asked, unless it was published already"
	j.log.Warn("output discarded", "what", detail)
	j.note(eventlog.OutputDiscarded, detail)
	r := *j.record
	r.Discarded = append(slices.Clone(r.Discarded), Event{Time: time.Now(), Attempt: j.attempt.Attempt, Kind: eventlog.OutputDiscarded, Detail: detail})
	if over := len(r.Discarded) - keptDiscards; over > 0 {
		r.Discarded = r.Discarded[over:]
	}
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	return nil
}

// refusalOver forgets what a broker has refused, once the attempt behind it runs or has published all.
func (j *master) refusalOver() {
	j.refusedRecord, j.record.Refused = nil, nil // on disk with the next record: it fits no later outbox
}

// diverted forgets the records on their way to the dead-letter topic whose outboxes the manifest does not name any more:
// until then another attempt would have to divert them again.
func (j *master) diverted() {
	if len(j.diverting) == 0 {
		return
	}
	named := map[string]bool{}
	outbox := func(lane string, number uint64) string { return fmt.Sprintf("%s %d", lane, number) }
	for i := range j.manifest.Lanes {
		for _, o := range j.manifest.Lanes[i].Outboxes {
			named[outbox(j.manifest.Lanes[i].ID, o.Number)] = true
		}
	}
	j.diverting = slices.DeleteFunc(slices.Clone(j.diverting), func(r wire.Refused) bool { return !named[outbox(r.Lane, r.Number)] })
	j.record.Diverting = j.diverting
}
