package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/failpoint"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// saving is a savepoint of the job on its way: an epoch is cut for it, its output is published, its files are written.
type saving struct {
	savepoint *checkpoint.Savepoint
	manifest  *checkpoint.Manifest // of the epoch; nil until that is committed
	live      bool                 // an epoch is cut for it
	writing   bool
	answer    func(savingDone)
}

// savingDone is the answer to who wants a savepoint.
type savingDone struct {
	savepoint *checkpoint.Savepoint
	err       error
}

// beginSaving begins a savepoint: of a job that runs with an epoch of its own, of one at rest from its last.
func (j *master) beginSaving(ctx context.Context, name string, answer func(savingDone)) error {
	fail := func(err error) error { answer(savingDone{err: err}); return nil }
	if j.life.Done() {
		return fail(unknownJob(j.name))
	}
	if j.saving != nil {
		return fail(refusal(http.StatusConflict, "savepoint-in-progress", "another savepoint of this job is under way",
			fmt.Sprintf("savepoint %s of job %s is not complete yet; weir savepoints list shows when it is", j.saving.savepoint.Name, j.name)))
	}
	runs, err := j.savable(ctx)
	if err != nil {
		return fail(err)
	}
	s := &saving{answer: answer, savepoint: &checkpoint.Savepoint{
		Name: name, Job: j.name, UID: j.record.UID, Version: j.record.Current, Time: time.Now(),
		Versions: j.record.Lineage(), Dictionary: j.record.Versions[len(j.record.Versions)-1].Dictionary,
	}}
	err = s.savepoint.Begin(ctx, j.env.config.Storage)
	if errors.Is(err, checkpoint.ErrExists) {
		return fail(refusal(http.StatusConflict, "savepoint-exists", "there is a savepoint of this name",
			fmt.Sprintf("savepoint %s exists; give another name, or delete it with weir savepoints delete %s", name, name)))
	}
	j.saving, s.live = s, runs
	if err != nil { // the name may be taken all the same
		j.endSaving(ctx, err)
		return nil
	}
	if !runs {
		s.manifest = j.manifest
		return nil
	}
	return j.step(ctx, coordinator.Asked{Request: coordinator.Request{Savepoint: true}})
}

// savable says whether an epoch has to be cut for a savepoint, or why there can be none now.
func (j *master) savable(ctx context.Context) (runs bool, err error) {
	if err := j.alive(ctx); err != nil {
		return false, err
	}
	switch {
	case j.life.Steady() && j.record.Desired == lifecycle.WantRunning && j.change == nil:
		return true, nil
	case j.life.Phase() != lifecycle.Idle || j.takeover != nil:
		return false, refusal(http.StatusServiceUnavailable, "job-not-running", "the job neither runs nor rests",
			fmt.Sprintf("job %s is %s, and is being changed or restarted: try again when it runs; weir jobs %s shows it", j.name, j.life.State(), j.name))
	}
	if err := j.reread(ctx); err != nil {
		return false, err
	}
	if j.manifest == nil || j.manifest.Number == 0 {
		return false, refusal(http.StatusConflict, "no-checkpoint", "the job has no checkpoint that can be read",
			fmt.Sprintf("job %s is %s; weir jobs %s shows why", j.name, j.life.State(), j.name))
	}
	owed, err := j.owed(ctx)
	if err == nil && len(owed) > 0 {
		err = refusal(http.StatusConflict, "job-owes-output", "the job owes output", fmt.Sprintf(
			"job %s is %s, and its last checkpoint holds output that is not known to be out: %s; a savepoint holds none\n"+
				"weir resume %s and weir stop %s publish it", j.name, j.life.State(), strings.Join(owed, ", "), j.name, j.name))
	}
	return false, err
}

