package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	// maxAmid is how far a move may have come when the server is killed: from before its final checkpoint to behind its end.
	maxAmid = 400 * time.Millisecond
	// moveTries bounds the savepoints of one move: one that was cut off, and one that is left alone, and one more.
	moveTries = 3
	// deleteTries bounds how often a job is deleted while S3 loses writes: whoever asks is told, and asks again.
	deleteTries = 3
)

// movedKeyGroups are the key groups after successive moves: fewer, more, and the same.
var movedKeyGroups = []int{32, 256, 256}

// move stops the job with a savepoint, deletes it, and makes it anew from that with another parallelism: a job of its own, whose
// output has to go on where that of the one before ended.
func (w *world) move(ctx context.Context, f *fault, t *tally) error {
	t.moves++
	w.parallelism, w.keyGroups = f.rescale, movedKeyGroups[(t.moves-1)%len(movedKeyGroups)]
	if err := w.writeJob(); err != nil {
		return err
	}
	if err := w.waitRunning(ctx); err != nil {
		return err
	}
	for try := 1; ; try++ {
		name := fmt.Sprintf("move-%d-%d", t.moves, try)
		err := w.stopSaving(ctx, name, f.amid, t)
		f.amid = 0
		var s jobmanager.SavepointView
		if unread := w.server.Get(ctx, "/v1/savepoints/"+name, &s); unread == nil && s.State == "complete" {
			return w.makeAnew(ctx, name)
		}
		if try == moveTries {
			return fmt.Errorf("no savepoint after %d tries, the last is %q: %w", try, s.State, err)
		}
	}
}

// makeAnew deletes the job and makes it from a savepoint, as far as that is not done already: a leader that was lost may have done it.
func (w *world) makeAnew(ctx context.Context, savepoint string) error {
	deleting := false // else a job that is not there was lost
	return w.withLeader(ctx, func() error {
		var job jobmanager.JobView
		err := w.server.Get(ctx, "/v1/jobs/"+workload.Job, &job)
		for try := 1; err == nil && job.From != savepoint; try++ {
			deleting = true
			_, refused := w.server.Command(ctx, w.job(), "delete", workload.Job)
			if refused == nil {
				break
			}
			if !w.s3 || try == deleteTries {
				return refused
			}
			err = w.server.Get(ctx, "/v1/jobs/"+workload.Job, &job) // it may be deleted all the same
		}
		if err != nil && !(deleting && errors.Is(err, binary.ErrNotFound)) {
			return err
		}
		if job.From != savepoint {
			if _, err := w.server.Command(ctx, w.job(), "deploy", "--savepoint", savepoint); err != nil {
				return err
			}
		}
		return w.server.WaitRunning(ctx, workload.Job)
	})
}

// stopSaving stops the job with a savepoint, and kills the server meanwhile when it is told when.
func (w *world) stopSaving(ctx context.Context, name string, amid time.Duration, t *tally) error {
	stop := func() error {
		_, err := w.server.Command(ctx, w.job(), "stop", workload.Job, "--savepoint", "--name", name)
		return err
	}
	if amid == 0 {
		return w.withLeader(ctx, stop)
	}
	server, stopped := w.server, make(chan error, 1)
	go func() { stopped <- stop() }()
	if err := pause(ctx, amid); err != nil {
		return err
	}
	t.workerKills++
	if err := server.Kill(); err != nil {
		return err
	}
	err := <-stopped
	if restarted := server.Restart(ctx); restarted != nil {
		return restarted
	}
	if len(w.cluster.JobManagers) > 0 {
		if unfound := w.findLeader(ctx); unfound != nil {
			return unfound
		}
	}
	return err
}
