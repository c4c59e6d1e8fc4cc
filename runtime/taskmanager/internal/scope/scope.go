// Package scope holds the few values that a task's components share: the task's identity, its
// clock, its counters, and the flags through which components report progress to the loop. It
// refers to no component.
package scope

import (
	"cmp"
	"log/slog"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/taskmanager/internal/cpu"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/warnings"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Scope belongs to the task's goroutine, except for Stats, Warnings and the fields that never change.
type Scope struct {
	// These fields never change.
	Job    string
	ID     int
	Tasks  int // parallelism of the job
	Groups int // key groups of the job
	Log    *slog.Logger

	Secret       []byte // see checkpoint.Manifest; if it is nil, messages do not pass on their identity
	TimeRestarts int64  // see checkpoint.Manifest
	LastRestore  uint64 // Manifest.Restored
	Provisional  bool   // the job may have no checkpoint yet, so a failure may delete it with its Secret

	Restored   bool                               // messages may have tags.Quiet
	Repeats    bool                               // the attempt starts from a restore point, whose pending work gets that tag
	Unfinished map[string]bool                    // see inputlog.Replay
	Completed  map[string]bool                    // likewise
	Stops      map[inputlog.Subject]inputlog.Stop // those in Unfinished, by run ID
	Era        identity.Era                       // of new input; empty unless a restore holds calls
	Times      inputlog.Times                     // of the last restore, while runs may need them
	Answers    inputlog.Answers                   // see inputlog.Replay.Answered

	FlatMaps  atomic.Bool // the job may move to an older release, so wire.FeaturePagedMaps is off
	PagedMaps bool        // the task has used that feature

	NoTransfers     atomic.Bool // like FlatMaps, for wire.FeatureWindowTransfers
	WindowTransfers bool        // the task has used that feature

	// The task loop sets these fields, and components read them.
	Plan    *plan.Plan
	Now     int64  // start of the turn, in Unix milliseconds
	Steady  int64  // the same moment on a monotonic clock, in milliseconds
	Trigger uint64 // trigger of the last sealed epoch

	Watermarks []int64           // committed, by function ID; nil in a job without event time
	Chains     checkpoint.Chains // the committed ones, and those that the window driver adds

	// Components set these fields.
	Worked     bool   // this turn made progress, so another must follow
	Dirty      bool   // see Changed
	Exposed    uint64 // see Expose
	Loading    bool   // an awaited ingress is not loaded, so messages pass on the marks of package loading
	FollowsLog bool   // the input log decides when timers fire
	Untimed    bool   // see inputlog.Replay
	HeldAt     int64  // see Cutoff; 0 unless the job replays input after a restore
	Late       uint64 // late messages in the open epoch

	Replayed   loading.Span // of the kept input that the task has replayed last
	CatchUp    CatchUp
	Totals     checkpoint.Totals // of the open epoch
	PausedRuns int64             // change of their number in the open epoch
	Code       runcode.Counts    // likewise, of the runs on earlier code
	Warnings   warnings.Collector
	Report     report.Recorder // of the last restore

	Stats Stats
	Load  load.Recorder
	CPU   cpu.Task
}

// Stats are written by the task and may be read by any goroutine.
type Stats struct {
	In, Out, Invocations, Fuel, Failures, DeadLetters, Skipped, Stale atomic.Uint64

	Subscriptions atomic.Int64  // open ones
	Evaluations   atomic.Uint64 // runs of handlers for them

	Keys, StateBytes, Lag atomic.Int64
	Held                  atomic.Int64 // bytes of pending messages and output
	Warm                  atomic.Bool  // the task has module instances
}

// Cutoff returns the time up to which timers are due and values have expired. It is Now, except
// during a replay; see loading.Replay.
func (s *Scope) Cutoff() int64 { return s.Held(s.Now) }

// Held limits a time to that at which a replay holds timers and expiry.
func (s *Scope) Held(now int64) int64 {
	if s.HeldAt != 0 {
		return min(now, s.HeldAt)
	}
	return now
}

// Backdates reports whether TTLs count from the time at which a replayed message was first processed.
// Expiry is held meanwhile, so the replay can still read what it writes. Messages carry that time, which
// the runs of another task may still need when this one no longer follows the log.
func (s *Scope) Backdates() bool {
	return s.HeldAt != 0 && (s.Plan.HasTTL && rules.ReplaysKeepExpiry.In(s.Plan.Job) || s.Plan.TimesRuns && !s.Untimed)
}

// BackdatesRuns reports whether all workflow runs see the times of their first execution. It implies Backdates.
func (s *Scope) BackdatesRuns() bool {
	return s.HeldAt != 0 && s.FollowsLog && !s.Untimed && s.Plan.TimesRuns
}

// WriteTime returns the time from which the TTLs count that m sets or renews.
func (s *Scope) WriteTime(m *functions.Message) int64 {
	if !s.Backdates() {
		return s.Now
	}
	return s.FirstRun(m).From
}

// FirstRun returns the earliest time at which the job can first have processed m. Backdates must be true.
func (s *Scope) FirstRun(m *functions.Message) loading.Span {
	span, ok := loading.SpanIn(m.Ext)
	if !ok { // such as the result of a call or of a window
		span = s.Replayed
	}
	span.From, span.Until = max(span.From, s.HeldAt), cmp.Or(span.Until, s.Now)
	at := min(span.Earliest(m.Time), s.Now)
	return loading.Span{From: at, Until: at, CatchingUp: span.CatchingUp}
}

// writeSlackMillis is how much earlier a value may expire because its message shares a call with others.
const writeSlackMillis = 200

// SharesWriteTime reports whether m can use the WriteTime of the first message of its key in a call. A
// response does not say which message wrote a value.
func (s *Scope) SharesWriteTime(first, m *functions.Message) bool {
	later := s.WriteTime(m) - s.WriteTime(first)
	return 0 <= later && later <= writeSlackMillis
}

// KeepsOrder reports whether a workflow run must not let later input go first. Both forks of a shadow must
// run the same turns, and a replay holds the timer that would wake the run.
func (s *Scope) KeepsOrder() bool { return s.Plan.Shadow != nil || s.HeldAt != 0 }

// Changed records that the open epoch has something to commit.
func (s *Scope) Changed() { s.Dirty = true }

// SealTotals returns the totals of the open epoch, and resets them.
func (s *Scope) SealTotals() checkpoint.Totals {
	totals := s.Totals
	s.Totals = checkpoint.Totals{}
	return totals
}

// Expose records that clients may observe work of the open epoch before it commits, for example
// through at-least-once output. Until trigger Exposed commits, a linearizable read must not be
// answered from older state.
func (s *Scope) Expose() { s.Exposed = s.Trigger + 1 }

// Watermark returns the committed watermark of a function.
func (s *Scope) Watermark(function uint16) int64 {
	if int(function) >= len(s.Watermarks) {
		return functions.NoWatermark
	}
	return s.Watermarks[function]
}

// GroupOf returns the key group of a key.
func (s *Scope) GroupOf(key []byte) functions.KeyGroup {
	return functions.GroupOf(functions.Hash(key), s.Groups)
}

// Range returns the half-open range of key groups that the task owns.
func (s *Scope) Range() (from, to int) { return functions.Range(s.ID, s.Groups, s.Tasks) }

// Invocation identifies the handling of m by its function and handler.
func (s *Scope) Invocation(m *functions.Message) identity.ID {
	name, _ := functions.UserAddress(s.Plan.Functions[m.Target].Name, m.Key)
	return identity.Cause(m).With("invocation", []byte(name.Namespace), []byte(name.Name), abi.PseudoHeader(m.Ext, abi.HeaderHandler))
}
