package regroup

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// rule says how a state entry is tied to its key group.
type rule int

const (
	byAddress    rule = iota // it follows the key of its address, unchanged
	broadcast                // every group has a replica
	operatorList             // it belongs to the group itself
	byLedger                 // it follows its dead-letter ledger
)

// classify returns the rule for an entry, and the key of the address that owns it, if any.
func (r *Request) classify(e *statestore.Entry) (_ rule, address []byte, _ error) {
	id, address, ok := e.State&^functions.MapEntries, e.Key, true
	switch e.State {
	case deadletter.State:
		return byLedger, nil, nil
	case functions.DelayedState:
		var d delayed.Entry
		ok = d.Parse(e.Key, e.Value) == nil
		return byAddress, d.Message.SenderKey, damagedUnless(ok, e)
	case functions.AnswersState:
		address, ok = held.ResponseAddress(e.Key)
		return byAddress, address, damagedUnless(ok, e)
	case mapindex.State:
		id, address, ok = mapindex.Owner(e.Key)
	case id | functions.MapEntries:
		address, _, ok = functions.SplitMapEntry(e.Key)
	}
	switch {
	case int(id) >= len(r.States):
	case !r.States[id].Shared():
		return byAddress, address, damagedUnless(ok, e)
	case r.States[id].Broadcast():
		return broadcast, address, damagedUnless(ok, e)
	case IsOperatorList(r.States[id]) && e.State != mapindex.State:
		return operatorList, address, damagedUnless(ok, e)
	}
	return 0, nil, unknown(fmt.Sprint("state ", e.State))
}

// IsOperatorList reports whether a state is an operator list.
func IsOperatorList(state functions.StateKey) bool {
	return state.Shared() && state.Function.Name == "operator"
}

func damagedUnless(ok bool, e *statestore.Entry) error {
	if ok {
		return nil
	}
	return fmt.Errorf("entry %.100q of state %d is %w", e.Key, e.State, checkpoint.ErrDamaged)
}
