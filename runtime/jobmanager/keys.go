package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// Keys lists the keys of a function in a checkpoint. It does not involve the tasks.
func (m *Manager) Keys(ctx context.Context, name string, function functions.TypeName, r KeyRange) (KeyPage, error) {
	keys, release, err := readKeys(ctx, m.env.jobs, name, function, r)
	if err != nil {
		return KeyPage{}, err
	}
	defer release()
	return keys.Page(ctx)
}

// EachKey yields the keys of a function in one checkpoint until yield returns false. It ignores
// r.Limit.
func (m *Manager) EachKey(ctx context.Context, name string, function functions.TypeName, r KeyRange, yield func(KeyView) bool) error {
	keys, release, err := readKeys(ctx, m.env.jobs, name, function, r)
	if err != nil {
		return err
	}
	defer release()
	return keys.All(ctx, yield)
}

func readKeys(ctx context.Context, jobs *directory, name string, function functions.TypeName, r KeyRange) (keys *statequery.KeyReader, release func(), err error) {
	h := jobs.get(name)
	if h == nil {
		return nil, nil, unknownJob(name)
	}
	spec, err := h.spec(function)
	if err != nil {
		return nil, nil, err
	}
	c, err := h.cut(ctx, r.At)
	if err != nil {
		return nil, nil, err
	}
	return c.Keys(function, spec.States, r), c.release, nil
}
