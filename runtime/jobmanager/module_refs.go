package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ModulesInUse returns the digests in all retained versions and savepoints. It reads the storage,
// so it includes writes in doubt. It fails if this JobManager has been replaced.
func (m Manager) ModulesInUse(ctx context.Context) (map[string]bool, error) {
	// Records come first: a job may be saved and then deleted between the two reads.
	records, err := m.registry.Load(ctx)
	if err != nil {
		return nil, err
	}
	digests, err := m.SavepointModules(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range records {
		for i := 0; i < len(r.Versions) && !r.Deleted; i++ {
			addDigests(digests, &r.Versions[i].Job)
		}
	}
	return digests, m.leader.Check(ctx)
}

// SavepointModules returns the digests of the versions from which savepoints were taken, and
// of the shadows that were forked from them.
func (m Manager) SavepointModules(ctx context.Context) (map[string]bool, error) {
	savepoints, err := checkpoint.ListSavepoints(ctx, m.config.Storage)
	digests := map[string]bool{}
	for _, s := range savepoints {
		if len(s.Versions) > 0 {
			addDigests(digests, s.Spec())
		}
	}
	for _, h := range m.jobs.All() {
		if shadow.IsFork(h.Name) {
			addDigests(digests, h.Spec())
		}
	}
	return digests, err
}

func addDigests(digests map[string]bool, job *functions.Job) {
	for i := range job.Modules {
		digests[job.Modules[i].Digest] = true
	}
}
