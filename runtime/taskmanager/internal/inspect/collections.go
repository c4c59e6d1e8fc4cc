package inspect

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

const (
	// committedReadTime limits how long a read of collections blocks the task. The cost of an entry
	// depends on the uncommitted changes in its key group.
	committedReadTime = 10 * time.Millisecond
	// committedReadBatch is the number of entries between checks of the limits.
	committedReadBatch = 16
)

var errNotKnown = errors.New("the committed state is not known at once")

// committedView is a backend whose Read returns the entries of one checkpoint, or errNotKnown.
type committedView struct {
	statestore.Backend
	history  *History
	number   uint64
	deadline time.Time
	bytes    int
	err      error // of the backend
}

func (v *committedView) Read(now int64, entries []statestore.Entry) error {
	for batch := range slices.Chunk(entries, committedReadBatch) {
		if v.err != nil || time.Now().After(v.deadline) {
			return errNotKnown
		}
		var known bool
		if known, v.err = v.ReadSealed(now, batch); v.err != nil || !known {
			return errNotKnown
		}
		number, known := v.history.before(batch)
		if v.bytes += sizeOf(batch); !known || number != v.number || v.bytes > committedReadBytes {
			return errNotKnown
		}
		for i := range batch {
			if e := &batch[i]; e.Expires != 0 && e.Expires <= now {
				e.Present, e.Expires, e.Value = false, 0, nil
			}
		}
	}
	return nil
}

// committedCollections returns the maps and lists that q names, as of the given checkpoint.
func (s *Server) committedCollections(function *plan.Function, q *wire.Query, number uint64) (values []wire.Value, known bool, err error) {
	view := &committedView{Backend: s.state.Backend, history: s.history, number: number, deadline: time.Now().Add(committedReadTime)}
	for i, m := range function.Maps {
		spec := &function.Specs[len(function.States)+i]
		if spec.Shared() || !slices.Contains(q.States, spec.Name) {
			continue
		}
		entries, err := s.state.MapEntriesIn(view, q.Key, m, math.MaxInt) // the view has the limits
		if err != nil {
			return nil, false, view.err
		}
		v := wire.Value{Name: spec.Name, Type: spec.Type, Present: len(entries) > 0}
		for _, e := range entries {
			_, key, _ := functions.SplitMapEntry(e.Key)
			v.Bytes = functions.AppendPart(functions.AppendPart(v.Bytes, key), e.Value)
		}
		values = append(values, v)
	}
	return values, true, nil
}
