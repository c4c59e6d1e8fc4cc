package wire

import (
	"time"

	"github.com/weir-run/weir/router"
)

// LoadQuery asks a TaskManager to add Load to its statistics.
type LoadQuery struct {
	Calls CallRouting `json:"calls,omitempty"` // applied first; empty changes nothing
	// Recent, if set, restricts Stats.P99Millis to the commits of that period.
	Recent time.Duration `json:"recent,omitempty"`
}

// CallRouting is how a TaskManager handles new calls to a job.
type CallRouting string

const (
	CallsDirect CallRouting = "direct"
	// CallsViaJobManager lets the JobManager hold calls while the job goes to sleep.
	CallsViaJobManager CallRouting = "jobmanager"
)

// Load describes the work of a job in one TaskManager.
type Load struct {
	Tasks []TaskLoad `json:"tasks"`
	Calls int        `json:"calls,omitempty"` // calls and state reads that have no response yet
}

// TaskLoad holds the totals of one task since its attempt started.
type TaskLoad struct {
	Task          int           `json:"task"`
	Busy          time.Duration `json:"busy"`
	Backpressured time.Duration `json:"backpressured"`
	Idle          time.Duration `json:"idle"`
	Groups        []uint64      `json:"groups,omitempty"` // invocations by owned key group; only with autoscale
	Fuel          []uint64      `json:"fuel,omitempty"`   // sampled, by function ID
	Edges         []Edge        `json:"edges,omitempty"`
}

// Elapsed returns how long the task has been running.
func (t *TaskLoad) Elapsed() time.Duration { return t.Busy + t.Backpressured + t.Idle }

// Edge counts the messages from one node of the job graph to another.
type Edge struct {
	From  Node   `json:"from"`
	To    Node   `json:"to"`
	Count uint64 `json:"count"`
	// On an edge to a service: the attempts that failed, and the calls whose last attempt did.
	Failed uint64 `json:"failed,omitempty"`
	GaveUp uint64 `json:"gaveUp,omitempty"`
}

// Node identifies a node of the job graph.
type Node struct {
	Kind  NodeKind `json:"kind"`
	Index uint16   `json:"index"`
}

// NodeKind determines the meaning of Node.Index.
type NodeKind uint16

const (
	NodeFunction NodeKind = iota // function ID
	NodeIngress                  // index into Job.Ingresses
	NodeSchedule                 // index into Job.Schedules
	NodeEgress                   // index into Job.Egresses
	NodeHTTP                     // always 0
	NodeService                  // index into Job.Services
	NodeKinds                    // number of kinds
)

// Quiet reports that a TaskManager's snapshots hold no pending work, so the job may sleep.
type Quiet struct {
	Due       int64             `json:"due,omitempty"`       // next timer or schedule in Unix milliseconds; 0 if none
	Positions []router.Position `json:"positions,omitempty"` // only in a final epoch
}

// Add merges the report of another task or TaskManager into q.
func (q *Quiet) Add(other *Quiet) {
	if q.Due == 0 || other.Due != 0 && other.Due < q.Due {
		q.Due = other.Due
	}
	q.Positions = append(q.Positions, other.Positions...)
}
