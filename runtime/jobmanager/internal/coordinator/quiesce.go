package coordinator

import (
	"slices"
	"time"
)

const (
	// promptPauses is the usual number of epochs before a job is quiescent: one each for the last
	// output, for the letters of its refused records, and to confirm that nothing is left.
	promptPauses = 3
	// Further ones wait for at-least-once output, so each is pauseBackoff later than the last.
	pauseBackoff    = 100 * time.Millisecond
	maxPauseBackoff = 5 * time.Second
)

// quiescence is the progress of the first request, if it has Quiesce.
type quiescence struct {
	pauses  int  // epochs triggered for it
	reached bool // the last of them is committed, and every worker was quiescent
}

// nextRequest returns the request of the epoch to trigger.
func (c *Coordinator) nextRequest() (next Request) {
	if len(c.asked) == 0 {
		return Request{}
	}
	if c.asked[0].Quiesce && !c.quiescence.reached {
		c.quiescence.pauses++
		return Request{Pause: c.quiescence.pauses}
	}
	next, c.asked, c.quiescence = c.asked[0], c.asked[1:], quiescence{}
	return next
}

func (q *quiescence) committed(e *Epoch) {
	q.reached = e.Request.Pause > 0
	for _, ack := range e.Acks {
		q.reached = q.reached && ack.Quiescent
	}
}

// due returns the time of the next requested epoch, given that of the last trigger.
func (q *quiescence) due(last time.Time) time.Time {
	if q.reached || q.pauses <= promptPauses {
		return time.Time{}
	}
	return last.Add(min(time.Duration(q.pauses-promptPauses)*pauseBackoff, maxPauseBackoff))
}

// Quiescing reports whether an epoch with Quiesce is requested or in progress.
func (c *Coordinator) Quiescing() bool {
	return c.open != nil && c.open.Request.Quiesce || slices.ContainsFunc(c.asked, func(r Request) bool { return r.Quiesce })
}
