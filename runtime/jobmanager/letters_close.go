package jobmanager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// DeletedLetters is the result of deleting dead letters.
type DeletedLetters struct {
	Deleted int64 `json:"deleted" doc:"Number of messages deleted. Deleting all counts only those that were not yet redriven."`
}

// DeleteDeadLetters deletes the dead letters with the given IDs, or all if there are none.
func (s *letterService) DeleteDeadLetters(ctx context.Context, job string, ids []string) (DeletedLetters, error) {
	r, err := s.open(ctx, job)
	if err != nil {
		return DeletedLetters{}, err
	}
	letters, err := r.read(ctx, Selection{IDs: ids, Newest: redriveLimit, Bare: true})
	if err == nil {
		err = checkLetterIDs(job, letters, ids, "deleted")
	}
	if err != nil {
		return DeletedLetters{}, err
	}
	release, err := r.handle.HoldOpen(ctx)
	defer release()
	if err != nil {
		return DeletedLetters{}, err
	}
	refs := refsOf(letters)
	if len(ids) > 0 {
		_, err = r.close(ctx, deadletter.Deleted, refs, false)
		return DeletedLetters{Deleted: int64(len(refs))}, err
	}
	maps.DeleteFunc(refs, func(ref deadletter.Ref, _ bool) bool { return ref.Place != deadletter.Uncounted || r.marks[ref] != "" })
	closed, err := r.close(ctx, deadletter.Deleted, refsOf(r.stored), true)
	return DeletedLetters{Deleted: closed + int64(len(refs))}, err
}

func refsOf(letters []Letter) map[deadletter.Ref]bool {
	refs := map[deadletter.Ref]bool{}
	for i := range letters {
		refs[letters[i].ref()] = true
	}
	return refs
}

// checkLetterIDs returns an error if an ID is not among letters.
func checkLetterIDs(job string, letters []Letter, ids []string, verb string) error {
	for _, id := range ids {
		if !slices.ContainsFunc(letters, func(l Letter) bool { return l.ID == id }) {
			return status.Error(status.NotFound, "no-such-letter", "no such dead letter", fmt.Sprintf(
				"%.300q is not a dead letter of job %s; nothing was %s\nweir dlq list %s shows their ids", id, job, verb, job))
		}
	}
	return nil
}

// close has the tasks close letters, and waits for the commit. If all is set, they also delete all
// letters in topics. It returns by how much the job's count fell.
func (r *jobLetters) close(ctx context.Context, mark deadletter.Mark, refs map[deadletter.Ref]bool, all bool) (int64, error) {
	byGroup := map[functions.KeyGroup][]deadletter.Ref{}
	if all {
		byGroup[0] = nil // for uncounted letters
		for _, count := range r.counts {
			byGroup[count.Group] = nil
		}
	}
	for ref := range refs {
		byGroup[ref.Group] = append(byGroup[ref.Group], ref)
	}
	var closed atomic.Int64
	var queries errgroup.Group
	queries.SetLimit(concurrentRedrives)
	keys := functions.CopyKeys(r.job.KeyGroups)
	for group, refs := range byGroup {
		queries.Go(func() error {
			change := &deadletter.Change{Group: group, Mark: mark, Refs: refs, Clear: all}
			answer, err := r.handle.AskOwner(ctx, &wire.Query{Key: keys[group], Close: change}, dispatchLimit+r.job.Checkpoints.Interval)
			switch {
			case err == nil:
				closed.Add(answer.Closed)
			case !status.Is(err, "unknown-function"): // an earlier release takes the query for a state read
				return err
			case mark == deadletter.Deleted:
				return status.Error(status.Unavailable, "job-not-running", "cannot delete dead letters",
					"a TaskManager of the job runs an older release of Weir; upgrade it and try again")
			}
			return nil
		})
	}
	err := queries.Wait()
	return closed.Load(), err
}
