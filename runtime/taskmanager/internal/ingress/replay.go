package ingress

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/kept"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// replayPatience is how long a replay or a catch-up without progress may hold timers.
const replayPatience = 5 * time.Minute

// replayProgress tells a slow replay from one that is stuck; see loading.Replay.
type replayProgress struct {
	committed checkpoint.Loads
	at        int64 // of the last progress, by Scope.Steady
}

// stage returns the lowest stage of all replays. A source that is ahead of it only waits for others.
func (p *replayProgress) stage() checkpoint.LoadStage {
	stage := checkpoint.LoadDone
	for _, load := range p.committed {
		if _, pending := loading.Replayed(load); pending {
			stage = min(stage, load.Stage)
		}
	}
	return stage
}

// commitReplay adopts the replays of a committed checkpoint. A finished replay never resumes.
func (rd *Reader) commitReplay(committed checkpoint.Loads) {
	rd.Scope.HeldAt = 0
	rd.Replayer.Commit(committed)
	if rd.Replayer.Holds && rd.Scope.Tasks > 1 {
		rd.recheckAt = rd.Scope.Steady + recheckMillis
	}
	rd.commitStage(&rd.Replayer.ReplayState, loading.KeptInput, committed)
	for i := range rd.Sources {
		rd.commitStage(&rd.Sources[i].ReplayState, rd.Sources[i].spec.ID, committed)
	}
	if !slices.Equal(committed, rd.progress.committed) {
		rd.progress = replayProgress{committed, rd.Scope.Steady}
	}
}

func (rd *Reader) commitStage(r *kept.ReplayState, id string, committed checkpoint.Loads) {
	stage := loading.ReplayStage(committed, id)
	r.Replaying, r.ReplayStage = r.Replaying && stage != checkpoint.LoadDone, max(r.ReplayStage, stage)
	if !r.Replaying {
		return
	}
	rd.Scope.HeldAt, rd.Scope.Loading = loading.HeldAt(committed), true
	if stage == checkpoint.LoadProcessing {
		rd.recheckAt = rd.Scope.Steady + recheckMillis
	}
}

// stuck reports whether a replay or a catch-up has gone without progress for too long.
func (rd *Reader) stuck(paused bool) bool {
	if paused {
		rd.progress.at = rd.Scope.Steady
	}
	return rd.Scope.Steady-max(rd.progress.at, rd.Replayer.PassedAt) >= replayPatience.Milliseconds()
}

// CheckReplay reports whether the task has just finished or abandoned a stage or a round of a replay.
func (rd *Reader) CheckReplay(paused bool) (advanced bool) {
	stuck := rd.stuck(paused)
	advanced = rd.Replayer.Check(stuck && rd.Replayer.ReplayStage == rd.progress.stage()) || rd.Replayer.EndsRound()
	for i := range rd.Sources {
		switch in := &rd.Sources[i]; {
		case in.ReadsAgain() && in.loaded():
			in.ReplayStage = checkpoint.LoadProcessing
		case stuck && in.Replaying && in.ReplayStage == rd.progress.stage():
			rd.Scope.Log.Warn("the replay after a restore is stuck, so timers fire and values expire ahead of its records; "+
				"check the source and failing messages, then restore again", "warning", "replay-stuck", "subject", in.spec.ID)
			rd.Scope.Report.Stuck = rd.Scope.Report.Stuck || rd.Scope.Report.Open && in.ReadsAgain()
			in.ReplayStage++
		default:
			continue
		}
		advanced = true
		rd.Scope.Changed()
	}
	return advanced
}

// sealBackup appends the load that makes requests wait after a restored backup, until a commit ends it.
func (rd *Reader) sealBackup(loads checkpoint.Loads) checkpoint.Loads {
	if !loading.ReplaysBackup(rd.progress.committed) {
		return loads
	}
	load := checkpoint.Load{Ingress: loading.Backup}
	if rd.Scope.HeldAt == 0 {
		load.Stage = checkpoint.LoadDone
	}
	return append(loads, load)
}

func (in *Source) sealReplay(heldAt int64) checkpoint.Load {
	load := loading.Replay(in.spec.ID, heldAt)
	load.Stage = in.ReplayStage
	if in.ReadsAgain() && !in.held() {
		load.Remaining = router.LoadOf(in.Ingress).Remaining
	}
	return load
}

// Replays implements kept.Sources. Task 0 takes the records of an ingress that no longer exists.
func (rd *Reader) Replays(p router.Partition) bool {
	if in := rd.Sources.find(p.Ingress); in != nil {
		return in.offset(p) >= 0
	}
	return rd.Scope.ID == 0 && !slices.ContainsFunc(rd.Scope.Plan.Job.Schedules, func(s functions.Schedule) bool { return s.ID == p.Ingress })
}

// Behind implements kept.Sources.
func (rd *Reader) Behind(e *inputlog.Entry, last bool) (source string, records int64, held bool) {
	if in := rd.Sources.ahead(); in != nil && last {
		return in.spec.ID, 1, in.held()
	}
	for partition, offset := range e.Offsets {
		in := rd.Sources.find(partition.Ingress)
		if in == nil || in.identity != nil || !in.ReadsAgain() || in.held() && rd.Sources.loadsAfterReplay() {
			continue
		}
		if at := in.offset(partition); at < offset && (at >= 0 || !in.resolved) {
			return in.spec.ID, offset - at, in.held()
		}
	}
	return "", 0, false
}

// ReadAgain implements kept.Sources.
func (rd *Reader) ReadAgain(source string, limit int, ends map[router.Partition]int64) error {
	in := rd.Sources.find(source)
	_, holds := rd.Replayer.Watermark()
	in.watermarks.SetOrder(false, in.readsInitial() || holds)
	return rd.poll(in, limit, false, ends)
}

// Consume implements kept.Sources.
func (rd *Reader) Consume(source string, fetch *router.Fetch, identity []byte) error {
	in := rd.Sources.find(source)
	if in == nil { // a deployment has removed the ingress during the replay
		return nil
	}
	fetch.Partition = router.Partition{Ingress: source, Topic: in.spec.Topics[0].Topic}
	if at := slices.IndexFunc(rd.Replayer.Resume, func(p router.Position) bool { return p.Partition == fetch.Partition }); at >= 0 {
		fetch.Next, fetch.HighWater = rd.Replayer.Resume[at], rd.Replayer.Resume[at].Offset
	}
	return rd.consume(in, fetch, identity, true)
}

// Ahead implements kept.Sources.
func (rd *Reader) Ahead() bool { return rd.Sources.ahead() != nil }

// HeldUntilReplayEnds implements kept.Sources.
func (rd *Reader) HeldUntilReplayEnds() bool {
	return rd.Sources.loadsAfterReplay() && rd.Sources.first((*Source).held) != nil
}
