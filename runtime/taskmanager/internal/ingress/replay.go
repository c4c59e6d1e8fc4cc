package ingress

import (
	"slices"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// replayPatience is how long a replay without progress may hold timers and expiry.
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

// rewound is a source's part in a replay.
type rewound struct {
	replaying   bool // until a commit ends the replay
	replayStage checkpoint.LoadStage
}

func (r *rewound) readsAgain() bool { return r.replaying && r.replayStage == checkpoint.LoadReading }

// commitReplay adopts the replays of a committed checkpoint. A finished replay never resumes.
func (rd *Reader) commitReplay(committed checkpoint.Loads) {
	rd.scope.HeldAt = 0
	rd.kept.holds = rd.kept.replaying && loading.HoldsInput(committed)
	rd.kept.round.committed = committed.Of(loading.Round)
	if rd.kept.holds && rd.scope.Tasks > 1 {
		rd.recheckAt = rd.scope.Steady + recheckMillis
	}
	rd.commitStage(&rd.kept.rewound, loading.KeptInput, committed)
	for i := range rd.Sources {
		rd.commitStage(&rd.Sources[i].rewound, rd.Sources[i].spec.ID, committed)
	}
	if !slices.Equal(committed, rd.progress.committed) {
		rd.progress = replayProgress{committed, rd.scope.Steady}
	}
}

func (rd *Reader) commitStage(r *rewound, id string, committed checkpoint.Loads) {
	stage := loading.ReplayStage(committed, id)
	r.replaying, r.replayStage = r.replaying && stage != checkpoint.LoadDone, max(r.replayStage, stage)
	if !r.replaying {
		return
	}
	rd.scope.HeldAt, rd.scope.Loading = loading.HeldAt(committed), true
	if stage == checkpoint.LoadProcessing {
		rd.recheckAt = rd.scope.Steady + recheckMillis
	}
}

// CheckReplay reports whether the task has just finished or abandoned a stage or a round of a replay.
func (rd *Reader) CheckReplay(paused bool) (advanced bool) {
	if paused {
		rd.progress.at = rd.scope.Steady
	}
	stuck := rd.scope.Steady-rd.progress.at >= replayPatience.Milliseconds()
	advanced = rd.checkKept(stuck) || rd.endsRound()
	for i := range rd.Sources {
		switch in := &rd.Sources[i]; {
		case in.readsAgain() && in.loaded():
			in.replayStage = checkpoint.LoadProcessing
		case stuck && in.replaying && in.replayStage == rd.progress.stage():
			rd.scope.Log.Warn("the replay after a restore is stuck, so timers fire and values expire ahead of its records; "+
				"check the source and failing messages, then restore again", "warning", "replay-stuck", "subject", in.spec.ID)
			in.replayStage++
		default:
			continue
		}
		advanced = true
		rd.scope.Changed()
	}
	return advanced
}

func (in *Source) sealReplay(heldAt int64) checkpoint.Load {
	load := loading.Replay(in.spec.ID, heldAt)
	load.Stage = in.replayStage
	if in.readsAgain() && !in.held() {
		load.Remaining = router.LoadOf(in.Ingress).Remaining
	}
	return load
}
