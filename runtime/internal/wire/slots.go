package wire

import "github.com/weir-run/weir/functions"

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

// Between ResourceManager and the others.
type (
	// Offer is a TaskManager's registration and heartbeat.
	Offer struct {
		Slots   int    `json:"slots"`
		Running int    `json:"running,omitempty"` // tasks that it has
		Address string `json:"address,omitempty"` // where other processes reach it; empty within one
		// Leader is the JobManager that it listens to, which may be another one than the ResourceManager has met.
		Leader string `json:"leader,omitempty"`
		// Apart are TaskManagers that it cannot reach, though the ResourceManager may.
		Apart  []string         `json:"apart,omitempty"`
		Labels functions.Labels `json:"labels,omitempty"`
		// Resources are all that it has for tasks, also those that some need already. One of an earlier release names none.
		Resources functions.Resources `json:"resources,omitzero"`
		// Groups are the slot groups of its tasks: those that end are there a little longer than their slots are taken.
		Groups []string `json:"groups,omitempty"`
		// Unreached are the keys of Kafka clusters that do not answer it, of those that its tasks have needed. Shaky are these, and those
		// that have answered for a moment only.
		Unreached []string `json:"unreached,omitempty"`
		Shaky     []string `json:"shaky,omitempty"`

		// Full means that it has no memory for more tasks. Busy means that its tasks use nearly all of
		// its cores, and is only reported with MaxSlots.
		Full bool `json:"full,omitempty"`
		Busy bool `json:"busy,omitempty"`

		Spare SpareOffer `json:"spare,omitzero"`
		// Health replaces Apart, Unreached and Shaky, which only older releases read.
		Health *Health `json:"health,omitempty"`
	}
	// Request asks for one slot per task; the answer is Grant or Refuse.
	Request struct {
		Attempt
		Namespace string              `json:"namespace"`
		Tasks     int                 `json:"tasks"`
		Placement functions.Placement `json:"placement,omitzero"`
		// Before is where each task of the last attempt was, which may have given its slots back long ago: its state is there.
		Before []string `json:"before,omitempty"`
		// Clusters are the keys of the job's destinations, and of its state backend if that has one.
		Clusters []string `json:"clusters,omitempty"`
		// Destinations says how to check those destinations. It is nil if the JobManager lacks FeatureHealth.
		Destinations map[string]functions.Cluster `json:"destinations"`

		Spares SpareNeeds `json:"spares,omitzero"`
		// OnDemand means that the job scales to zero, and no deployment waits for the response. Such a
		// request keeps its place in the queue instead of being refused.
		OnDemand bool `json:"onDemand,omitempty"`
	}
	Grant struct {
		Attempt
		Places []Place `json:"places"` // per task
	}
	Refuse struct {
		Attempt
		Reason string `json:"reason"`
	}
	// Reserve asks ahead of another version of a job, of so many tasks: what its next attempt needs beside the slots that this
	// one has is kept for it. The answer is Reserved. With no tasks it gives back what is kept.
	Reserve struct {
		Attempt
		ID        uint64              `json:"id"`
		Tasks     int                 `json:"tasks"`
		Placement functions.Placement `json:"placement,omitzero"`
		// Evade asks for this version instead, away from TaskManagers with faults. The answer is a Rebalance with Evade when slots
		// are kept for that, and else there is none.
		Evade bool `json:"evade,omitempty"`
		// Move asks for this version too, wherever its tasks would be now. The answer comes at once, without places where there is no room.
		Move bool `json:"move,omitempty"`
	}
	Reserved struct {
		Attempt
		ID     uint64   `json:"id"`
		Places []string `json:"places,omitempty"` // TaskManagers of its tasks, as things are
		Reason string   `json:"reason,omitempty"` // why nothing is kept
	}
	// Hold tells of slots that an attempt has since before this ResourceManager was there.
	Hold struct {
		Attempt
		Namespace    string                       `json:"namespace"`
		Places       []Place                      `json:"places"` // per task
		Placement    functions.Placement          `json:"placement,omitzero"`
		Clusters     []string                     `json:"clusters,omitempty"` // as in Request
		Destinations map[string]functions.Cluster `json:"destinations"`       // as in Request
		Spares       SpareNeeds                   `json:"spares,omitzero"`
	}
	// Release gives a job's slots back.
	Release struct{ Attempt }
	// Yieldable tells the ResourceManager whether it may ask for an attempt's slots.
	Yieldable struct {
		Attempt
		When YieldCondition `json:"when,omitempty"`
	}
	// Yield asks a job to give up its slots. It responds with Release or a new Request, or declines
	// with Yieldable.
	Yield struct{ Attempt }
	// Rebalance tells the JobManager that an attempt's tasks are to get other slots.
	Rebalance struct {
		Attempt
		Why   string `json:"why"`
		Evade bool   `json:"evade,omitempty"` // see Reserve
	}
	// Lost tells the JobManager that a TaskManager no longer answers.
	Lost struct {
		TaskManager string `json:"taskManager"`
	}
	// Survey asks which TaskManagers there are; the answer is Surveyed with the same ID. With Tasks it asks, too, where so many of a
	// job that runs would be, were it to begin another attempt: nothing is kept for it.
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
		Short        string        `json:"short,omitempty"`  // why there are none
	}
)

// TaskManager is one of the cluster.
type TaskManager struct {
	Name      string              `json:"name"`
	Address   string              `json:"address,omitempty" doc:"Address at which other processes reach the TaskManager."`
	Labels    functions.Labels    `json:"labels,omitempty"`
	Slots     int                 `json:"slots" doc:"Number of slots offered, or 0 while the TaskManager is shutting down."`
	Used      int                 `json:"used" doc:"Number of slots held by jobs."`
	Resources functions.Resources `json:"resources,omitzero" doc:"Cores and memory offered."`
	Reserved  functions.Resources `json:"reserved,omitzero" doc:"Cores and memory that jobs have requested for their tasks. This is not measured usage."`
	SlotGroup string              `json:"slotGroup,omitempty" doc:"Slot group of the jobs on this TaskManager. Absent if it has no jobs."`
	Jobs      []string            `json:"jobs,omitempty" doc:"Jobs with tasks on this TaskManager."` // uids until the JobManager has named them
	Standbys  int                 `json:"standbys,omitempty" doc:"Number of free slots that standbys use until a task needs them."`
	Faults    []Fault             `json:"faults,omitempty" doc:"Dependencies that work for other TaskManagers but not for this one. Jobs that need them avoid it."`
	Warning   string              `json:"warning,omitempty" doc:"Present if the TaskManager's disk is almost full."`
}
