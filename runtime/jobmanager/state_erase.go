package jobmanager

import (
	"context"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erasures"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

type (
	// Erasure selects the keys for Manager.Erase.
	Erasure = erasures.Request
	// ErasedKeys is the result or the plan of an erasure.
	ErasedKeys = erasures.ErasedKeys
	// ErasureList is the exported list of a job's erasures.
	ErasureList = erased.ErasureList
	// RemainingCopy is a place that an erasure does not reach.
	RemainingCopy = erasures.RemainingCopy
)

// Erase removes everything that some keys own at one checkpoint. See docs/editing-keys.md#erasing-a-key.
func (m Manager) Erase(ctx context.Context, job string, request Erasure) (ErasedKeys, error) {
	h, info, err := m.letters.Inspect(ctx, job)
	if err != nil {
		return ErasedKeys{}, err
	}
	return m.erasures.Erase(ctx, h, info, request)
}

// Erasures returns the hashes of a job's erased keys, for Erasure.List.
func (m Manager) Erasures(ctx context.Context, job string) (ErasureList, error) {
	h, _, err := m.letters.Inspect(ctx, job)
	if err != nil {
		return ErasureList{}, err
	}
	ledger, err := m.snapshots.Erasures(ctx, h)
	if err != nil {
		return ErasureList{}, err
	}
	return ledger.Export(), nil
}

func (m *Manager) addCopies(ctx context.Context, h *master.Handle, info *master.Info, result *ErasedKeys) {
	if _, err := m.Shadow(ctx, h.Name); err == nil {
		result.Add("shadow", "", "it has a copy of the state; weir shadow discard removes it")
	}
	saved, err := m.Savepoints(ctx) // only now, because one may have begun before the commit
	if err != nil {
		result.Add("savepoint", "", "cannot list the savepoints: "+err.Error())
	}
	for i := range saved {
		s, from := &saved[i], info.Record.From
		if s.UID == h.UID || s.Job == h.Name && s.Namespace == info.Version.Job.Namespace || from != nil && from.Savepoint == s.Name {
			result.Add("savepoint", qualified.Name(s.Name), "weir savepoints delete removes it; also erase the key in jobs that started from it")
		}
	}
}
