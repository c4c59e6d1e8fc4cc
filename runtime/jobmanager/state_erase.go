package jobmanager

import (
	"context"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erasures"
)

type (
	// Erasure selects the keys for Manager.Erase.
	Erasure = erasures.Request
	// ErasedKeys is the result or the plan of an erasure.
	ErasedKeys = erasures.ErasedKeys
	// RemainingCopy is a place that an erasure does not reach.
	RemainingCopy = erasures.RemainingCopy
)

// Erase removes everything that some keys own at one checkpoint. See docs/backup.md#erasing-a-key.
func (m Manager) Erase(ctx context.Context, job string, request Erasure) (ErasedKeys, error) {
	h, info, err := m.letters.Inspect(ctx, job)
	if err != nil {
		return ErasedKeys{}, err
	}
	select {
	case h.Stages <- struct{}{}: // a restore of keys that is in progress would write them back
		defer func() { <-h.Stages }()
	case <-ctx.Done():
		return ErasedKeys{}, ctx.Err()
	}
	service := erasures.Service{Storage: m.config.Storage, Snapshots: m.snapshots, Letters: m.letters, Forget: m.config.Forget}
	result, err := service.Erase(ctx, h, info, request)
	if err != nil {
		return result, err
	}
	if _, err := m.Shadow(ctx, job); err == nil {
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
	return result, nil
}
