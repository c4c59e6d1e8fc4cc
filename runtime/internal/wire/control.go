package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Message is a control message: one of the structs that messages lists, by pointer.
type Message any

// Attempt names one life of a job's tasks.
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
}

// From JobManager to TaskManager.
type (
	// Deploy asks for tasks restored from a manifest; the answer is Deployed or Failed. Nothing runs before Start.
	Deploy struct {
		Attempt
		Version  Version              `json:"version"`
		Tasks    []int                `json:"tasks"`            // those of this TaskManager
		Prefix   string               `json:"prefix"`           // of the job's files in the checkpoint storage
		Term     uint64               `json:"term"`             // part of file names, so that they are unique
		Manifest *checkpoint.Manifest `json:"manifest"`         // what to restore; never nil
		Orphans  []checkpoint.Lane    `json:"orphans"`          // lanes of tasks that no longer exist, to be recovered here
		Divert   []Refused            `json:"divert,omitempty"` // records of pending outboxes that go to the dead-letter topic instead
		Places   []Place              `json:"places"`           // of each task of the job
		Widest   int                  `json:"widest,omitempty"` // the most tasks that have run since the last epoch: lanes of all are fenced
		// Warm is the ID of the warm-up, if any, whose manifests are in the past of this one.
		Warm uint64 `json:"warm,omitempty"`
		// Trunks says that every TaskManager of the attempt has FeatureTrunks, and must use it.
		Trunks bool `json:"trunks,omitempty"`
		// SharedTransactions allows FeatureSharedTransactions.
		SharedTransactions bool `json:"sharedTransactions,omitempty"`
		// PagedMaps allows FeaturePagedMaps. The JobManager records Acknowledge.PagedMaps in the manifest.
		PagedMaps bool `json:"pagedMaps,omitempty"`
		// Lazy lets the tasks load their modules when they first have work.
		Lazy bool `json:"lazy,omitempty"`
	}
	// Start lets the tasks run: every TaskManager of the attempt has answered Deployed.
	Start struct{ Attempt }
	// Prepare loads the modules of another version ahead of a switch; the answer is Prepared or Failed. With Restart the version
	// takes over with another attempt: its modules have to load, and its brokers to answer. With Tasks all have said so, and these are
	// to come here which the job has not yet: what they need is made ready.
	Prepare struct {
		Attempt
		ID      uint64  `json:"id"`
		Version Version `json:"version"`
		Restart bool    `json:"restart,omitempty"`
		Tasks   []int   `json:"tasks,omitempty"`
	}
	// Warm has a TaskManager read ahead what the job's next attempt is to have there, while this one runs: the modules of Version, and Groups as of
	// Manifest. The answer is Warmed. Another one with the same ID brings them up to a later manifest; without a manifest they are given up.
	Warm struct {
		Attempt
		ID       uint64               `json:"id"`
		Version  Version              `json:"version"`
		Groups   []functions.KeyGroup `json:"groups,omitempty"` // ascending
		Manifest *checkpoint.Manifest `json:"manifest,omitempty"`
	}
	// Trigger starts an epoch's end: every task seals.
	Trigger struct {
		Attempt
		Trigger uint64 `json:"trigger"`
		Number  uint64 `json:"number"` // that the epoch's manifest would have, so that its output can be prepared
		Switch  int    `json:"switch,omitempty"`
		Final   bool   `json:"final,omitempty"`
		Inline  int    `json:"inline,omitempty"` // bytes of this TaskManager's files that the manifest would hold
		Trace   string `json:"trace,omitempty"`  // traceparent of an epoch that is traced
		Pause   bool   `json:"pause,omitempty"`  // no message runs until after the next barrier without it
	}
	// Complete tells that the manifest of a trigger is written: outboxes and replies leave.
	Complete struct {
		Attempt
		Trigger uint64 `json:"trigger"`
		Number  uint64 `json:"number"`
		Folded  uint64 `json:"folded,omitempty"` // the last epoch whose changes are in a base, or on their way into one

		EventTime *checkpoint.EventTime `json:"eventTime,omitempty"` // of the manifest
		Loads     checkpoint.Loads      `json:"loads,omitempty"`     // of the manifest
		// LettersFull means that the stored dead letters are at their limit.
		LettersFull bool `json:"lettersFull,omitempty"`
		// OverShare has the end users whose requests all tasks refuse.
		OverShare share.Excess `json:"overShare,omitempty"`
	}
	// Abort tells that a trigger's epoch failed: what it sealed joins the next one.
	Abort struct {
		Attempt
		Trigger uint64 `json:"trigger"`
	}
	// Fold asks for one base out of files; the answer is Folded.
	Fold struct {
		Attempt
		Name   string               `json:"name"`
		Bases  []checkpoint.FileRef `json:"bases"`
		Deltas []checkpoint.FileRef `json:"deltas"`
		Groups int                  `json:"groups"`
		Merge  bool                 `json:"merge"`         // one delta out of deltas; the bases stay
		Now    int64                `json:"now,omitempty"` // by the JobManager's clock, unix ms; 0 of an earlier release
		Inline map[string][]byte    `json:"-"`             // those of the files that the manifest holds
		// Only, unless empty, restricts the result to some key groups. It needs FeatureRangeCompaction.
		Only checkpoint.GroupSet `json:"only,omitzero"`
	}
	// Adopt takes the tasks of an attempt over that began under a JobManager before this one; the answer is Adopted. Nothing of it
	// starts anew: epochs that are not decided are now.
	Adopt struct {
		Attempt
		Term    uint64 `json:"term"`    // part of file names from now on
		Number  uint64 `json:"number"`  // of the last epoch that has a manifest: later ones failed, and join the next
		Trigger uint64 `json:"trigger"` // the last one that any task of the attempt may have sealed for

		EventTime *checkpoint.EventTime `json:"eventTime,omitempty"` // of the manifest
		Loads     checkpoint.Loads      `json:"loads,omitempty"`     // of the manifest
		// LettersFull means that the stored dead letters are at their limit.
		LettersFull bool `json:"lettersFull,omitempty"`
		PagedMaps   bool `json:"pagedMaps,omitempty"` // as in Deploy

		SharedTransactions bool `json:"sharedTransactions,omitempty"` // as in Deploy
	}
	// Free answers Leave when no job has tasks there, or is about to have.
	Free struct{}
	// Halt ends an attempt's tasks at once; the answer is Halted.
	Halt struct{ Attempt }
	// Share is the part of a namespace's quota that its tasks in this TaskManager have together: of its rates and its state. It
	// counts from then on, also for attempts to come.
	Share struct {
		Namespace string          `json:"namespace"`
		Quota     functions.Quota `json:"quota"`
	}
	// Forget tells that a job is deleted: its functions are unknown from then on.
	Forget struct {
		Job string `json:"job"` // uid
	}
	// Query reads committed state, statistics or logs, or edits state; the answer is Answer with the same ID.
	Query struct {
		Attempt
		ID       uint64             `json:"id"`
		Function functions.TypeName `json:"function,omitzero"` // with Key: a linearizable read of one address
		Key      []byte             `json:"key,omitempty"`
		Since    uint64             `json:"since,omitempty"`   // with Key: its state as of this checkpoint or a later one, when that is known at once
		States   []string           `json:"states,omitempty"`  // with Since: the answer may omit other states; older tasks ignore it
		Latest   uint64             `json:"latest,omitempty"`  // of a linearizable read: the last epoch that may have been committed when it began
		Edits    []Value            `json:"edits,omitempty"`   // that are made first, all in one epoch
		Erase    []Erased           `json:"erase,omitempty"`   // values in the key group of Key that nobody declares any more
		Migrate  [][]byte           `json:"migrate,omitempty"` // keys in the key group of Key whose states Function is to move first
		Letters  []Letter           `json:"letters,omitempty"` // what became of these when they were redriven
		Close    *deadletter.Change `json:"close,omitempty"`   // dead letters of the key group of Key
		Stats    bool               `json:"stats,omitempty"`
		Load     *LoadQuery         `json:"load,omitempty"`     // with Stats
		LogsFrom uint64             `json:"logsFrom,omitempty"` // sequence number of the first line wanted, from 1
		Watch    *Watch             `json:"watch,omitempty"`
		Heat     bool               `json:"heat,omitempty"`
		Profile  *ProfileQuery      `json:"profile,omitempty"`
	}
)

