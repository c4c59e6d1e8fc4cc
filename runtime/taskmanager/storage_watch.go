package taskmanager

import (
	"context"

	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// storageWatches observes the storage operations of each job's attempts and standbys, by UID. It
// belongs to the Manager's goroutine, because a worker's blocks on storage.
type storageWatches map[string]*storageWatch

type storageWatch struct {
	storagewatch.Watch
	attempt wire.Attempt // the latest
}

// attach returns the context for work on an attempt.
func (all storageWatches) attach(ctx context.Context, attempt wire.Attempt) context.Context {
	if all[attempt.Job] == nil {
		all[attempt.Job] = &storageWatch{}
	}
	all[attempt.Job].attempt = attempt
	return all[attempt.Job].Attach(ctx)
}

func (all storageWatches) report(send func(wire.Message)) {
	for _, w := range all {
		wire.ReportStorage(w.attempt, &w.Watch, send)
	}
}
