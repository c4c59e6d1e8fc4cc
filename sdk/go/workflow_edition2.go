package weir

import (
	"errors"

	"github.com/weir-run/weir/sdk/abi"
)

// reclaim asks the host to take a signal back from the loser of a race, as editions 1 and 2 do if it
// seems unused. Stored journals depend on that. next is the position of the new wait for the signal,
// and text describes the problem.
func (r *workflowRun) reclaim(u unreadSignal, next int, text string) {
	wanted := u.partial || r.ended || r.continuing || r.open[next].inRacedBranch()
	switch {
	case u.wait.inert && (wanted || u.hasValue):
		claim := abi.Record{Kind: abi.RecordReclaim, Step: u.wait.step, Name: bytesOf(u.wait.name)}
		if !wanted { // the branch may have stored the signal as well as returned it
			claim.Flags = abi.FlagFailed
		}
		r.write(&claim)
	case (r.continuing || !r.ended) && u.hasValue && r.fault == nil:
		r.fault = errors.New(text)
	default:
		r.warn(text)
	}
}

// mayReclaim reports whether a signal may yet be taken back. Its wait then counts as open, so that the
// run makes the same markers without that signal.
func (r *workflowRun) mayReclaim() bool { return len(r.unread) > 0 && !r.edition.KeepsSeenSignals() }

// inRacedBranch reports whether a wait may repeat the helper whose branch took a signal. Any other wait
// wants a second signal if that branch has stored the first.
func (p *pending) inRacedBranch() bool {
	return p.maker != nil && p.maker.future != nil && p.maker.future.raced
}