// From TaskManager to JobManager.
type (
	Deployed struct {
		Attempt
		Millis   float64 `json:"millis"`
		Keys     int64   `json:"keys"`
		Messages int64   `json:"messages"`
		Outboxes int     `json:"outboxes"`
	}
	// Running tells a JobManager that has begun to lead of tasks that run. The answer is Adopt or Halt.
	Running struct {
		Attempt
		Version int    `json:"version"`
		Tasks   []int  `json:"tasks"`
		Address string `json:"address,omitempty"` // where other processes reach this one
		Trigger uint64 `json:"trigger"`           // the last one that is known here
		Steady  bool   `json:"steady"`            // the tasks have started, and neither end nor change their version
	}
	Adopted struct {
		Attempt
		Published map[string]uint64 `json:"published"` // by lane of these tasks, the epoch up to which everything is out
		// Unresolved is Acknowledge.Unresolved of the last committed epoch.
		Unresolved string `json:"unresolved,omitempty"`
	}
	Prepared struct {
		Attempt
		ID    uint64 `json:"id"`
		Error string `json:"error,omitempty"` // the attempt goes on with what it has
		Away  string `json:"away,omitempty"`  // the same: a broker that the version needs does not answer
	}
	Warmed struct {
		Attempt
		ID    uint64 `json:"id"`
		Error string `json:"error,omitempty"` // the next attempt reads all by itself
		// Local means that the TaskManager could not load the modules or the first state.
		Local bool `json:"local,omitempty"`
	}
	// Failed ends the attempt. Fatal says that a restart cannot help.
	Failed struct {
		Attempt
		Error   string   `json:"error"`
		Fatal   bool     `json:"fatal"`
		Refused *Refused `json:"refused,omitempty"` // a broker takes a committed record for no attempt: a person decides
		// Denied is set, along with Fatal, if a broker refused authentication or authorization.
		Denied bool `json:"denied,omitempty"`
		// Local means that the version could not be loaded here, and may load elsewhere.
		Local bool `json:"local,omitempty"`
		// TaskManager is where it has failed, as its receiver knows.
		TaskManager string `json:"-"`
	}
	// Leave tells that this TaskManager is about to end: its tasks are to go elsewhere, behind a final epoch. The answer is Free,
	// once they have.
	Leave struct{}
	// Waiting tells what keeps the tasks from starting, such as a broker that does not answer; empty when it is over.
	Waiting struct {
		Attempt
		For string `json:"for"`
		// Cluster is the key of a destination that does not respond to this TaskManager, whether or not
		// the tasks have started. The message is repeated every second until it does.
		Cluster string `json:"cluster,omitempty"`
		// Storage replaces the other fields. See ReportStorage.
		Storage *storagewatch.Report `json:"storage,omitempty"`
	}
	// Want tells that something changed since the last seal, or (Urgent) that something waits for the commit point.
	Want struct {
		Attempt
		Urgent bool `json:"urgent"`
		Lone   bool `json:"lone"` // nothing else is queued: the floor of auto epochs does not bind
		// Awaited says that somebody waits for the answer to a call or a read. It is told where there may be a DrainUnlessAwaited.
		Awaited bool `json:"awaited,omitempty"`
		// Now requests an epoch regardless of the checkpoint interval.
		Now bool `json:"now,omitempty"`
		// Full means that output buffers are filling up, so the request budget must not delay the epoch.
		// With Now, it means that changes fill the memory; a backlog of compaction may still delay that epoch.
		Full bool `json:"full,omitempty"`
	}
	// Acknowledge tells that a trigger's file is durable. Error instead declines the trigger.
	Acknowledge struct {
		Attempt
		Trigger uint64             `json:"trigger"`
		File    checkpoint.FileRef `json:"file"`
		Delta   checkpoint.FileRef `json:"delta,omitzero"` // the file with state changes, which may be the same; without a name there are none
		Lanes   []LaneOutput       `json:"lanes"`          // one for every lane of this TaskManager
		Cost    time.Duration      `json:"cost"`           // CPU time that the epoch took here
		Seal    time.Duration      `json:"seal"`           // the longest pause of a task here
		Write   time.Duration      `json:"write"`          // until the file was durable
		Idle    bool               `json:"idle,omitempty"` // every ingress of these tasks is done, and the file holds no message
		Error   string             `json:"error,omitempty"`
		Drain   Drain              `json:"drain,omitempty"` // of Lanes
		// Unresolved names an ingress whose start or end offsets are missing from File, and could
		// differ if a recovery resolved them again.
		Unresolved string `json:"unresolved,omitempty"`
		// InFlight is the size of the messages in File and Segments. Earlier releases send none.
		InFlight int64 `json:"inFlight,omitempty"`
		// Quiescent means that the tasks are paused, and that all their output is written or has a letter.
		Quiescent bool `json:"quiescent,omitempty"`
		// Quiet is set only for a job that scales to zero.
		Quiet *Quiet `json:"quiet,omitempty"`
		// DeletedTopics is as in Stats.
		DeletedTopics []string `json:"deletedTopics,omitempty"`
		// Inline holds File and Delta when they are small: the manifest is to hold them.
		Inline map[string][]byte `json:"-"`
		// Input is the file with InputCount entries for the input log. It is File, or is in Inline.
		Input      checkpoint.FileRef `json:"input,omitzero"`
		InputCount int64              `json:"inputCount,omitempty"`
		// Cursors are inputlog.Cursors.
		Cursors map[string]int64 `json:"cursors,omitempty"`
		// Segments are files beside File that it refers to.
		Segments []checkpoint.FileRef `json:"segments,omitempty"`
		// Letters has the counts of the key groups that have had dead letters.
		Letters []checkpoint.LetterCount `json:"letters,omitempty"`
		// OverShare has the end users who exceed their share in these tasks.
		OverShare share.Excess `json:"overShare,omitempty"`
		// Progress is set only for a job that uses event time.
		Progress *Progress `json:"progress,omitempty"`
		// Requests counts the storage requests not reported before. Earlier releases send none.
		Requests *storagewatch.Requests `json:"requests,omitempty"`
		// Totals counts the records since the last commit. Earlier releases send none.
		Totals *checkpoint.Totals `json:"totals,omitempty"`
		// Warnings are those raised since the last commit.
		Warnings checkpoint.Warnings `json:"warnings,omitempty"`
		// PausedRuns is the change in the number of paused workflow runs. Earlier releases send none.
		PausedRuns *int64 `json:"pausedRuns,omitempty"`
		// Code has the changes in the numbers of runs on the entries of Manifest.Code, by ID.
		Code runcode.Counts `json:"code,omitempty"`
		// Loads is the progress of the worker's tasks through the awaited ingresses.
		Loads checkpoint.Loads `json:"loads,omitempty"`
		// PagedMaps says that a task has used FeaturePagedMaps, which older releases would misread.
		PagedMaps bool `json:"pagedMaps,omitempty"`
	}
	Published struct {
		Attempt
		Lane   string `json:"lane"`
		Number uint64 `json:"number"`
	}
	Folded struct {
		Attempt
		Name  string             `json:"name"`  // as in Fold: an attempt may see several, and of several leaders
		Merge bool               `json:"merge"` // likewise
		File  checkpoint.FileRef `json:"file"`
		Error string             `json:"error,omitempty"`
	}
	// Halted tells that the attempt's tasks have ended. Sent says that of their at-least-once output no snapshot holds any
	// that its broker has not acknowledged; without it some may.
	Halted struct {
		Attempt
		Sent bool `json:"sent,omitempty"`
	}
	// Finished tells that a final trigger's tasks have ended and everything of theirs is published.
	Finished struct {
		Attempt
		Stats *Stats `json:"stats,omitempty"`
	}
	// Answer answers a Query.
	Answer struct {
		Attempt
		ID      uint64 `json:"id"`
		Problem string `json:"problem,omitempty"`
		// Refused says that the same question gets no other answer.
		Refused *router.Problem `json:"refused,omitempty"`
		State   []Value         `json:"state,omitempty"` // in the order of the function's states
		Number  uint64          `json:"number,omitempty"`
		// Redrives are those of the letters asked for whose addresses are here.
		Redrives []Redrive `json:"redrives,omitempty"`
		Closed   int64     `json:"closed,omitempty"` // open letters that Query.Close closed
		Stats    *Stats    `json:"stats,omitempty"`
		Logs     []Line    `json:"logs,omitempty"`

		Watching bool       `json:"watching,omitempty"` // confirms Query.Watch
		Captured []Captured `json:"captured,omitempty"`
		Heat     []Heat     `json:"heat,omitempty"`
		Profile  *Profile   `json:"profile,omitempty"`
		// TaskManager is who sent it, as its receiver knows.
		TaskManager string `json:"-"`
	}
)

