package jobmanager

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// cut is a snapshot whose files are kept until release is called.
type cut struct {
	statequery.Snapshot
	release func()
}

// cut finds what at names: the last checkpoint when it is empty, one by its number, or a savepoint by its name.
func (m *Manager) cut(ctx context.Context, j *master, at string) (*cut, error) {
	number, err := strconv.ParseUint(at, 10, 64)
	if at != "" && err != nil {
		return m.savedCut(ctx, j, at)
	}
	c := &cut{Snapshot: statequery.Snapshot{Pool: m.readers}}
	if at != "" {
		var log *checkpoint.Log
		c.Missing = func(ctx context.Context, err error) error { return swept(ctx, log, j.name, number, err) }
		if log, c.Manifest, c.release, err = m.pin(ctx, j.name, number); err != nil {
			return nil, err
		}
	}
	latest := new(checkpoint.Manifest) // each reader releases its own
	c.Dictionary, err = ask1(ctx, j, func() (functions.Dictionary, error) {
		switch {
		case at != "":
		case j.manifest == nil:
			return functions.Dictionary{}, refusal(http.StatusServiceUnavailable, "job-not-running", "the last checkpoint is not known",
				fmt.Sprintf("the checkpoints of job %s are damaged, or are being read: weir jobs %s shows it", j.name, j.name))
		default:
			*latest = *j.manifest
			j.pinned[latest] = true
		}
		return j.record.Versions[len(j.record.Versions)-1].Dictionary, nil
	})
	if at == "" {
		c.Lookups, c.Manifest, c.release = j.lookups, latest, func() { j.unpin(latest) }
	}
	if err != nil {
		c.release()
		return nil, err
	}
	return c, nil
}

// savedCut is a savepoint of the job, or of the one that it was started from.
func (m *Manager) savedCut(ctx context.Context, j *master, name string) (*cut, error) {
	release, err := m.reserve(name, false)
	if err != nil {
		return nil, err
	}
	var names functions.Dictionary
	s, err := m.completeSavepoint(ctx, name)
	if err == nil {
		names, err = j.related(ctx, s)
	}
	if err != nil {
		release()
		return nil, err
	}
	return &cut{Snapshot: statequery.Snapshot{Pool: m.readers, Manifest: s.Manifest(), Dictionary: names}, release: release}, nil
}

// related is what the states of a savepoint are called now. One with other numbers for them, or other key groups, than the job has is refused: states are compared by
// both.
func (j *master) related(ctx context.Context, s *checkpoint.Savepoint) (names functions.Dictionary, err error) {
	same, err := ask1(ctx, j, func() (same bool, _ error) {
		names, same = j.record.Versions[len(j.record.Versions)-1].Dictionary.Rename(&s.Dictionary)
		return same && s.KeyGroups == j.version().Job.KeyGroups, nil
	})
	if err != nil || same {
		return names, err
	}
	return names, refusal(http.StatusConflict, "savepoint-of-another-job", "the savepoint is of another job", fmt.Sprintf(
		"savepoint %s is of job %s: those of job %s can be read here, and the one that it was started from", s.Name, s.Job, j.name))
}

// committedState reads the state of a key out of the storage, unless its task knows the same.
func (m *Manager) committedState(ctx context.Context, j *master, function functions.TypeName, key string, specs []functions.StateSpec, at string) (StateView, error) {
	if at == "" {
		if view, known := m.knownState(ctx, j, wire.Query{Function: function, Key: []byte(key)}); known {
			return view, nil
		}
	}
	c, err := m.cut(ctx, j, at)
	if err != nil {
		return StateView{}, err
	}
	defer c.release()
	view := StateView{Function: function.String(), Key: key, Checkpoint: c.Manifest.Number, Age: statequery.AgeMillis(c.Manifest.Time)}
	view.States, err = c.Get(ctx, function, specs, key)
	return view, err
}
