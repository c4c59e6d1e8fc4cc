package statesql

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// errMoved means that a query must run again without the shortcut.
var errMoved = errors.New("the query would read two checkpoints")

// Committed is the state of one key in a checkpoint.
type Committed struct {
	Checkpoint uint64
	Age        float64
	Values     []statequery.StateValue
}

// shortcut reads single keys from their running tasks, in constant time. The files have no index, so a
// lookup there reads a whole key group.
//
// A task knows only its last checkpoint, which in a busy job is newer than the pinned one. So the first
// read of a query decides its checkpoint, and a later read that cannot match that returns errMoved.
type shortcut struct {
	pinned uint64

	mu     sync.Mutex
	ask    func(context.Context, functions.TypeName, []byte, []string) *Committed // nil if it is not worth trying
	chosen *Committed                                                             // nil before the first read
}

// usePinned must be called before the pinned checkpoint is read.
func (s *shortcut) usePinned() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.chosen == nil {
		s.chosen = &Committed{Checkpoint: s.pinned}
	}
	if s.chosen.Checkpoint != s.pinned {
		return errMoved
	}
	return nil
}

// read returns the values of a key, with nil for an absent one. If ok is false, read the files.
// The value of a collection has the keys and values of its entries as parts, in order.
func (s *shortcut) read(ctx context.Context, function functions.TypeName, key []byte, specs []functions.StateSpec) (values [][]byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ask == nil || len(key) == 0 {
		return nil, false
	}
	if len(specs) == 0 {
		return nil, true
	}
	names := make([]string, len(specs))
	for i := range specs {
		names[i] = specs[i].Name
	}
	c := s.ask(ctx, function, key, names)
	if c == nil || c.Checkpoint < s.pinned || s.chosen != nil && s.chosen.Checkpoint != c.Checkpoint {
		s.ask = nil
		return nil, false
	}
	values = make([][]byte, len(specs))
	for i, spec := range specs {
		at := slices.IndexFunc(c.Values, func(v statequery.StateValue) bool { return v.Name == spec.Name && v.Type == spec.Type })
		if at < 0 { // the task runs another version
			return nil, false
		}
		if c.Values[at].Present {
			values[i] = append([]byte{}, c.Values[at].Stored...)
		}
	}
	s.chosen = c
	return values, true
}