// Refused names a record of a committed outbox that its broker refuses for good.
type Refused struct {
	Lane   string `json:"lane"`
	Number uint64 `json:"number"`
	Record int    `json:"record"`
	Topic  string `json:"topic"`
	Cause  string `json:"cause"`
	Large  bool   `json:"large,omitempty"` // it is refused for its size
}

// SendSection begins the names of outbox sections that hold at-least-once output not yet acknowledged; the cluster's key
// follows. It is sent again after a recovery.
const SendSection = "send/"

// LaneOutput says what a lane has in an acknowledged file.
type LaneOutput struct {
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	Task    int    `json:"task"`
	Cookie  []byte `json:"cookie,omitempty"`
	Output  bool   `json:"output"`
	// Published is the epoch up to which everything of the lane was out when its cookie was taken.
	Published uint64   `json:"published"`
	Carries   []string `json:"carries,omitempty"` // as in checkpoint.Lane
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
}

// messages lists every control message by its name on the wire.
var messages = func() map[string]reflect.Type {
	byName := map[string]reflect.Type{}
	for _, m := range []Message{Deploy{}, Start{}, Prepare{}, Warm{}, Trigger{}, Complete{}, Abort{}, Fold{}, Adopt{}, Free{}, Halt{}, Share{}, Forget{}, Query{},
		Deployed{}, Running{}, Adopted{}, Leave{}, Prepared{}, Warmed{}, Failed{}, Waiting{}, Want{}, Acknowledge{}, Published{}, Folded{}, Halted{}, Finished{}, Answer{},
		Offer{}, Request{}, Grant{}, Refuse{}, Reserve{}, Reserved{}, Hold{}, Release{}, Rebalance{}, Lost{}, Survey{}, Surveyed{},
		Verdict{}, Unfit{}, Ping{}, Pong{},
		Yieldable{}, Yield{},
		Align{}, Aligned{}, Dropped{},
		DrainCalls{}, CallsDrained{},
		Spares{}, Precompile{}, Follow{}, Followed{},
		Call{}, Reply{}} {
		byName[reflect.TypeOf(m).Name()] = reflect.TypeOf(m)
	}
	return byName
}()

