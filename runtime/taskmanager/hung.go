package taskmanager

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// hungAfter is how long an attempt that is to end may wait for its storage, as with Flink's task.cancellation.timeout. Its context ends
// all calls there but those that the kernel holds, on a disk or a mount that does not answer: they end with the process.
const hungAfter = 3 * time.Minute

// endHung ends the process when an attempt hangs. Its job cannot go on before, since what hangs may still write. What takes long and
// ends by itself, such as a guest, is no reason: other jobs have tasks here.
func (m *Manager) endHung() {
	for _, dep := range m.deployments {
		if !dep.worker.storage.cancelled.Load() || dep.worker.storage.calls.Load() == 0 {
			dep.hung = 0
			continue
		}
		if dep.hung++; dep.hung != int(hungAfter/heartbeat) {
			continue
		}
		dep.worker.log.Error("cannot stop the attempt because checkpoint storage is not responding; the job will resume after this process exits", "limit", hungAfter)
		if m.config.Hung != nil {
			m.config.Hung()
		}
	}
}

// join waits for the attempts, which are to end, as long as none hangs.
func (m *Manager) join() {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = m.group.Wait() // workers report their errors to the JobManager
	}()
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	for {
		select {
		case <-ended:
			return
		case <-beat.C:
			m.endHung()
		}
	}
}

// watchedStorage counts the calls that have not returned.
type watchedStorage struct {
	checkpoint.Storage
	calls     atomic.Int64
	cancelled atomic.Bool   // the attempt is ending
	guard     *storageGuard // nil without Config.CheckStorage
	slow      func()        // set with guard; called if a write is slow or fails
}

func (s *watchedStorage) Create(ctx context.Context, name string, write func(io.Writer) error) (err error) {
	s.calls.Add(1)
	defer s.calls.Add(-1)
	if s.slow != nil {
		timer := time.AfterFunc(hosthealth.SlowWrite, s.slow)
		defer func() {
			if timer.Stop() && err != nil && ctx.Err() == nil {
				s.slow()
			}
		}()
	}
	if err := s.Storage.Create(ctx, name, func(out io.Writer) error { return write(untilDone{ctx, out}) }); err != nil {
		return err
	}
	return s.guard.checkWritten(ctx, name)
}

// untilDone takes nothing more for an attempt that is over: a directory looks at the context before the first byte only.
type untilDone struct {
	ctx context.Context
	io.Writer
}

func (w untilDone) Write(b []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.Writer.Write(b)
}

func (s *watchedStorage) Open(ctx context.Context, name string) (checkpoint.File, error) {
	s.calls.Add(1)
	defer s.calls.Add(-1)
	return s.Storage.Open(ctx, name)
}

func (s *watchedStorage) Delete(ctx context.Context, name string) error {
	s.calls.Add(1)
	defer s.calls.Add(-1)
	return s.Storage.Delete(ctx, name)
}
