package wire

import (
	"reflect"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Message is a control message: a pointer to one of the structs listed in messages.
type Message any

// Attempt identifies one run of a job's tasks, between two restarts.
type Attempt struct {
	Job     string `json:"job"` // uid
	Attempt uint64 `json:"attempt"`
}

// Version is a deployed version of a job, with the ids that messages and state carry.
type Version struct {
	Number     int                  `json:"number"`
	Job        functions.Job        `json:"job"`
	Dictionary functions.Dictionary `json:"dictionary"`
	Offsets    offsets.Carry        `json:"offsets,omitempty"`
	Shadow     *shadow.Target       `json:"shadow,omitempty"` // nil unless the job is a fork of a shadow
	// InferredCompatibility is the release that deployed the version, if the job's compatibility
	// settings only record that. They then need no feature, so the job runs during a rolling upgrade.
	InferredCompatibility string `json:"inferredCompatibility,omitempty"`
	// Withdraws has the digests of the modules that the last rollback to this version has withdrawn.
	Withdraws []string `json:"withdraws,omitempty"`
}

// From JobManager to TaskManager.
type (
	// Deploy restores tasks from a manifest, to run at Start. The response is Deployed or Failed.
	Deploy struct {
		Attempt
		Version  Version              `json:"version"`
		Tasks    []int                `json:"tasks"`            // those of this TaskManager
		Prefix   string               `json:"prefix"`           // of the job's files in the checkpoint storage
		Term     uint64               `json:"term"`             // part of file names, so that they are unique
		Manifest *checkpoint.Manifest `json:"manifest"`         // what to restore; never nil
		Orphans  []checkpoint.Lane    `json:"orphans"`          // lanes of removed tasks, to recover here
		Divert   []Refused            `json:"divert,omitempty"` // pending outbox records to dead-letter
		Places   []Place              `json:"places"`           // of each task of the job
		Widest   int                  `json:"widest,omitempty"` // most tasks since the last epoch; fence all
		// Warm is the ID of the warm-up, if any, whose manifests precede this one.
		Warm uint64 `json:"warm,omitempty"`
		// Trunks says that every TaskManager of the attempt has FeatureTrunks, and must use it.
		Trunks bool `json:"trunks,omitempty"`
		// SharedTransactions allows FeatureSharedTransactions.
		SharedTransactions bool `json:"sharedTransactions,omitempty"`
		// PagedMaps allows FeaturePagedMaps. The JobManager records Acknowledge.PagedMaps in the manifest.
		PagedMaps bool `json:"pagedMaps,omitempty"`
		// WindowTransfers allows FeatureWindowTransfers, in the same way.
		WindowTransfers bool `json:"windowTransfers,omitempty"`
		// Lazy lets the tasks load their modules when they first have work.
		Lazy bool `json:"lazy,omitempty"`
	}
	// Prepare loads another version's modules before a switch. The response is Prepared or Failed.
	// With Restart, the version needs a new attempt: its modules must load and its brokers respond.
	// Tasks, sent after all have confirmed that, lists additional tasks to prepare for here.
	Prepare struct {
		Attempt
		ID      uint64  `json:"id"`
		Version Version `json:"version"`
		Restart bool    `json:"restart,omitempty"`
		Tasks   []int   `json:"tasks,omitempty"`
	}
	// Warm prefetches for the job's next attempt while this one runs: the modules of Version, and
	// Groups as of Manifest. The response is Warmed. A further Warm with the same ID advances them
	// to a later manifest, or discards them if it has none.
	Warm struct {
		Attempt
		ID       uint64               `json:"id"`
		Version  Version              `json:"version"`
		Groups   []functions.KeyGroup `json:"groups,omitempty"` // ascending
		Manifest *checkpoint.Manifest `json:"manifest,omitempty"`
	}
	// Trigger starts a checkpoint: every task seals its current epoch.
	Trigger struct {
		Attempt
		Trigger uint64 `json:"trigger"`
		Number  uint64 `json:"number"` // of the future manifest, so that output can be prepared
		Switch  int    `json:"switch,omitempty"`
		Final   bool   `json:"final,omitempty"`
		Inline  int    `json:"inline,omitempty"` // bytes of this TaskManager's files that may be inlined
		Trace   string `json:"trace,omitempty"`  // traceparent, if the epoch is traced
		Pause   bool   `json:"pause,omitempty"`  // no message runs until after the next barrier without it
	}
	// Complete reports that a trigger's manifest is committed, which releases outboxes and replies.
	Complete struct {
		Attempt
		Trigger uint64 `json:"trigger"`
		Number  uint64 `json:"number"`
		Folded  uint64 `json:"folded,omitempty"` // last epoch that is in a base, or being compacted into one

		EventTime *checkpoint.EventTime `json:"eventTime,omitempty"` // of the manifest
		Loads     checkpoint.Loads      `json:"loads,omitempty"`     // of the manifest
		// LettersFull means that the stored dead letters are at their limit.
		LettersFull bool `json:"lettersFull,omitempty"`
		// History is the size of the job's restore points and kept input.
		History int64 `json:"history,omitempty"`
		// OverShare has the end users whose requests all tasks refuse.
		OverShare share.Excess `json:"overShare,omitempty"`
		// DelayFetches is the time for which ingresses may delay their fetches. It replaces the last.
		DelayFetches time.Duration `json:"delayFetches,omitempty"`
	}
	// Abort reports that a trigger's epoch failed. Its sealed changes join the next epoch.
	Abort struct {
		Attempt
		Trigger uint64 `json:"trigger"`
	}
	// Fold requests a compaction of files into one base. The response is Folded.
	Fold struct {
		Attempt
		Name   string               `json:"name"`
		Bases  []checkpoint.FileRef `json:"bases"`
		Deltas []checkpoint.FileRef `json:"deltas"`
		Groups int                  `json:"groups"`
		Merge  bool                 `json:"merge"`         // merge the deltas into one; keep the bases
		Now    int64                `json:"now,omitempty"` // JobManager's Unix ms; 0 from older releases
		Inline map[string][]byte    `json:"-"`             // contents of the files inlined in the manifest
		// Only, unless empty, restricts the result to some key groups. It needs FeatureRangeCompaction.
		Only checkpoint.GroupSet `json:"only,omitzero"`
	}
	// Adopt takes over an attempt that started under an earlier JobManager, without restarting its
	// tasks, and resolves its undecided epochs. The response is Adopted.
	Adopt struct {
		Attempt
		Term    uint64 `json:"term"`    // part of file names from now on
		Number  uint64 `json:"number"`  // last committed epoch; later ones failed and join the next
		Trigger uint64 `json:"trigger"` // the last for which any task of the attempt may have sealed

		EventTime *checkpoint.EventTime `json:"eventTime,omitempty"` // of the manifest
		Loads     checkpoint.Loads      `json:"loads,omitempty"`     // of the manifest
		// LettersFull means that the stored dead letters are at their limit.
		LettersFull bool `json:"lettersFull,omitempty"`
		PagedMaps   bool `json:"pagedMaps,omitempty"` // as in Deploy

		SharedTransactions bool `json:"sharedTransactions,omitempty"` // as in Deploy
		WindowTransfers    bool `json:"windowTransfers,omitempty"`    // as in Deploy
	}
	// Free is the response to Leave, once no job has or is about to have tasks there.
	Free struct{}
	// Halt stops an attempt's tasks immediately. The response is Halted.
	Halt struct{ Attempt }
	// Forget reports that a job is deleted, so its functions become unknown.
	Forget struct {
		Job string `json:"job"` // uid
	}
	// Query reads committed state, statistics or logs, or edits state. The response is Answer.
	Query struct {
		Attempt
		ID       uint64             `json:"id"`
		Function functions.TypeName `json:"function,omitzero"` // with Key: linearizable read of one address
		Key      []byte             `json:"key,omitempty"`
		// Since, with Key, accepts the state as of this checkpoint or later, if available at once.
		Since  uint64   `json:"since,omitempty"`
		States []string `json:"states,omitempty"` // with Since: others may be omitted, but need not
		// Latest is the last epoch that may have been committed when a linearizable read began.
		Latest   uint64             `json:"latest,omitempty"`
		Edits    []Value            `json:"edits,omitempty"`   // applied first, all in one epoch
		Erase    []Erased           `json:"erase,omitempty"`   // undeclared values in Key's key group
		Migrate  [][]byte           `json:"migrate,omitempty"` // keys in Key's group for Function to migrate first
		Entries  bool               `json:"entries,omitempty"` // Migrate includes maps or lists
		Letters  []Letter           `json:"letters,omitempty"` // letters whose redrive results are wanted
		Close    *deadletter.Change `json:"close,omitempty"`   // dead letters of the key group of Key
		Stats    bool               `json:"stats,omitempty"`
		Load     *LoadQuery         `json:"load,omitempty"`     // with Stats
		LogsFrom uint64             `json:"logsFrom,omitempty"` // sequence number of the first line, from 1
		Watch    *Watch             `json:"watch,omitempty"`
		Heat     bool               `json:"heat,omitempty"`
		Profile  *ProfileQuery      `json:"profile,omitempty"`
	}
)

// MigratedEntries is the number of entries of maps and lists that one step of a migration converts.
const MigratedEntries = 256

// From TaskManager to JobManager.
type (
	Deployed struct {
		Attempt
		Millis   float64 `json:"millis"`
		Keys     int64   `json:"keys"`
		Messages int64   `json:"messages"`
		Outboxes int     `json:"outboxes"`
	}
	// Running reports running tasks to a new leader. The response is Adopt or Halt.
	Running struct {
		Attempt
		Version int    `json:"version"`
		Tasks   []int  `json:"tasks"`
		Address string `json:"address,omitempty"` // where other processes reach this one
		Trigger uint64 `json:"trigger"`           // the last one seen here
		Steady  bool   `json:"steady"`            // started, and neither stopping nor switching version
	}
	Adopted struct {
		Attempt
		Published map[string]uint64 `json:"published"` // by lane, the last fully published epoch
		// Unresolved is Acknowledge.Unresolved of the last committed epoch.
		Unresolved string `json:"unresolved,omitempty"`
	}
	Prepared struct {
		Attempt
		ID    uint64 `json:"id"`
		Error string `json:"error,omitempty"` // the attempt continues with its current version
		Away  string `json:"away,omitempty"`  // like Error, for an unreachable broker
		// NoSecret means that Error is about a secret which the sender cannot resolve.
		NoSecret bool `json:"noSecret,omitempty"`
	}
	Warmed struct {
		Attempt
		ID    uint64 `json:"id"`
		Error string `json:"error,omitempty"` // the next attempt loads everything itself
		// Local means that the TaskManager could not load the modules or the first state.
		Local bool `json:"local,omitempty"`
	}
	// Failed ends the attempt. Fatal means that a restart cannot help.
	Failed struct {
		Attempt
		Error   string   `json:"error"`
		Fatal   bool     `json:"fatal"`
		Refused *Refused `json:"refused,omitempty"` // permanently rejected record; an operator must decide
		// Denied is set, along with Fatal, if a broker refused authentication or authorization.
		Denied bool `json:"denied,omitempty"`
		// Outgrown is set, along with Fatal, if the job grew beyond the memory budget.
		Outgrown bool `json:"outgrown,omitempty"`
		// Local means that the version could not be loaded here, and may load elsewhere.
		Local    bool `json:"local,omitempty"`
		NoSecret bool `json:"noSecret,omitempty"` // as in Prepared
		// TaskManager is the sender. The receiver fills it in.
		TaskManager string `json:"-"`
	}
	// Waiting reports what blocks the tasks' start, such as a broker. For is empty once resolved.
	Waiting struct {
		Attempt
		For string `json:"for"`
		// Cluster is the key of a destination that does not respond to this TaskManager, whether or not
		// the tasks have started. The message is repeated every second until it does.
		Cluster string `json:"cluster,omitempty"`
		// Storage replaces the other fields. See ReportStorage.
		Storage *storagewatch.Report `json:"storage,omitempty"`
	}
	// Want requests an epoch: something changed since the last seal or, if Urgent, awaits a commit.
	Want struct {
		Attempt
		Urgent bool `json:"urgent"`
		Lone   bool `json:"lone"` // nothing else is queued, so the minimum auto interval does not apply
		// Deferrable means that only output records are waiting, so the budget for such epochs applies.
		Deferrable bool `json:"deferrable,omitempty"`
		// Awaited means that a client is waiting for a call or read. It is sent if
		// DrainUnlessAwaited may apply.
		Awaited bool `json:"awaited,omitempty"`
		// Now requests an epoch regardless of the checkpoint interval.
		Now bool `json:"now,omitempty"`
		// Full means that output buffers are filling up, so the request budget must not delay the epoch.
		// With Now, it means that changes fill the memory; a backlog of compaction may still delay that epoch.
		Full bool `json:"full,omitempty"`
	}
	// Acknowledge reports that a trigger's file is durable or, with Error, declines the trigger.
	Acknowledge struct {
		Attempt
		Trigger uint64             `json:"trigger"`
		File    checkpoint.FileRef `json:"file"`
		Delta   checkpoint.FileRef `json:"delta,omitzero"` // state changes; may be File; unnamed if none
		Lanes   []LaneOutput       `json:"lanes"`          // one for every lane of this TaskManager
		Cost    time.Duration      `json:"cost"`           // CPU time that the epoch took here
		Seal    time.Duration      `json:"seal"`           // longest pause of a task here
		Write   time.Duration      `json:"write"`          // time until the file was durable
		Idle    bool               `json:"idle,omitempty"` // all ingresses ended, and File has no messages
		Error   string             `json:"error,omitempty"`
		Drain   Drain              `json:"drain,omitempty"` // of Lanes
		// Unresolved names an ingress whose start or end offsets are missing from File, and could
		// differ if a recovery resolved them again.
		Unresolved string `json:"unresolved,omitempty"`
		// InFlight is the size of the messages in File and Segments. Earlier releases send none.
		InFlight int64 `json:"inFlight,omitempty"`
		// Quiescent means that the tasks are paused, and that all their output is written or has a letter.
		Quiescent bool `json:"quiescent,omitempty"`
		// DelayFetches is the time from the trigger for which these tasks accept delayed fetches.
		DelayFetches time.Duration `json:"delayFetches,omitempty"`
		// Quiet is set only for a job that scales to zero.
		Quiet *Quiet `json:"quiet,omitempty"`
		// DeletedTopics is as in Stats.
		DeletedTopics []string `json:"deletedTopics,omitempty"`
		// Inline holds File and Delta if they are small enough to be stored in the manifest.
		Inline map[string][]byte `json:"-"`
		// Input is the file with InputCount entries for the input log. It is File, or is in Inline.
		Input      checkpoint.FileRef `json:"input,omitzero"`
		InputCount int64              `json:"inputCount,omitempty"`
		// Cursors are inputlog.Cursors.
		Cursors map[string]int64 `json:"cursors,omitempty"`
		// Segments are additional files that File refers to.
		Segments []checkpoint.FileRef `json:"segments,omitempty"`
		// Letters has the counts of the key groups that have had dead letters.
		Letters []checkpoint.LetterCount `json:"letters,omitempty"`
		// Stored is the size of the data of these tasks. Earlier releases send none.
		Stored *Stored `json:"stored,omitempty"`
		// OverShare has the end users who exceed their share in these tasks.
		OverShare share.Excess `json:"overShare,omitempty"`
		// Progress is set only for a job that uses event time.
		Progress *Progress `json:"progress,omitempty"`
		// Requests counts the storage requests not reported before. Earlier releases send none.
		Requests *storagewatch.Requests `json:"requests,omitempty"`
		// Totals counts the records since the last commit. Earlier releases send none.
		Totals *checkpoint.Totals `json:"totals,omitempty"`
		// Differences has the changes of Manifest.Report.Counts.
		Differences map[string]int64 `json:"differences,omitempty"`
		// Warnings are those raised since the last commit.
		Warnings checkpoint.Warnings `json:"warnings,omitempty"`
		// PausedRuns is the change in the number of paused workflow runs. Earlier releases send none.
		PausedRuns *int64 `json:"pausedRuns,omitempty"`
		// Code has the changes in the numbers of runs on the entries of Manifest.Code, by ID.
		Code runcode.Counts `json:"code,omitempty"`
		// Loads is the progress of the worker's tasks through the awaited ingresses.
		Loads checkpoint.Loads `json:"loads,omitempty"`
		// Overdue is about the whole attempt so far.
		Overdue loading.Overdue `json:"overdue,omitzero"`
		// PagedMaps says that a task has used FeaturePagedMaps, which older releases would misread.
		PagedMaps bool `json:"pagedMaps,omitempty"`
		// WindowTransfers says the same of FeatureWindowTransfers.
		WindowTransfers bool `json:"windowTransfers,omitempty"`
	}
	Published struct {
		Attempt
		Lane   string `json:"lane"`
		Number uint64 `json:"number"`
	}
	Folded struct {
		Attempt
		Name  string             `json:"name"`  // as in Fold; an attempt may have several, from several leaders
		Merge bool               `json:"merge"` // likewise
		File  checkpoint.FileRef `json:"file"`
		Error string             `json:"error,omitempty"`
	}
	// Halted reports that the attempt's tasks have ended. Sent guarantees that brokers have
	// acknowledged all of their at-least-once output that any snapshot holds.
	Halted struct {
		Attempt
		Sent bool `json:"sent,omitempty"`
	}
	// Finished reports that the tasks have ended after a final trigger and published all output.
	Finished struct {
		Attempt
		Stats *Stats `json:"stats,omitempty"`
	}
	// Answer is the response to the Query with the same ID.
	Answer struct {
		Attempt
		ID      uint64 `json:"id"`
		Problem string `json:"problem,omitempty"`
		// Refused is a permanent error: retrying the query cannot help.
		Refused *router.Problem `json:"refused,omitempty"`
		State   []Value         `json:"state,omitempty"` // in the order of the function's states
		Number  uint64          `json:"number,omitempty"`
		// Redrives has the results for the queried letters whose addresses are here.
		Redrives []Redrive `json:"redrives,omitempty"`
		Closed   int64     `json:"closed,omitempty"` // open letters that Query.Close closed
		Stats    *Stats    `json:"stats,omitempty"`
		Logs     []Line    `json:"logs,omitempty"`

		Watching bool       `json:"watching,omitempty"` // confirms Query.Watch
		Captured []Captured `json:"captured,omitempty"`
		Heat     []Heat     `json:"heat,omitempty"`
		Profile  *Profile   `json:"profile,omitempty"`
		// TaskManager is the sender. The receiver fills it in.
		TaskManager string `json:"-"`
	}
)

// Refused identifies a record of a committed outbox that its broker rejects permanently.
type Refused struct {
	Lane   string `json:"lane"`
	Number uint64 `json:"number"`
	Record int    `json:"record"`
	Topic  string `json:"topic"`
	Cause  string `json:"cause"`
	Large  bool   `json:"large,omitempty"` // rejected because of its size
}

// SendSection, followed by a cluster key, names an outbox section with unacknowledged at-least-once
// output. That output is sent again after a recovery.
const SendSection = "send/"

// LaneOutput describes a lane's part of an acknowledged file.
type LaneOutput struct {
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	Task    int    `json:"task"`
	Cookie  []byte `json:"cookie,omitempty"`
	Output  bool   `json:"output"`
	// Published is the last epoch that the lane had fully published when Cookie was taken.
	Published uint64   `json:"published"`
	Carries   []string `json:"carries,omitempty"`   // as in checkpoint.Lane
	ClusterID string   `json:"clusterId,omitempty"` // likewise
}

// Line is one line that a guest wrote.
type Line struct {
	Sequence uint64    `json:"sequence"`
	Time     time.Time `json:"time"`
	Level    int       `json:"level"`
	Task     int       `json:"task"`
	Text     string    `json:"text"`
	Function string    `json:"function,omitempty"`
	Key      []byte    `json:"key,omitempty"`
	Source   string    `json:"source,omitempty"`
	TraceID  string    `json:"traceId,omitempty"`
	SpanID   string    `json:"spanId,omitempty"`
}

// messages lists every control message by its name on the wire.
var messages = func() map[string]reflect.Type {
	byName := map[string]reflect.Type{}
	for _, m := range []Message{Deploy{}, Start{}, Prepare{}, Warm{}, Trigger{}, Complete{}, Abort{}, Fold{}, Adopt{}, Free{}, Halt{}, Share{}, Forget{}, Query{},
		Deployed{}, Started{}, Running{}, Adopted{}, Leave{}, Prepared{}, Warmed{}, Failed{}, Waiting{}, Want{}, Acknowledge{}, Published{}, Folded{}, Halted{}, Finished{}, Answer{},
		Offer{}, Request{}, Grant{}, Refuse{}, Reserve{}, Reserved{}, Hold{}, Release{}, Rebalance{}, Lost{}, Survey{}, Surveyed{},
		Verdict{}, Unfit{}, Ping{}, Pong{},
		Yieldable{}, Yield{},
		Depart{}, Evicted{}, Used{},
		Align{}, Aligned{}, Dropped{},
		DrainCalls{}, CallsDrained{},
		Spares{}, Precompile{}, Follow{}, Followed{},
		Call{}, Reply{}} {
		byName[reflect.TypeOf(m).Name()] = reflect.TypeOf(m)
	}
	return byName
}()

// holder is a message that carries whole files, which follow the JSON as raw bytes.
type holder interface{ files() *map[string][]byte } // nil if it cannot hold any

func (m *Deploy) files() *map[string][]byte { return filesOf(m.Manifest) }

func (m *Warm) files() *map[string][]byte { return filesOf(m.Manifest) }

func filesOf(m *checkpoint.Manifest) *map[string][]byte {
	if m == nil {
		return nil
	}
	return &m.Inline
}

func (m *Fold) files() *map[string][]byte { return &m.Inline }

func (m *Acknowledge) files() *map[string][]byte { return &m.Inline }

// Drain says whether the next epoch must wait until some lanes have published all their output. An
// explicitly requested epoch, such as a final one, never waits.
type Drain uint8

const (
	DrainNot           Drain = iota
	DrainUnlessAwaited       // its output would only queue up in these lanes
	DrainFirst               // its output will use different lanes
)

// FetchGap is the time between the fetches of a steady stream, during Complete.DelayFetches.
const FetchGap = 50 * time.Millisecond
