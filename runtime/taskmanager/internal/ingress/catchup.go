package ingress

import (
	"cmp"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// catchUpMillis is how much longer than the outage a catch-up may last. It covers connecting to the
	// sources and loading the modules.
	catchUpMillis = 10_000
	// missedMillis is the least delay that counts as an outage, rather than as ordinary lag.
	missedMillis = 1000
	// firstRecheckMillis is the first pause between the checkpoints that look for marked messages. It
	// doubles up to recheckMillis.
	firstRecheckMillis = 20
)

// CatchUp makes a task's timers wait for the input that the job has missed; see loading.CatchUp.
type CatchUp struct {
	reader   *Reader
	load     checkpoint.Load // the task's part; only a commit ends the wait
	jobStage checkpoint.LoadStage
	ranAt    int64 // see checkpoint.Manifest

	// These are by Scope.Steady.
	limit, recheckAt, pause int64
}

// NewCatchUp returns the catch-up of a task that starts from m.
func NewCatchUp(rd *Reader, m *checkpoint.Manifest) *CatchUp {
	load, pending := loading.CatchingUp(m.Loads)
	rd.Scope.CatchUp.Active = pending && rd.Scope.Plan.Shadow == nil // a shadow has its own clock
	return &CatchUp{reader: rd, load: load, ranAt: m.RanAt}
}

// AwaitSources makes timers wait for the sources that can tell where their backlog ends.
func (c *CatchUp) AwaitSources() {
	rd := c.reader
	for i := range rd.Sources {
		if in := &rd.Sources[i]; rd.Scope.CatchUp.Active && !in.scheduled {
			in.backlogged = loading.HasEnd(in.spec)
		}
	}
}

// Begin starts the limit of the wait when the task starts to run, so the time that a job spends on
// waiting for slots and on loading its state counts as downtime.
func (c *CatchUp) Begin(now int64) {
	s := c.reader.Scope
	s.Report.NoteTimers(s.CatchUp.Active || s.HeldAt != 0, now)
	if !s.CatchUp.Active {
		if s.Plan.Shadow == nil && s.HeldAt == 0 {
			s.CatchUp.Missed = now - missedMillis
		}
		return
	}
	c.limit = max(now-c.ranAt, 0) + max(c.load.Until-c.ranAt, catchUpMillis)
	s.CatchUp.Alarms = now
	if c.load.Until != 0 { // an interrupted catch-up may have set timers
		s.CatchUp.Alarms += timers.NapMillis
	}
	c.load.Until = now + c.limit
	s.CatchUp.Lost = c.limit - catchUpMillis
	c.reader.Timers.Recent = timers.NewRecent(s.CatchUp.Lost)
	from, to := s.Range()
	for _, e := range c.reader.Timers.Events() {
		for group := from; group < to && s.Plan.IsOrdered(e.Function); group++ {
			s.CatchUp.Ordered = max(s.CatchUp.Ordered, e.LastWaiting(functions.KeyGroup(group)))
		}
	}
	c.recheckAt = recheckMillis // so that the job's status names a source that is unavailable
}

// Check reports whether a checkpoint could end the catch-up or a stage of it.
func (c *CatchUp) Check(paused bool) (needsCheckpoint bool) {
	rd, stage := c.reader, c.load.Stage
	if !rd.Scope.CatchUp.Active || stage == checkpoint.LoadDone {
		return false
	}
	rd.Scope.CatchUp.Alarms = max(rd.Scope.CatchUp.Alarms, rd.Timers.Recent.Advance(rd.Scope.Now, rd.Timers))
	if stage == checkpoint.LoadReading && !c.checkSources() {
		c.load.Stage = checkpoint.LoadProcessing
	}
	if rd.Scope.Steady >= c.limit || rd.stuck(paused) && c.load.Stage == c.jobStage {
		c.load.Stage, rd.Scope.CatchUp.Overdue.Input = checkpoint.LoadDone, true
	}
	if c.load.Stage == stage && (c.recheckAt == 0 || rd.Scope.Steady < c.recheckAt) {
		return false
	}
	c.recheckAt = 0
	rd.Scope.Changed()
	return true
}

// checkSources reports whether any source still has a backlog.
func (c *CatchUp) checkSources() (backlogged bool) {
	for i := range c.reader.Sources {
		if in := &c.reader.Sources[i]; in.backlogged {
			in.backlogged = !router.BacklogOf(in.Ingress).Done || len(in.ahead) > 0
			backlogged = backlogged || in.backlogged
		}
	}
	return backlogged
}

// Wait shortens an idle task's sleep, so that it notices a limit in time.
func (c *CatchUp) Wait(wait time.Duration) time.Duration {
	s := c.reader.Scope
	if !s.CatchUp.Active || c.load.Stage == checkpoint.LoadDone {
		return wait
	}
	wait = min(wait, time.Duration(min(c.reader.Timers.Recent.Due()-s.Now, recheckMillis))*time.Millisecond)
	if c.recheckAt != 0 {
		wait = min(wait, time.Duration(c.recheckAt-s.Steady)*time.Millisecond)
	}
	return wait
}

// Seal appends the task's loads for a snapshot, which adds the marked messages.
func (c *CatchUp) Seal(loads checkpoint.Loads) checkpoint.Loads {
	rd, load := c.reader, c.load
	if !rd.Scope.CatchUp.Active {
		return loads
	}
	load.Remaining = int64(rd.Timers.Recent.Naps())
	if rd.Scope.CatchUp.Lost >= missedMillis { // otherwise calls are no later than after an ordinary delay
		load.Remaining += int64(rd.Calls.Awaited())
	}
	if rd.Timers.Due() <= rd.Scope.CatchUp.Alarms || rd.Executor.EarliestWaiting() <= rd.Scope.CatchUp.Ordered {
		load.Remaining++
	}
	for i := range rd.Sources {
		if in := &rd.Sources[i]; in.backlogged && load.Stage == checkpoint.LoadReading {
			loads = append(loads, loading.Backlog(in.spec.ID, router.BacklogOf(in.Ingress).Remaining))
		}
	}
	return append(loads, load)
}

// Commit releases the timers if a checkpoint has ended the catch-up. Call it before Reader.CommitLoads.
func (c *CatchUp) Commit(committed checkpoint.Loads) {
	rd := c.reader
	load, pending := loading.CatchingUp(committed)
	c.jobStage, c.recheckAt = load.Stage, 0
	if !pending {
		rd.Scope.CatchUp.Active = false
		rd.Timers.Release()
		for i := range rd.Sources {
			rd.Sources[i].backlogged = false
		}
	} else if rd.Scope.CatchUp.Active && load.Stage == checkpoint.LoadProcessing && c.load.Stage != checkpoint.LoadDone {
		rd.Timers.Recent.Start(rd.Scope.Now)
		c.pause = min(max(2*c.pause, firstRecheckMillis), recheckMillis)
		c.recheckAt = rd.Scope.Steady + c.pause
	}
}

// noteMissed records whether the first records of a source had arrived before the task started.
func (rd *Reader) noteMissed(in *Source, fetch *router.Fetch) {
	if in.delivered || in.scheduled {
		return
	}
	in.delivered = true
	if c := &rd.Scope.CatchUp; cmp.Or(fetch.SourceTime, fetch.Records[0].Time) < c.Missed {
		c.Overdue.Input = true
	}
}
