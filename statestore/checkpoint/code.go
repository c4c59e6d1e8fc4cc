package checkpoint

import "github.com/weir-run/weir/functions"

// RunCode is a workflow in a module that its runs may be on. See runtime/internal/runcode.
type RunCode struct {
	ID       uint64             `json:"id"` // what a run stores: a hash of Workflow and Digest
	Workflow functions.TypeName `json:"workflow"`
	Digest   string             `json:"digest"`
	Index    uint16             `json:"index,omitempty"` // of the workflow in the module's description
	Edition  int                `json:"edition"`
	Current  bool               `json:"current,omitempty"`  // the manifest's version has the workflow in this module
	Unmarked bool               `json:"unmarked,omitempty"` // the runs that store no ID are on it
	Reports  bool               `json:"reports,omitempty"`  // its SDK reports how a run decodes values

	// These fields are set only in a job that has had the rules of 0.6.0.
	Version   uint32 `json:"version,omitempty"`   // the workflow's highest, on which a child starts
	With      string `json:"with,omitempty"`      // space-separated digests of its last version's other modules
	Keeps     bool   `json:"keeps,omitempty"`     // the job's rules keep all runs on it, whatever they store
	Withdrawn bool   `json:"withdrawn,omitempty"` // by a rollback
	Due       uint64 `json:"due,omitempty"`       // the entry that runs which are behind try first

	RunCount
}

// FieldPair is two fields that an operator has declared unrelated, so that the runs of a workflow may
// ignore one of them in a value that lacks the other.
type FieldPair struct {
	Workflow  functions.TypeName `json:"workflow"`
	Ignored   string             `json:"ignored"`
	Defaulted string             `json:"defaulted"`
}

// RunCount counts the runs on a RunCode, or is a change of that count. In a manifest it is valid only
// if PausedRuns is known.
type RunCount struct {
	Runs  int64 `json:"runs,omitempty"`  // unfinished
	Until int64 `json:"until,omitempty"` // when the last finished run expires, in Unix milliseconds
}
