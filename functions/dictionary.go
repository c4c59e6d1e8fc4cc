package functions

import (
	"fmt"
	"slices"
)

// StateKey is one state of one function type.
type StateKey struct {
	Function TypeName `json:"function"`
	State    string   `json:"state"`
}

// Dictionary gives the function types and states of a job the numbers that stand for them in messages, mailboxes and
// state files: the place in its list. A number keeps its meaning over all versions of the job, also when a version drops
// it and a later one brings it back; its name changes when a state gets another type. The zero value is an empty dictionary; its JSON is its lists.
type Dictionary struct {
	Functions []TypeName `json:"functions"`
	States    []StateKey `json:"states"`
	// Types are those of States, which outlast the versions that a job keeps. One is empty, or missing at the end, where no version has declared the state
	// since types are kept here.
	Types []string `json:"types,omitempty"`
	// DroppedFields outlast the lines of acceptLoss, because a stored value keeps a field until its next write.
	DroppedFields []DroppedField `json:"droppedFields,omitempty"`
	// History numbers, for each function, the periods in which it has had history. The number is
	// negative after its period has ended. Invocations may be missing between two periods.
	History map[string]int `json:"history,omitempty"`
}

// States that the platform keeps for itself, in the key groups of the addresses that they belong to: no dictionary gives these
// numbers to a function's.
const (
	DelayedState = 0xFFFE // delayed messages
	AnswersState = 0xFFFF // answers to requests with an Idempotency-Key
)

// maxNumbers is how many numbers there are without MapEntries, NoSender and the platform's states.
const maxNumbers = min(NoSender, DelayedState) &^ MapEntries

// Extend is the dictionary with what the job's modules add to it, at the end. Their descriptions are bound. It panics
// when the numbers run out: Room says so before.
func (d *Dictionary) Extend(job *Job) Dictionary {
	next := Dictionary{Functions: slices.Clone(d.Functions), States: slices.Clone(d.States), Types: slices.Clone(d.Types), DroppedFields: d.DroppedFields}
	next.History = job.History.periodsAfter(d.History)
	functions, states := make(map[TypeName]bool), make(map[StateKey]int)
	for _, t := range d.Functions {
		functions[t] = true
	}
	for i, s := range d.States {
		states[s] = i
	}
	next.Types = append(next.Types, make([]string, len(d.States)-len(d.Types))...)
	for i := range job.Modules {
		for k := range job.Modules[i].Description.Functions {
			spec := &job.Modules[i].Description.Functions[k]
			if !functions[spec.Type] {
				functions[spec.Type] = true
				next.Functions = append(next.Functions, spec.Type)
			}
			next.makeFormer(spec, states)
			for _, state := range spec.storedStates() {
				key := StateKey{state.Owner(spec.Type), state.Name}
				at, known := states[key]
				if !known {
					at = len(next.States)
					states[key] = at
					next.States, next.Types = append(next.States, key), append(next.Types, "")
				}
				next.Types[at] = state.kept()
			}
		}
	}
	if len(next.Functions) > maxNumbers || len(next.States) > maxNumbers {
		panic(fmt.Sprintf("functions: dictionary of %d functions and %d states", len(next.Functions), len(next.States)))
	}
	return next
}

// Room reports whether Extend has a number for everything in the job.
func (d *Dictionary) Room(job *Job) error {
	functions, states := len(d.Functions), len(d.States)
	for i := range job.Modules {
		functions += len(job.Modules[i].Description.Functions)
		for k := range job.Modules[i].Description.Functions {
			states += len(job.Modules[i].Description.Functions[k].storedStates())
		}
	}
	if functions > maxNumbers || states > maxNumbers {
		return fmt.Errorf("job %s is near the limit of %d function types or states across all versions; deploy it under another name", job.Name, maxNumbers)
	}
	return nil
}

// Fits says whether the job's states have the types that they had in every version before, also in those that are no longer kept. The error is an
// *Incompatible.
func (d *Dictionary) Fits(job *Job) error {
	types := make(map[StateKey]string)
	for i, kind := range d.Types {
		if kind != "" {
			types[d.States[i]] = kind
		}
	}
	return incompatible(job.retyped(types))
}

// FunctionID is the number of a function type. It searches: callers on the message path keep the answer.
func (d *Dictionary) FunctionID(t TypeName) (uint16, bool) {
	i := slices.Index(d.Functions, t)
	return uint16(max(i, 0)), i >= 0
}

// StateID is the number of a state of a function type.
func (d *Dictionary) StateID(t TypeName, state string) (uint16, bool) {
	i := slices.Index(d.States, StateKey{t, state})
	return uint16(max(i, 0)), i >= 0
}
