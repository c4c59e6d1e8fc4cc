// Package stored lists the kinds of data in keyed state, and reads their entries. See [Kind].
package stored

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
)

// Kind describes one kind of stored data.
//
// A key group is a set of entries, each with a 16-bit ID, a key and a value. Backends and
// checkpoints need to know no more. The ID selects the kind, and the kind finds the owning address
// in the key. A state that a module declares has a number n in the job's dictionary, and 2 IDs:
//
//	ID             key                              kinds
//	n              | owner |                        value, root of a collection, run
//	0x7F00-0x7FFD  | function | len | owner | item  free for new kinds
//	0x7FFE         | name of a ledger or letter |   dead letter
//	0x7FFF         | len | owner | n | page |       page of a map index
//	0x8000 + n     | len | owner | item |           item of a collection, pane, journal
//	0xFFFE         | function | len | owner | token timer, service call, window timer, waiting message
//	0xFFFF         | function | len | owner | name  response, held reply
//
// owner is the key of the address; function, len and n have 2 bytes each. A dictionary grows from
// 0, new kinds count down from LastID, and [Room] keeps them apart. So a new kind changes no
// stored byte.
//
// Counts, diffs, SQL and regrouping take all that they need for a new kind from its exported fields.
type Kind struct {
	// Name labels the kind in diffs.
	Name string
	// ID never changes after a release. For a declared state, n is added to it.
	ID uint16
	// Owner splits an entry's key; see [SplitKey]. It is nil only for the IDs n.
	Owner func(key []byte) (function uint16, owner, item []byte, ok bool)
	// Regroup must be ByOwner, the default, for a new kind. Each other rule knows its kinds' format.
	Regroup Rule
	// Hidden omits the kind from counts, and its values from diffs, whose summary still has it.
	Hidden bool
	// Table has the name, the description and the columns, after function and key, of an SQL table.
	Table sqlquery.Table
	// Decode returns a nil, bool, int64, float64, string, []byte or time.Time for each column. A
	// Hidden kind may return none if the entry is obsolete at now, in Unix ms; others must give it an
	// expiry time, which all readers apply. Declared states and dead letters have no Decode, because
	// their decoders need a declaration or several entries.
	Decode func(e *Entry, now int64) ([]any, error)

	// These fields tell apart kinds with the same ID. The last kind that matches applies.
	declared func(*State) bool // by the dictionary
	prefix   []byte            // by the start of the item
	tag      functions.Tag     // by an extension of the delayed message
}

// Rule says where an entry goes if the number of key groups changes.
type Rule int

const (
	ByOwner    Rule = iota // it follows its owner's key, unchanged
	Replicated             // every group gets a copy of group 0's entries
	Joined                 // it is part of the group's own list, and the lists are concatenated
	ByLedger               // it follows its dead-letter ledger
)

// FirstID and LastID bound the IDs of new kinds.
const FirstID, LastID = 0x7F00, deadletter.State - 1

const items = functions.MapEntries

// Kinds has all registered kinds, in order.
var Kinds []*Kind

