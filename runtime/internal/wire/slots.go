package wire

import (
	"time"

	"github.com/weir-run/weir/functions"
)

// FeatureYield is the ability to receive Yieldable. A JobManager that sends it can receive Yield.
const FeatureYield = "yield"

// MemoryShortage begins the reason for a wait or a refusal if TaskManagers have slots but no memory.
const MemoryShortage = "memory: "

// OutageWait begins the reason for a wait if a dependency of the job does not respond.
const OutageWait = "the end of an outage: "

// YieldCondition says when a job gives up its slots for another. If it is empty, the job keeps them.
type YieldCondition string

const (
	// WhenIdle is for a job that may scale to zero and seems to have no work.
	WhenIdle YieldCondition = "idle"
	// InOutage is for a job that makes no progress. It applies while no TaskManager reaches one of the
	// job's dependencies.
	InOutage YieldCondition = "outage"
)

// MaxSlots is the most slots that a TaskManager offers, and its default. With so many, its memory and
// cores decide how many tasks it takes.
const MaxSlots = 4096

// Messages to and from the ResourceManager.
type (
	// Offer is a TaskManager's registration and heartbeat.
	Offer struct {
		Slots   int    `json:"slots"`
		Running int    `json:"running,omitempty"` // number of tasks
		Address string `json:"address,omitempty"` // advertised address; empty in a single process
		// Leader is the JobManager that it follows, which may differ from the ResourceManager's.
		Leader string `json:"leader,omitempty"`
		// Apart lists TaskManagers that it cannot reach, even if the ResourceManager can.
		Apart  []string         `json:"apart,omitempty"`
		Labels functions.Labels `json:"labels,omitempty"`
		// Resources is its total for tasks, including what is in use. Older releases send none.
		Resources functions.Resources `json:"resources,omitzero"`
		// Groups lists its tasks' slot groups. Stopping tasks briefly outlast their slots.
		Groups []string `json:"groups,omitempty"`
		// Unreached has the keys of the Kafka clusters that its tasks have needed and it cannot
		// reach. Shaky has those, and the ones that have only just recovered.
		Unreached []string `json:"unreached,omitempty"`
		Shaky     []string `json:"shaky,omitempty"`

		// Full means that it has no memory for more tasks. Busy means that its tasks use nearly all of
		// its cores, and is only reported with MaxSlots.
		Full bool `json:"full,omitempty"`
		Busy bool `json:"busy,omitempty"`
		// Fits means that, although it is Full, it can take a small job that has nowhere else to go.
		Fits bool `json:"fits,omitempty"`
		// Departing means that it is shutting down. The response is Depart.
		Departing bool `json:"departing,omitempty"`

		Spare SpareOffer `json:"spare,omitzero"`
		// Health replaces Apart, Unreached and Shaky, which only older releases read.
		Health *Health `json:"health,omitempty"`
	}
	// Request asks for one slot per task. The response is Grant or Refuse.
	Request struct {
		Attempt
		Namespace string              `json:"namespace"`
		Tasks     int                 `json:"tasks"`
		Placement functions.Placement `json:"placement,omitzero"`
		// Before locates the last attempt's tasks, and so their state, even if it ended long ago.
		Before []string `json:"before,omitempty"`
		// Clusters are the keys of the job's destinations, and of its state backend if that has one.
		Clusters []string `json:"clusters,omitempty"`
		// Destinations says how to check those destinations. It is nil if the JobManager lacks FeatureHealth.
		Destinations map[string]functions.Cluster `json:"destinations"`

		Spares SpareNeeds `json:"spares,omitzero"`
		// OnDemand means that the job scales to zero, and no deployment waits for the response. Such a
		// request keeps its place in the queue instead of being refused.
		OnDemand bool `json:"onDemand,omitempty"`
		// Apart is set if the job's processes keep dying. For that long, it should share as few
		// TaskManagers as possible with other such jobs. Older releases ignore it.
		Apart time.Duration `json:"apart,omitempty"`
	}
	Grant struct {
		Attempt
		Places []Place `json:"places"` // per task
	}
	Refuse struct {
		Attempt
		Reason string `json:"reason"`
	}
	// Reserve reserves the additional slots that a job's next version needs for Tasks tasks. The
	// response is Reserved. If Tasks is 0, it cancels the reservation.
	Reserve struct {
		Attempt
		ID        uint64              `json:"id"`
		Tasks     int                 `json:"tasks"`
		Placement functions.Placement `json:"placement,omitzero"`
		// Evade reserves for the current version instead, avoiding TaskManagers with faults. The
		// response is a Rebalance with Evade on success; otherwise there is none.
		Evade bool `json:"evade,omitempty"`
		// Move also reserves for the current version, wherever it would be placed now. The response
		// is immediate, and has no places if there is no room.
		Move bool `json:"move,omitempty"`
	}
	Reserved struct {
		Attempt
		ID     uint64   `json:"id"`
		Places []string `json:"places,omitempty"` // the expected TaskManager of each task
		Reason string   `json:"reason,omitempty"` // why nothing was reserved
	}
	// Hold reports slots that an attempt got before this ResourceManager took over.
	Hold struct {
		Attempt
		Namespace    string                       `json:"namespace"`
		Places       []Place                      `json:"places"` // per task
		Placement    functions.Placement          `json:"placement,omitzero"`
		Clusters     []string                     `json:"clusters,omitempty"` // as in Request
		Destinations map[string]functions.Cluster `json:"destinations"`       // as in Request
		Spares       SpareNeeds                   `json:"spares,omitzero"`
	}
	// Release frees a job's slots.
	Release struct{ Attempt }
	// Yieldable tells the ResourceManager whether it may ask for an attempt's slots.
	Yieldable struct {
		Attempt
		When YieldCondition `json:"when,omitempty"`
	}
	// Yield asks a job to give up its slots. It responds with Release or a new Request, or declines
	// with Yieldable.
	Yield struct{ Attempt }
	// Rebalance tells the JobManager to move an attempt's tasks to other slots.
	Rebalance struct {
		Attempt
		Why   string `json:"why"`
		Evade bool   `json:"evade,omitempty"` // see Reserve
	}
	// Lost tells the JobManager that a TaskManager no longer responds.
	Lost struct {
		TaskManager string `json:"taskManager"`
	}
	// Survey lists the TaskManagers. The response is Surveyed with the same ID. With Tasks, it also
	// asks where a new attempt of a running job would be placed, but reserves nothing.
	Survey struct {
		ID        uint64              `json:"id"`
		Job       string              `json:"job,omitempty"` // uid
		Tasks     int                 `json:"tasks,omitempty"`
		Placement functions.Placement `json:"placement,omitzero"`
	}
	Surveyed struct {
		ID           uint64        `json:"id"`
		TaskManagers []TaskManager `json:"taskManagers"`     // by name
		Places       []string      `json:"places,omitempty"` // TaskManagers of the tasks asked for
		Short        string        `json:"short,omitempty"`  // why Places is empty
	}
)

