package facts

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// rule sets its own fact in c.m. Manifests share slices, maps and pointers, so it must replace such
// a value instead of modifying it. Rules run in any order, so it reads other facts from c.before.
type rule func(c *change)

// change is an operation in progress.
type change struct {
	m, before *checkpoint.Manifest // m starts with the facts of before
	field     string               // of the current row

	epoch   *coordinator.Epoch       // commit
	acks    []*wire.Acknowledge      // commit: in the order of the workers' names
	job     *functions.Job           // commit, attempt and restore: the version of the tasks
	point   *checkpoint.Manifest     // restore and replay: the restore point
	restore uint64                   // restore: its ID
	letters []checkpoint.LetterCount // regroup: the counts of the converted state
	edited  Edited                   // edit; a replay uses its Warning
	files   []checkpoint.FileRef     // replay: its description and its entries

	listsWork bool // replay: the description lists unfinished work or decided calls
}

func keep(*change)     {}
func drop(c *change)   { c.in(c.m).SetZero() }
func rewind(c *change) { c.in(c.m).Set(c.in(c.point)) }
func either(c *change) { c.in(c.m).SetBool(c.in(c.m).Bool() || c.in(c.point).Bool()) }

func (c *change) in(m *checkpoint.Manifest) reflect.Value {
	return reflect.ValueOf(m).Elem().FieldByName(c.field)
}

func apply(operation int, m *checkpoint.Manifest, c change) {
	if c.m = m; c.before == nil {
		c.before = new(*m)
	}
	for field, row := range table {
		c.field = field
		row[operation](&c)
	}
}

// Commit adds an epoch of job's tasks to next, which has its files and the facts of previous.
func Commit(previous, next *checkpoint.Manifest, e *coordinator.Epoch, job *functions.Job) {
	c := change{before: previous, epoch: e, job: job}
	for _, worker := range slices.Sorted(maps.Keys(e.Acks)) {
		c.acks = append(c.acks, e.Acks[worker])
	}
	apply(commit, next, c)
}

// Attempt prepares m for tasks of a job that start from it.
func Attempt(m *checkpoint.Manifest, job *functions.Job) { apply(attempt, m, change{job: job}) }

// NewVersion prepares the first manifest of another program.
func NewVersion(m *checkpoint.Manifest) { apply(version, m, change{}) }

// NewCode records that the state of m passes from the modules of previous, which may be nil, to those
// of next. withdrawn is wire.Version.Withdraws.
func NewCode(m *checkpoint.Manifest, previous, next *functions.Job, withdrawn ...string) {
	paused := slices.ContainsFunc(m.Code, func(c checkpoint.RunCode) bool { return c.Withdrawn })
	m.Code = runcode.List(m.Code).Deploy(previous, next, withdrawn...)
	if paused || slices.ContainsFunc(m.Code, runcode.Counted) {
		m.PausedRuns = nil
	}
}

// Recounted returns m with the result of a scan of its workflow runs.
func Recounted(m checkpoint.Manifest, paused int64, code runcode.Counts) *checkpoint.Manifest {
	m.PausedRuns, m.Code = &paused, runcode.List(m.Code).Uncounted().Add(code)
	return &m
}

// ListReplaced lists in next the checkpoints after kept that await a restore point, with the last of
// previous's version if add is set. So a deployment needs no write of its own for its restore point,
// and a crash cannot lose it.
func ListReplaced(previous, next *checkpoint.Manifest, kept uint64, add bool) {
	next.Replaced = slices.DeleteFunc(slices.Clone(previous.Replaced), func(p checkpoint.Replaced) bool { return p.Checkpoint <= kept })
	last := previous.Number
	if next.Epoch { // the modules were swapped at its barrier
		last = next.Number
	}
	if add {
		next.Replaced = append(next.Replaced, checkpoint.Replaced{Checkpoint: last, Version: previous.Version})
	}
}

// Savepoint prepares a copy of a manifest for checkpoint.Savepoint.Write.
func Savepoint(m *checkpoint.Manifest) { apply(savepoint, m, change{}) }

// FromSavepoint prepares the manifest of a savepoint for a job that starts from it.
func FromSavepoint(m *checkpoint.Manifest) { timeEpoch(&change{m: m}) }

// Woke records that a job could have run until a time, because it was asleep and its input was watched.
func Woke(m *checkpoint.Manifest, at time.Time) {
	passHolding(m, at.UnixMilli()-m.RanAt)
	m.RanAt = max(m.RanAt, at.UnixMilli())
}

// Point prepares a copy of a manifest to be stored as a restore point.
func Point(m *checkpoint.Manifest) { apply(point, m, change{}) }

// Restore returns m to a restore point, from which job will run.
func Restore(m, point *checkpoint.Manifest, job *functions.Job, id uint64) {
	apply(restore, m, change{point: point, job: job, restore: id})
}

// Replay starts the replay of files in m, which has returned to a restore point. gap may be nil.
func Replay(m, point *checkpoint.Manifest, files []checkpoint.FileRef, listsWork bool, gap *checkpoint.Warning) {
	apply(replay, m, change{point: point, files: files, listsWork: listsWork, edited: Edited{Warning: gap}})
}

// TimeRuns adds a file of inputlog.Times to the replay that m has started.
func TimeRuns(m *checkpoint.Manifest, times checkpoint.FileRef) {
	m.RunTimes = []checkpoint.FileRef{times}
}

// LoseInput records that the input log of m may lack input before a checkpoint.
func LoseInput(m *checkpoint.Manifest, before uint64) {
	if m.Input.From != 0 {
		m.Input.From = max(m.Input.From, before)
	}
}

// Follow copies the facts that a standby needs from m. A replay holds expiry in replicas too.
func Follow(changes, m *checkpoint.Manifest) { changes.Loads, changes.Origins = m.Loads, m.Origins }

// Regroup follows the conversion of m's files to m.KeyGroups.
func Regroup(m *checkpoint.Manifest, letters []checkpoint.LetterCount) {
	apply(regroup, m, change{letters: letters})
}

// Purge follows the removal of erased keys from m's files.
func Purge(m *checkpoint.Manifest) { apply(purge, m, change{}) }

// Edited is what one step of a rewrite has done to the files of a checkpoint.
type Edited struct {
	Begun     bool                     // the manifest has become a rewrite of its predecessor
	PagedMaps bool                     // it wrote a paged map
	EndedRuns bool                     // it ended workflow runs
	Letters   []checkpoint.LetterCount // of the dead-letter ledgers that it wrote
	Erasures  []checkpoint.FileRef     // the new ledger of erased keys
	Freed     wire.Stored              // an estimate of the data that it removed
	Warning   *checkpoint.Warning
	MovedTo   []string               // the keys of the Kafka clusters to which it has moved the job
	Accepted  []checkpoint.FieldPair // if not nil, replaces the accepted pairs
}

// Edit follows a step of a rewrite of m.
func Edit(m *checkpoint.Manifest, step Edited) { apply(edit, m, change{edited: step}) }

// Inherit renumbers the restores of a savepoint's manifest and ledger for the job that starts from it,
// and gives that job its own copies of two files.
func Inherit(m *checkpoint.Manifest, ledger *erased.Ledger, unfinished, runTimes []checkpoint.FileRef) {
	m.Restored, m.Unfinished, m.RunTimes = ledger.Inherit(m.Restored), unfinished, runTimes
	if len(unfinished) > 0 { // the job gets another Secret, so it may not recognize that work, whose output is new
		m.Report.RepeatedOutput = replayplan.Publish
	}
}