// holder is a message with whole files in it. They follow the JSON as they are.
type holder interface{ files() *map[string][]byte } // nil where there is no place for any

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

// Encode writes a control message: its name, a zero byte, JSON; and, when it holds files, a zero byte and those
// (checkpoint.AppendFiles). Control messages are few per epoch, so that JSON's cost does not count, and a trace of them can
// be read.
func Encode(m Message) []byte {
	body, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("wire: encode %T: %v", m, err))
	}
	name := reflect.TypeOf(m).Elem().Name()
	b := append(append([]byte(name), 0), body...)
	if h, ok := m.(holder); ok {
		if files := h.files(); files != nil && len(*files) > 0 {
			b = checkpoint.AppendFiles(append(b, 0), *files)
		}
	}
	return b
}

// Decode reads what Encode writes; the message is a pointer to one of this package's structs, and its files are views of b.
func Decode(b []byte) (Message, error) {
	name, body, found := bytes.Cut(b, []byte{0})
	if !found {
		return nil, ErrFrame
	}
	kind, known := messages[string(name)]
	if !known {
		return nil, fmt.Errorf("%w: unknown message %q", ErrFrame, name)
	}
	body, held, holds := bytes.Cut(body, []byte{0})
	m := reflect.New(kind).Interface()
	if err := json.Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, kind.Name(), err)
	}
	if !holds {
		return m, nil
	}
	h, ok := m.(holder)
	if !ok || h.files() == nil {
		return nil, fmt.Errorf("%w: %s cannot carry files", ErrFrame, kind.Name())
	}
	files, err := checkpoint.ReadFiles(held)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, kind.Name(), err)
	}
	*h.files() = files
	return m, nil
}

// Drain says whether the next epoch is to be cut only when some lanes owe nothing. One that is asked for, as a final one, never waits for that.
type Drain uint8

const (
	DrainNot           Drain = iota
	DrainUnlessAwaited       // its output would only queue at these lanes
	DrainFirst               // its output is to take other lanes than theirs has
)