// TaskManager describes a member of the cluster.
type TaskManager struct {
	Name      string              `json:"name"`
	Address   string              `json:"address,omitempty" doc:"Address at which other processes reach the TaskManager."`
	Labels    functions.Labels    `json:"labels,omitempty"`
	Slots     int                 `json:"slots" doc:"Number of slots offered, or 0 while the TaskManager is shutting down."`
	Used      int                 `json:"used" doc:"Number of slots held by jobs."`
	Resources functions.Resources `json:"resources,omitzero" doc:"Cores and memory offered."`
	Reserved  functions.Resources `json:"reserved,omitzero" doc:"Cores and memory that jobs have requested for their tasks. This is not measured usage."`
	SlotGroup string              `json:"slotGroup,omitempty" doc:"Slot group of the jobs on this TaskManager. Absent if it has no jobs."`
	// Jobs holds uids until the JobManager replaces them with names.
	Jobs     []string `json:"jobs,omitempty" doc:"Jobs with tasks on this TaskManager."`
	Standbys int      `json:"standbys,omitempty" doc:"Number of free slots that standbys use until a task needs them."`
	Faults   []Fault  `json:"faults,omitempty" doc:"Dependencies that work for other TaskManagers but not for this one. Jobs that need them avoid it."`
	Warning  string   `json:"warning,omitempty" doc:"Present if the TaskManager's disk is almost full."`
}