// The table of kinds.
var (
	Value   = add(Kind{Name: "values", declared: anyState})
	Remote  = add(Kind{Name: "values of remote functions", declared: isRemote})
	Root    = add(Kind{Name: "collection roots", declared: isCollection})
	Item    = add(Kind{Name: "collection items", ID: items, Owner: splitItem, declared: anyState})
	Pane    = add(Kind{Name: "window panes", ID: items, Owner: splitItem, declared: isWindow})
	Run     = add(Kind{Name: "workflow runs", declared: isWorkflow})
	Journal = add(Kind{Name: "workflow journals", ID: items, Owner: splitItem, declared: isWorkflow})

	BroadcastRoot = add(Kind{Name: "broadcast roots", Regroup: Replicated, declared: (*State).Broadcast})
	BroadcastItem = add(Kind{Name: "broadcast items", ID: items, Owner: splitItem, Regroup: Replicated, declared: (*State).Broadcast})
	OperatorRoot  = add(Kind{Name: "operator list roots", Regroup: Joined, declared: isOperatorList})
	OperatorItem  = add(Kind{Name: "operator list items", ID: items, Owner: splitItem, Regroup: Joined, declared: isOperatorList})

	// The key of an IndexPage names its map instead of a function, and the map's rule applies.
	IndexPage = add(Kind{Name: "map indexes", ID: mapindex.State, Owner: mapindex.SplitKey})
	// The owner of a DeadLetter is in its headers; see deadletter.DecodeGroup.
	DeadLetter = add(Kind{Name: "dead letters", ID: deadletter.State, Owner: noOwner, Regroup: ByLedger, Hidden: true})

	Timer       = add(Kind{Name: "delayed messages", ID: functions.DelayedState, Owner: delayed.SplitKey, Hidden: true, Table: timers, Decode: decodeTimer})
	ServiceCall = add(Kind{Name: "service calls", ID: functions.DelayedState, Owner: delayed.SplitKey, Hidden: true, Table: calls, Decode: decodeCall, tag: functions.TagCall})
	WindowTimer = add(Kind{Name: "window timers", ID: functions.DelayedState, Owner: delayed.SplitKey, Hidden: true, tag: functions.TagWindowTimer})
	Waiting     = add(Kind{Name: "waiting messages", ID: functions.DelayedState, Owner: delayed.SplitKey, Hidden: true, Table: waiting, Decode: decodeWaiting, tag: tags.Waiting})
	Response    = add(Kind{Name: "answers", ID: functions.AnswersState, Owner: SplitKey, Hidden: true})
	HeldReply   = add(Kind{Name: "held replies", ID: functions.AnswersState, Owner: SplitKey, Hidden: true, Table: holds, Decode: decodeHold, prefix: held.TokenName(nil)})

	Difference = Register(Kind{Name: "restore report", ID: report.State, Owner: SplitKey, Hidden: true, Table: differences, Decode: decodeDifference})
	UnmadeCall = Register(Kind{Name: "calls not made", ID: sentcall.State, Owner: SplitKey, Hidden: true, Table: unmadeCalls, Decode: decodeUnmadeCall})

	DecidedCall = Register(Kind{Name: "decided calls", ID: sentcall.DecidedState, Owner: SplitKey, Hidden: true, Table: decidedCalls, Decode: decodeDecidedCall})
	DivergedRun = Register(Kind{Name: "diverged runs", ID: sentcall.RunState, Owner: SplitKey, Hidden: true, Table: divergedRuns, Decode: decodeDivergedRun})

	// History has no Decode, because a row needs all entries of its key. Diffs omit it entirely.
	History = add(Kind{Name: "history", ID: history.State, Owner: SplitKey, Hidden: true})

	// Add new kinds here, with Register.
)

func add(k Kind) *Kind {
	Kinds = append(Kinds, &k)
	return &k
}

// Register adds a new kind during initialization. It panics if a reader could not handle the kind.
func Register(k Kind) *Kind {
	if k.ID < FirstID || k.ID > LastID || slices.ContainsFunc(Kinds, func(other *Kind) bool { return other.ID == k.ID }) {
		panic(fmt.Sprintf("stored: kind %q needs an unused ID from FirstID to LastID", k.Name))
	}
	if k.Name == "" || k.Owner == nil || k.Table.Name == "" || k.Decode == nil || k.Regroup != ByOwner {
		panic(fmt.Sprintf("stored: kind %q needs Name, Owner, Table, Decode and the rule ByOwner", k.Name))
	}
	return add(k)
}

// Room returns an error unless a dictionary can number the states of a job below the IDs of all kinds.
func Room(d functions.Dictionary, job *functions.Job) error {
	taken := 0
	for _, k := range Kinds {
		if k.ID >= FirstID {
			taken = max(taken, LastID+1-int(k.ID))
		}
	}
	d.States = make([]functions.StateKey, len(d.States)+taken)
	return d.Room(job)
}

// ValuesID returns the ID of the entries with a state's values: its items or panes, if it has any.
func ValuesID(d *functions.Dictionary, function functions.TypeName, spec *functions.StateSpec) (id uint16, known bool) {
	id, known = d.StateID(spec.Owner(function), spec.Name)
	if _, _, collection := spec.Map(); collection || spec.Windows != nil {
		id |= items
	}
	return id, known
}

// Key returns the key for an item of an address. function is a number in the job's dictionary.
func Key(function uint16, owner, item []byte) []byte { return held.ResponseKey(function, owner, item) }

// SplitKey reverses Key.
func SplitKey(key []byte) (function uint16, owner, item []byte, ok bool) {
	if len(key) < 2 {
		return 0, nil, nil, false
	}
	owner, item, ok = functions.SplitMapEntry(key[2:])
	return binary.LittleEndian.Uint16(key), owner, item, ok
}

func splitItem(key []byte) (_ uint16, owner, item []byte, ok bool) {
	owner, item, ok = functions.SplitMapEntry(key)
	return 0, owner, item, ok
}

func noOwner(key []byte) (_ uint16, owner, item []byte, ok bool) { return 0, nil, key, true }

func anyState(*State) bool         { return true }
func isRemote(s *State) bool       { return s.Function.Name == functions.Wildcard }
func isWindow(s *State) bool       { return functions.IsWindowLayout(s.Type) }
func isWorkflow(s *State) bool     { return s.State == functions.WorkflowState }
func isOperatorList(s *State) bool { return s.Shared() && !s.Broadcast() }

func isCollection(s *State) bool {
	_, _, ok := functions.MapType(s.Type)
	return ok
}