// goOnSaving takes a savepoint a step on, after whatever has happened to the job.
func (j *master) goOnSaving(ctx context.Context) {
	s := j.saving
	switch {
	case s.writing:
	case s.live && j.record.Discard:
		j.endSaving(ctx, errors.New("the job is canceled, and its output discarded"))
	case s.manifest == nil && (j.life.Phase() != lifecycle.Active || !j.coordinator.CanSave()):
		j.endSaving(ctx, errors.New("the attempt ended before its checkpoint was committed"))
	case s.manifest == nil:
	case !j.owesThrough(s.manifest.Number):
		s.writing = true
		j.env.background.Go(func() error {
			err := j.writeSavepoint(ctx, s)
			j.inbox.Put(func(ctx context.Context) error { j.endSaving(ctx, err); return nil })
			return nil
		})
	case j.life.Phase() == lifecycle.Idle:
		j.endSaving(ctx, fmt.Errorf("the job is %s, and output of checkpoint %d is not known to be out", j.life.State(), s.manifest.Number))
	}
}

// owesThrough says whether output of an epoch, or of one before it, is not known to be published.
func (j *master) owesThrough(number uint64) bool {
	if planted.Is(planted.SavepointBeforeItsOutput) {
		return false
	}
	if j.coordinator == nil || j.life.Phase() != lifecycle.Active {
		return j.manifest == nil || owes(j.manifest)
	}
	oldest, _, ok := j.coordinator.OldestUnpublished()
	return ok && oldest <= number
}

// writeSavepoint writes the files, and makes them count.
func (j *master) writeSavepoint(ctx context.Context, s *saving) error {
	// At-least-once output that its broker may not have yet goes along: who starts from the savepoint sends it.
	unsent := func(section *checkpoint.Section) bool {
		return !s.manifest.Sent && strings.HasPrefix(section.Name, wire.SendSection)
	}
	if err := s.savepoint.Write(ctx, j.env.config.Storage, s.manifest, unsent); err != nil {
		return err
	}
	failpoint.Hit("savepoint-written")
	if err := j.env.leading(ctx); err != nil {
		return err
	}
	return s.savepoint.Complete(ctx, j.env.config.Storage)
}

// endSaving answers who waits for a savepoint. One that failed says so from now on; of a process that ends the next leader says it.
// Its name is free again only when nothing is done with it any more.
func (j *master) endSaving(ctx context.Context, err error) {
	s := j.saving
	j.saving = nil
	made := func(made *checkpoint.Savepoint) {
		j.note(eventlog.Savepoint, fmt.Sprintf("%s of checkpoint %d, %d bytes", made.Name, made.Checkpoint, made.Bytes()))
	}
	if err == nil {
		made(s.savepoint)
		s.answer(savingDone{savepoint: s.savepoint})
		return
	}
	failed := savingDone{err: refusal(http.StatusServiceUnavailable, "savepoint-failed", "the savepoint was not completed",
		fmt.Sprintf("savepoint %s of job %s: %v; the job is not touched by it\ndelete it, and create another", s.savepoint.Name, j.name, err))}
	if ctx.Err() != nil {
		s.answer(failed)
		return
	}
	storage := j.env.config.Storage
	j.env.background.Go(func() error {
		unmarked := s.savepoint.Fail(ctx, storage, err.Error())
		if errors.Is(unmarked, checkpoint.ErrExists) {
			there, unread := checkpoint.ReadSavepoint(ctx, storage, s.savepoint.Name)
			switch {
			case unread != nil || there.State != checkpoint.SavepointComplete:
			case there.Token == s.savepoint.Token: // the answer to its completion was lost
				s.answer(savingDone{savepoint: there})
				j.inbox.Put(func(context.Context) error { made(there); return nil })
				return nil
			default:
				unmarked = nil // what could not be removed goes when that one is deleted
				failed.err = refusal(http.StatusConflict, "savepoint-exists", "there is a savepoint of this name", fmt.Sprintf(
					"another savepoint, of job %s, has got the name %s meanwhile, as a copy does, and is complete; create one with another name", there.Job, there.Name))
			}
		}
		if unmarked != nil && ctx.Err() == nil {
			j.log.Warn("what is left of a savepoint is not removed", "err", unmarked)
		}
		j.log.Warn("savepoint failed", "savepoint", s.savepoint.Name, "err", err)
		s.answer(failed)
		j.inbox.Put(func(context.Context) error { // when the master still runs
			j.note(eventlog.SavepointFailed, s.savepoint.Name+": "+err.Error())
			return nil
		})
		return nil
	})
}
