package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// save makes r the job's record. One that does not lead any more writes nothing above a record in doubt: the one that does may have acted
// on that.
func (j *master) save(ctx context.Context, r *registry.Record) error {
	if j.doubted {
		if err := j.env.leading(ctx); err != nil {
			return err
		}
	}
	deletes := r.Deleted
	if err := j.env.registry.Save(ctx, r); err != nil {
		j.claimed, j.doubted = false, !errors.Is(err, checkpoint.ErrExists)
		if j.doubted { // it may be there, though who asked is told that it failed: the next claim writes what is wanted above it
			j.schedule(time.Now().Add(slotRetry))
		}
		return j.outrun(ctx, err)
	}
	if !j.claimed {
		j.claimedWith = r.Sequence
	}
	*j.record, j.claimed, j.doubted, j.dying = *r, true, false, false
	if r.Deleted && !deletes { // a tombstone in doubt was there
		j.bury(ctx)
		j.finishChange(DeployedView{}, unknownJob(j.name))
		return unknownJob(j.name)
	}
	j.own()
	return nil
}

// errBehind ends a term, and not the job: a leader that was replaced, and does not know, has written since the job was read. The
// next term reads it again.
var errBehind = errors.New("the JobManager that led before has changed the job since it was read: try again")

// behind is the error when it ends the term, and nil when it is only for who asked.
func behind(err error) error {
	if errors.Is(err, errBehind) {
		return err
	}
	return nil
}

// outrun looks at an error of a write that found its number taken. Of two leaders the later one goes on, behind what the other has
// written; the other one's job is over.
func (j *master) outrun(ctx context.Context, err error) error {
	if !j.env.leads || !errors.Is(err, checkpoint.ErrExists) {
		return err
	}
	if superseded := j.env.config.Superseded; superseded != nil {
		over, unknown := superseded(ctx)
		if unknown != nil {
			return unknown
		}
		if over {
			return fmt.Errorf("this JobManager does not lead any more: %w", err)
		}
	}
	newest, unread := j.env.registry.Newest(ctx, j.name)
	if unread != nil {
		return unread
	}
	if newest == nil || newest.Deleted {
		j.abandon()
		j.notify(ctx, lifecycle.Deleted)
		j.claimed = false // and nothing more is written of it
		j.env.jobs.forget(j.handle)
		j.env.quotas.forget(j.name)
		return unknownJob(j.name)
	}
	if newest.UID != j.record.UID {
		return err
	}
	*j.record, j.claimed = *newest, false
	j.own()
	return fmt.Errorf("%w (%v)", errBehind, err)
}

// claim writes the job's record again before the first manifest of a term, and soon after a write of a record that is in
// doubt, as it is: of two JobManagers that have read one record, only one gets to write the next. The manifest log alone
// would not do. After a write in doubt a JobManager reads the log anew, and takes the number that is free; one that was left
// behind would go on with what it believes is wanted, and run a job again that its successor has canceled.
func (j *master) claim(ctx context.Context) error {
	if j.claimed || planted.Is(planted.TermWithoutClaim) {
		return nil
	}
	r := *j.record
	err := j.save(ctx, &r)
	if errors.Is(err, checkpoint.ErrExists) {
		return fmt.Errorf("another JobManager has job %s; stop it, and start this one again, if the job is to run here: %w", j.name, err)
	}
	return err
}

// confirmClaim follows the first manifest of a term, and one behind a final one, ahead of all that comes of it. That its number was free says nothing of a
// successor that has deleted the job with its log, or has brought it to rest behind a manifest that was final already: only the records tell of these.
func (j *master) confirmClaim(ctx context.Context) error {
	if planted.Is(planted.TermWithoutClaim) || planted.Is(planted.OldClaimCounts) {
		return nil
	}
	newest, err := j.env.registry.Refresh(ctx, j.name)
	if err == nil && (newest == nil || newest.UID != j.record.UID || newest.Sequence > j.record.Sequence) {
		err = fmt.Errorf("%w: another JobManager has written a record of job %s since", checkpoint.ErrExists, j.name)
	}
	return err
}

// doubtClaim follows a reading of the log. A claim may be older than that, as of a deployment that came while the last attempt ended: it
// counts for nothing when the latest manifest is of a term that began with a later record.
func (j *master) doubtClaim(latest *checkpoint.Manifest) {
	if latest != nil && latest.Claim > j.record.Sequence && !planted.Is(planted.OldClaimCounts) {
		j.claimed = false
	}
}
