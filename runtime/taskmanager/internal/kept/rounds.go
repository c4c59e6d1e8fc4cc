package kept

import (
	"math"

	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// awaitMillis limits the wait for a call or a retry. It is well below the patience with a stuck replay.
const awaitMillis = 60_000

// rounds keeps the tasks of a replay together. Otherwise one task could fire a timeout before another
// has read the payment that prevents it.
//
// inputlog.Rounds gives each entry its round. The next one begins when all tasks have
// passed them, no message is queued or in flight, and the calls that had ended by then have ended again.
// Other calls and retries get as much real time as they had at first.
//
// Tasks report their state as the load loading.Round. A checkpoint
// is a consistent cut, so its sum is the state of the job. A single task needs no checkpoint.
type rounds struct {
	end       int64           // the current round plus 1
	began     int64           // by Scope.Steady
	committed checkpoint.Load // of this attempt
	requested bool            // a checkpoint, in the open epoch
	unset     []numbered      // timers whose causes may still be in flight; the next round tries again
}

// hasMessages reports whether the task has work that can run at once.
func (k *Replayer) hasMessages() bool {
	return k.Queue.Bytes() > 0 || k.Executor.Timers.Due() <= k.Scope.Cutoff() || k.Clock.Due() || k.Calls.Unsettled()
}

// roundState returns the task's part of loading.Round, without regard to messages between tasks.
func (k *Replayer) roundState() checkpoint.Load {
	state := checkpoint.Load{Ingress: loading.Round, Stage: checkpoint.LoadDone}
	switch {
	case k.passed > k.Entries:
		state.HeldAt = math.MaxInt64
	case len(k.pending) > 0:
		state.HeldAt = k.pending[0].round
	}
	if len(k.round.unset) > 0 {
		state.HeldAt = min(state.HeldAt, k.round.end)
	}
	switch {
	case k.hasMessages() || k.Executor.Timers.Due() <= k.sleepsBy() || state.HeldAt == 0 || k.Calls.Overdue() || k.Clock.Enabled() && k.Clock.Input() < k.watermark:
		state.Stage = checkpoint.LoadReading
	case k.Queue.ParkedBytes() > 0 || k.Clock.Lags() || k.Calls.ExpectsResult(k.Scope.Steady-awaitMillis):
		state.Stage = checkpoint.LoadProcessing
	}
	return state
}

// nextRound begins the next round if the current one is complete, and reports whether it did.
func (k *Replayer) nextRound() bool {
	r := &k.round
	job := r.committed
	if k.Scope.Tasks == 1 {
		job = k.roundState()
	}
	pause := min(job.HeldAt-max(r.end-1, k.Scope.HeldAt), awaitMillis)
	if job.HeldAt < r.end || job.Stage == checkpoint.LoadReading || job.Stage == checkpoint.LoadProcessing && k.Scope.Steady-r.began < pause {
		return false
	}
	k.Scope.Worked = true
	k.Calls.EndRound()
	if len(r.unset) > 0 {
		k.pending, r.unset = append(r.unset, k.pending...), nil
	}
	r.end, r.began = min(job.HeldAt, math.MaxInt64-1)+1, k.Scope.Steady
	return true
}

// EndsRound reports whether the task has just finished its part of a round, which a checkpoint must tell
// the other tasks. Calls and watermarks wait for one too.
func (k *Replayer) EndsRound() bool {
	r := &k.round
	if r.requested || !k.Scope.Dirty || len(k.pending) == 0 || k.pending[0].round < r.end || k.hasMessages() {
		return false
	}
	r.requested = k.Scope.Tasks > 1 || k.roundState().Stage != checkpoint.LoadDone
	return r.requested
}
