package wire

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// featureStandby keeps an older JobManager from silently dropping the setting from a job's record.
// TaskManagers do not need it to run the job.
const featureStandby = "standby"

// An unknown message ends a connection, so these go only to processes that have asked for them:
// Spares to a JobManager that sent SpareNeeds, and the orders to TaskManagers that sent SpareOffer.
type (
	// Spares tells the JobManager which TaskManagers should prepare to take over an attempt's
	// tasks. The ResourceManager sends it whenever it changes.
	Spares struct {
		Attempt
		Standbys  map[string][]int `json:"standbys,omitempty"`  // ascending tasks, by TaskManager
		Shortage  string           `json:"shortage,omitempty"`  // why some standbys have no slot
		Compilers []string         `json:"compilers,omitempty"` // these should compile the modules
		// MissingLabel is SpareNeeds.SpreadOver if no TaskManager has that label.
		MissingLabel string `json:"missingLabel,omitempty"`
	}
	// Precompile asks a TaskManager to compile a job's modules in the background. It has no response.
	Precompile struct {
		Job     string             `json:"job"` // uid
		Modules []functions.Module `json:"modules"`
	}
	// Follow brings a TaskManager's standbys of a job up to a committed manifest. The response is
	// Followed. Without a manifest, it frees them and has no response.
	Follow struct {
		Attempt
		ID       uint64               `json:"id"`
		Manifest *checkpoint.Manifest `json:"manifest,omitempty"`
		// A full order has a Version, the Tasks to follow from now on, and a complete manifest.
		Version *Version `json:"version,omitempty"`
		Tasks   []int    `json:"tasks,omitempty"`
		// The manifest of any other order lists only those tasks' deltas since epoch After.
		After uint64 `json:"after,omitempty"`
	}
	// Followed reports the standbys that are at the last order's manifest. ID is 0 if they were
	// lost between orders.
	Followed struct {
		Attempt
		ID    uint64 `json:"id"`
		Tasks []int  `json:"tasks,omitempty"`
		Bytes int64  `json:"bytes,omitempty"` // memory in use
		Error string `json:"error,omitempty"` // why others are not
	}
)

func (m *Follow) files() *map[string][]byte { return filesOf(m.Manifest) }

// SpareNeeds is what a job wants from TaskManagers that do not run its tasks.
type SpareNeeds struct {
	Standby    int  `json:"standby,omitempty"` // copies of each task
	Precompile bool `json:"precompile,omitempty"`
	// SpreadOver is a label that some TaskManager should have.
	SpreadOver string `json:"spreadOver,omitempty"`
}

// SpareOffer is what a TaskManager can do for tasks that run elsewhere.
type SpareOffer struct {
	Follows     bool                  `json:"follows,omitempty"`
	Precompiles bool                  `json:"precompiles,omitempty"`
	Ready       map[string]StandbySet `json:"ready,omitempty"` // by job uid
	// Kept is the state of ended tasks of jobs with standbys. A new leader knows of it only from here.
	Kept map[string]StandbySet `json:"kept,omitempty"`
}

// StandbySet lists the tasks of a job whose state a TaskManager has.
type StandbySet struct {
	Parallelism int   `json:"parallelism"`
	Tasks       []int `json:"tasks"`
}

// withoutSpares returns a message as a TaskManager of an older release would send it.
func withoutSpares(message Message) Message {
	if offer, ok := message.(*Offer); ok {
		older := *offer
		older.Spare = SpareOffer{}
		return &older
	}
	return message
}
