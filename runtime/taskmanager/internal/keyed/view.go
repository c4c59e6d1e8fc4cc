package keyed

import (
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// MapEntriesIn is like MapEntries, but reads the index and the entries from another view of the state.
func (st *Store) MapEntriesIn(view statestore.Backend, address []byte, m plan.Collection, limit int) ([]statestore.Entry, error) {
	return (&Store{Backend: view, scope: st.scope}).MapEntries(address, m, limit)
}
