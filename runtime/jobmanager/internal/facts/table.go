// Package facts says what each operation on a checkpoint does with its facts: the fields of a
// manifest that neither identify it nor list its state, messages and output. See [table].
package facts

import (
	"crypto/rand"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// The operations, which are the columns of the table.
const (
	commit    = iota // an epoch commits
	attempt          // tasks start: after a failure, a deployment, a rewrite or a wake
	version          // a new version has other code or settings; a rescale is not one
	savepoint        // a savepoint is written; a job that starts from it gets what it holds
	backup           // the job is backed up: it gets these facts back, and the files of its savepoint; see FromBackup
	point            // a checkpoint becomes a restore point
	restore          // the job returns to a restore point: rewind takes its value, keep ignores it
	regroup          // a job starts from a savepoint with another number of key groups
	purge            // the bytes of erased keys leave a checkpoint or a restore point
	edit             // a step of a rewrite, such as an erasure or an import; see Edited
	replay           // after a restore, the job starts to replay kept input
	operations
)

// table has a row for each fact, by the name of its field in checkpoint.Manifest. A row has a rule
// for every operation: keep, drop, rewind (only for a restore), or a function of its own. A fact
// that a savepoint does not drop also needs the struct tag "savepoint" on its field.
var table = map[string][operations]rule{
	"Letters":   {commit: mergeLetters, attempt: keep, version: keep, savepoint: keep, backup: keep, point: keep, restore: rewind, regroup: movedLetters, purge: keep, edit: editLetters, replay: keep},
	"EventTime": {commit: advanceTime, attempt: resumeTime, version: keep, savepoint: keep, backup: keep, point: keep, restore: rewind, regroup: keep, purge: keep, edit: keep, replay: keep},
	"Totals":    {commit: addTotals, attempt: keep, version: keep, savepoint: keep, backup: keep, point: keep, restore: rewind, regroup: keep, purge: keep, edit: keep, replay: keep},
	"Loads":     {commit: sumLoads, attempt: resumeLoads, version: keep, savepoint: keep, backup: keep, point: keep, restore: replayLoads, regroup: keep, purge: keep, edit: keep, replay: holdForReplay},
	"PagedMaps": {commit: notePaged, attempt: keep, version: keep, savepoint: keep, backup: keep, point: keep, restore: either, regroup: keep, purge: keep, edit: editPaged, replay: keep},

	"WindowTransfers": {commit: noteTransfers, attempt: keep, version: keep, savepoint: keep, backup: keep, point: keep, restore: either, regroup: keep, purge: keep, edit: keep, replay: keep},

	// If PausedRuns is missing, the master counts the paused runs and those on each Code again. It
	// applies NewCode wherever state passes to other modules.
	"PausedRuns": {commit: countPaused, attempt: keep, version: keep, savepoint: drop, backup: keep, point: keep, restore: rewind, regroup: keep, purge: keep, edit: uncountRuns, replay: keep},
	"Code":       {commit: countCode, attempt: keep, version: keep, savepoint: keep, backup: keep, point: keep, restore: rewind, regroup: keep, purge: keep, edit: keep, replay: keep},
	"Warnings":   {commit: addWarnings, attempt: keep, version: lastingWarnings, savepoint: drop, backup: keep, point: keep, restore: rewind, regroup: keep, purge: blankWarnings, edit: warn, replay: warn},

	// Without Stored, the sizes of the files count; see manifests.Live.
	"Stored": {commit: sumStored, attempt: keep, version: keep, savepoint: drop, backup: drop, point: keep, restore: rewind, regroup: keep, purge: drop, edit: freeStored, replay: keep},

	// A catch-up lasts at most as long as the job has not run. See FromSavepoint.
	"RanAt": {commit: timeEpoch, attempt: keep, version: keep, savepoint: drop, backup: keep, point: keep, restore: rewind, regroup: keep, purge: keep, edit: keep, replay: keep},

	// Erasures outlast every restore, so a restore point needs none.
	"Erasures":   {commit: keep, attempt: keep, version: keep, savepoint: keep, backup: drop, point: drop, restore: keep, regroup: keep, purge: keep, edit: newLedger, replay: keep},
	"Restored":   {commit: keep, attempt: keep, version: keep, savepoint: savedRestore, backup: keep, point: keep, restore: noteRestore, regroup: keep, purge: keep, edit: keep, replay: keep},
	"RestoredAt": {commit: keep, attempt: keep, version: keep, savepoint: whileBehind, backup: drop, point: keep, restore: timeRestore, regroup: keep, purge: keep, edit: keep, replay: keep},
	"Replaced":   {commit: keep, attempt: keep, version: keep, savepoint: drop, backup: drop, point: drop, restore: keep, regroup: keep, purge: keep, edit: keep, replay: keep},

	// A replay must derive its earlier idempotency keys, and a job from a savepoint must not.
	"Secret":       {commit: keep, attempt: makeSecret, version: keep, savepoint: drop, backup: keep, point: drop, restore: keep, regroup: keep, purge: keep, edit: keep, replay: keep},
	"TimeRestarts": {commit: keep, attempt: countTimeRestart, version: keep, savepoint: drop, backup: keep, point: keep, restore: rewind, regroup: keep, purge: keep, edit: keep, replay: keep},

	// The master merges and expires the files of Input.
	"Input":  {commit: addInput, attempt: keep, version: keep, savepoint: drop, backup: drop, point: onlyInputCount, restore: keep, regroup: keep, purge: filtered, edit: keep, replay: keep},
	"Replay": {commit: advanceReplay, attempt: keep, version: keep, savepoint: drop, backup: drop, point: keep, restore: rewind, regroup: keep, purge: filtered, edit: keep, replay: startReplay},

	// Output stays published across a restore, so the list of work that has published none does too.
	"Unfinished": {commit: expireWork, attempt: keep, version: keep, savepoint: whileBehind, backup: drop, point: drop, restore: keep, regroup: keep, purge: keep, edit: keep, replay: listWork},

	// A held call can keep a run behind its first execution after the replay. See TimeRuns.
	"RunTimes": {commit: expireRunTimes, attempt: keep, version: keep, savepoint: whileBehind, backup: drop, point: keep, restore: rewind, regroup: keep, purge: keep, edit: keep, replay: drop},

	// The entries of Report are in the state. See OpenReport, ResumeBackup and AcknowledgeReport.
	"Report": {commit: countDifferences, attempt: keep, version: keep, savepoint: savedReport, backup: keep, point: keep, restore: rewindReport, regroup: keep, purge: keep, edit: keep, replay: keep},

	// A savepoint holds only the unsent output, and adds the job's own lanes to the saved ones.
	"Sent":       {commit: drop, attempt: keep, version: keep, savepoint: drop, backup: drop, point: keep, restore: either, regroup: keep, purge: keep, edit: keep, replay: keep},
	"SavedLanes": {commit: drop, attempt: keep, version: keep, savepoint: keep, backup: drop, point: drop, restore: keep, regroup: keep, purge: keep, edit: keep, replay: keep},

	// These let hosts reuse their copies of the state, which is safe only while deltas are added.
	"Origins": {commit: keep, attempt: addOrigin, version: keep, savepoint: drop, backup: drop, point: drop, restore: drop, regroup: keep, purge: drop, edit: forkOrigin, replay: keep},
	"Patches": {commit: drop, attempt: keep, version: keep, savepoint: drop, backup: drop, point: drop, restore: drop, regroup: keep, purge: drop, edit: keepPatched, replay: keep},

	// Writers tells the job's own data in Redis from that of a copy.
	"Writers": {commit: keep, attempt: addWriter, version: keep, savepoint: drop, backup: drop, point: drop, restore: keep, regroup: keep, purge: keep, edit: keep, replay: keep},

	// Moved belongs to the lanes, which outlast a restore.
	"Moved": {commit: keep, attempt: keep, version: keep, savepoint: drop, backup: keep, point: keep, restore: keep, regroup: keep, purge: keep, edit: noteMove, replay: keep},

	// A replay must not pause the runs that an operator has let continue.
	"Accepted": {commit: keep, attempt: keep, version: keep, savepoint: keep, backup: keep, point: keep, restore: keep, regroup: keep, purge: keep, edit: editAccepted, replay: keep},
}

func editAccepted(c *change) {
	if c.edited.Accepted != nil {
		c.m.Accepted = append([]checkpoint.FieldPair(nil), c.edited.Accepted...)
	}
}

func noteMove(c *change) {
	for _, key := range c.edited.MovedTo {
		moved := map[string]uint64{}
		maps.Copy(moved, c.m.Moved)
		moved[key] = c.m.Number
		c.m.Moved = moved
	}
}

func mergeLetters(c *change) {
	for _, ack := range c.acks {
		c.m.Letters = deadletter.Merge(c.m.Letters, ack.Letters)
	}
}

func movedLetters(c *change) { c.m.Letters = c.letters }

func advanceTime(c *change) { c.m.EventTime = c.epoch.EventTime(c.m.EventTime) }

// resumeTime restarts the watermarks if a job continues on unbounded input after its bounded input
// has ended. Otherwise every further record would be late.
func resumeTime(c *change) {
	if e := c.m.EventTime; restartsTime(c) {
		c.m.EventTime = &checkpoint.EventTime{Input: functions.NoWatermark, Senders: e.Senders, Chains: e.Chains, Late: e.Late, Outliers: e.Outliers}
	}
}

func restartsTime(c *change) bool {
	e := c.before.EventTime
	return e != nil && e.Input == functions.EndOfTime && slices.ContainsFunc(c.job.Ingresses, func(in functions.Ingress) bool {
		return in.Bounded == nil && in.Watermark.Strategy != functions.WatermarkNone
	})
}

// countTimeRestart keeps a window that fires again from repeating the idempotency keys of its calls.
func countTimeRestart(c *change) {
	if c.before.Secret != nil && restartsTime(c) {
		c.m.TimeRestarts++
	}
}

func makeSecret(c *change) {
	if c.m.Secret == nil && jobspec.NeedsSecret(c.job) {
		c.m.Secret = newSecret()
	}
}

func newSecret() []byte {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // never fails
	return secret
}

func addTotals(c *change) {
	c.m.Totals = &checkpoint.Totals{}
	add := func(t *checkpoint.Totals) {
		if t == nil { // from an earlier release
			t = &checkpoint.Totals{Incomplete: true}
		}
		c.m.Totals.Add(t)
	}
	if len(c.before.Snapshots) > 0 {
		add(c.before.Totals)
	}
	for _, ack := range c.acks {
		add(ack.Totals)
	}
}

func sumStored(c *change) {
	var sum wire.Stored
	for _, ack := range c.acks {
		if ack.Stored == nil { // from an earlier release
			drop(c)
			return
		}
		sum.Add(*ack.Stored)
	}
	s := &c.m.Stored
	s.Checkpoint, s.State, s.Timers, s.Messages = c.m.Number, sum.State, sum.Timers, sum.Messages
}

func freeStored(c *change) {
	s, freed := &c.m.Stored, c.edited.Freed
	s.State, s.Timers, s.Messages = max(s.State-freed.State, 0), max(s.Timers-freed.Timers, 0), max(s.Messages-freed.Messages, 0)
}

func sumLoads(c *change) {
	c.m.Loads = nil
	for _, ack := range c.acks {
		c.m.Loads.Add(ack.Loads)
	}
}

func resumeLoads(c *change) { c.m.Loads = loading.ForAttempt(c.before, c.job) }
func replayLoads(c *change) { c.m.Loads = loading.AfterRestore(c.job, c.point, c.before) }

func timeEpoch(c *change) { c.m.RanAt = max(c.m.Time.UnixMilli(), 0) }

func addInput(c *change) {
	if !c.job.RestorePoints.KeepInput {
		c.m.Input.From = 0
	} else if c.m.Input.From == 0 {
		c.m.Input.From = c.before.LastEpoch() + 1
	}
	for _, ack := range c.acks {
		if ack.Input.Name != "" {
			c.m.Input.Files = append(slices.Clip(c.m.Input.Files), ack.Input)
			c.m.Input.Count += ack.InputCount
		}
	}
}

// filtered leaves a fact to package erase, which replaces its files.
func filtered(*change) {}

func onlyInputCount(c *change) { c.m.Input.Files, c.m.Input.From = nil, 0 }

func startReplay(c *change) { c.m.Replay.Files, c.m.Replay.Cursors = c.files, nil }

func listWork(c *change) {
	if drop(c); c.listsWork {
		renewWork(c, c.files[0])
	}
}

// renewWork records that a restore to this checkpoint needs the list.
func renewWork(c *change, list checkpoint.FileRef) {
	list.Number = c.m.Number
	c.m.Unfinished = []checkpoint.FileRef{list}
}

// expireWork drops the list once the restore's report has expired, and the log no longer reaches a
// checkpoint from before its acknowledgement.
func expireWork(c *change) {
	switch m := c.before; {
	case len(m.Unfinished) == 0:
	case m.Report.Open():
		renewWork(c, m.Unfinished[0])
	case m.Report.Time == 0 && (m.Input.From == 0 || m.Input.From > m.Unfinished[0].Number+1):
		drop(c)
	}
}

func expireRunTimes(c *change) {
	if len(c.before.Replay.Files) == 0 && !c.before.Report.HoldsCalls {
		drop(c)
	}
}

func holdForReplay(c *change) {
	load := loading.Replay(loading.KeptInput, loading.Cutoff(c.point, c.point.Time.UnixMilli()))
	c.m.Loads = append(slices.DeleteFunc(slices.Clone(c.m.Loads), func(l checkpoint.Load) bool { return l.Ingress == load.Ingress }), load)
}

func advanceReplay(c *change) {
	pending := false
	for _, ack := range c.acks {
		c.m.Replay.Cursors = inputlog.Cursors(c.m.Replay.Cursors).With(ack.Cursors)
		pending = pending || loading.HeldAt(ack.Loads) != 0
	}
	if !pending {
		drop(c)
	}
}

func notePaged(c *change) {
	for _, ack := range c.acks {
		c.m.PagedMaps = c.m.PagedMaps || ack.PagedMaps
	}
}

func noteTransfers(c *change) {
	for _, ack := range c.acks {
		c.m.WindowTransfers = c.m.WindowTransfers || ack.WindowTransfers
	}
}

func countPaused(c *change) { c.m.PausedRuns = c.epoch.PausedRuns(c.before.PausedRuns) }

// countCode releases the modules that no run is on any more.
func countCode(c *change) {
	if c.epoch.PausedRuns(c.before.PausedRuns) != nil {
		c.m.Code = runcode.List(c.before.Code).Add(c.epoch.Code()).InUse(c.m.Time.UnixMilli())
	}
}

func addWarnings(c *change) {
	for _, ack := range c.acks {
		for _, w := range ack.Warnings {
			w.Checkpoint, w.Time = c.m.Number, c.m.Time
			c.m.Warnings = c.m.Warnings.With(w)
		}
	}
}

// lastingWarnings keeps the warnings about state, which a deployment does not repair.
func lastingWarnings(c *change) {
	c.m.Warnings = slices.DeleteFunc(slices.Clone(c.m.Warnings), func(w checkpoint.Warning) bool {
		return w.Code != functions.WarningChainedWindows && w.Code != erased.WarningMarkers && w.Code != "rows-outdated"
	})
}

// blankWarnings removes the texts, which quote keys and values in free form.
func blankWarnings(c *change) {
	c.m.Warnings = slices.Clone(c.m.Warnings)
	for i, w := range c.m.Warnings {
		c.m.Warnings[i].Text = "a purge has removed the details of this warning (" + w.Code + ")"
	}
}

// savedRestore also keeps the ID for erased.Ledger.Inherit.
func savedRestore(c *change) {
	if len(c.before.Erasures) == 0 {
		whileBehind(c)
	}
}

func noteRestore(c *change) { c.m.Restored = c.restore }

func timeRestore(c *change) { c.m.RestoredAt = max(c.m.Time.UnixMilli(), 0) }

func addOrigin(c *change) {
	c.m.Begin()
	if c.job.State.Kind() != functions.DiskState && c.job.Standby == 0 { // no other state outlives its attempt
		drop(c)
	}
}

// addWriter gives the next attempt its token.
func addWriter(c *change) {
	const maxWriters, tokenLength = 16, 13 // 65 bits
	if c.job.State.Kind() == functions.RedisState {
		recent := c.m.Writers[max(len(c.m.Writers)+1-maxWriters, 0):]
		c.m.Writers = append(slices.Clip(recent), checkpoint.Attempt{Number: c.m.Attempt + 1, Token: rand.Text()[:tokenLength]})
	}
}

func editLetters(c *change) {
	if c.edited.Letters != nil {
		c.m.Letters = deadletter.Merge(c.m.Letters, c.edited.Letters)
	}
}

func editPaged(c *change) { c.m.PagedMaps = c.m.PagedMaps || c.edited.PagedMaps }

func uncountRuns(c *change) {
	if c.edited.EndedRuns {
		drop(c)
	}
}

func warn(c *change) {
	if w := c.edited.Warning; w != nil {
		c.m.Warnings = c.m.Warnings.With(*w)
	}
}

func newLedger(c *change) {
	if c.edited.Erasures != nil {
		c.m.Erasures = c.edited.Erasures
	}
}

// forkOrigin is needed because a failed epoch may have used the same number.
func forkOrigin(c *change) {
	if c.edited.Begun && len(c.m.Origins) > 0 {
		c.m.Begin()
	}
}

func keepPatched(c *change) {
	if c.edited.Begun && len(c.m.Patches) == 0 {
		c.m.Patches = c.m.Snapshots
	}
}
