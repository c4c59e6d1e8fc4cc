package outbound

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
)

// places makes each call of a replay end where it ended at first, however fast its service is now.
//
//	early result    is held until its place
//	late result     keeps the replay's round from ending; see Overdue
//	cancelled call  is not sent, unless it is still pending after the round of its place
//
// A call that only new code makes has no place.
type places struct {
	endings map[uint64]inputlog.Ending // nil outside a replay; tasks share it
	reached int64                      // the last place that the replay has passed
	closed  int64                      // the last place in a finished round
	held    map[string]heldResult      // by the key of its ticket
	unsent  map[string]*ticket         // likewise
	bytes   int                        // of held
}

type heldResult struct {
	result
	call *call
}

// KeepPlaces starts a replay, unless endings is nil. Call it before the task runs.
func (d *Dispatcher) KeepPlaces(endings map[uint64]inputlog.Ending) {
	if endings != nil {
		d.Holds.unanswered = map[string][]*ticket{}
		d.places = places{endings: endings, reached: inputlog.Passed, held: map[string]heldResult{}, unsent: map[string]*ticket{}}
	}
}

// firstEnding returns how a call ended before the restore, or the zero value.
func (d *Dispatcher) firstEnding(key []byte, c *call) inputlog.Ending {
	if d.places.endings == nil {
		return inputlog.Ending{}
	}
	first := d.places.endings[functions.Hash(key)]
	if first.Place == 0 && d.Scope.Unfinished[string(c.timer.Token)] {
		first.Place = math.MaxInt64
		first.WasHeld = slices.ContainsFunc(c.Review.Earlier, func(s sentcall.Send) bool { return s.Outcome != replayplan.CallUnknown })
	}
	if first.Place == 0 || first.Place == math.MaxInt64 { // the point can be in a replay that had passed its key's results
		first.WasHeld = first.WasHeld || c.Review.HeldAt != 0 && c.Review.HeldAt < d.RestoredAt
	}
	return first
}

// EndedBefore reports whether the replay has a result for a key before a place.
func (d *Dispatcher) EndedBefore(key []byte, place int64) bool {
	first := d.places.endings[functions.Hash(key)].Place
	return first != 0 && first < place
}

// withholds reports whether a call must not be sent yet.
func (p *places) withholds(t *ticket) bool {
	return p.endings != nil && t.first.Cancelled && t.first.Place > p.closed
}

// early reports whether the replay has yet to reach a call's place.
func (p *places) early(t *ticket) bool { return p.endings != nil && t.first.Place > p.reached }

func (p *places) remove(t *ticket) {
	p.bytes -= len(p.held[t.key].Body)
	delete(p.held, t.key)
	delete(p.unsent, t.key)
}

// completeInPlace is complete for the result of a call's last attempt.
func (d *Dispatcher) completeInPlace(t *ticket, c *call, r result) error {
	p := &d.places
	if !p.early(t) {
		return d.complete(t, c, r)
	}
	t.unrecorded = true
	p.held[t.key], p.bytes = heldResult{r, c}, p.bytes+len(r.Body)
	d.Scope.Changed() // the round may be waiting for it
	return nil
}

// PassPlace delivers the result of a call, now or when it arrives. name is its key in the state.
func (d *Dispatcher) PassPlace(name string, place int64) error {
	d.places.reached = max(d.places.reached, place)
	if t := d.Holds.tickets[name]; t != nil {
		d.Holds.pause(t)
	}
	h, ok := d.places.held[name]
	if !ok {
		d.Holds.pauseRepeat(d.tickets[name])
		return nil
	}
	t := d.tickets[name]
	t.unrecorded = false
	return d.complete(t, h.call, h.result)
}

// EndRound sends the calls that the replay has not cancelled at their places.
func (d *Dispatcher) EndRound() {
	p := &d.places
	p.closed, d.Holds.fired = p.reached, nil
	var due []*ticket
	for _, t := range p.unsent {
		if !p.withholds(t) {
			due = append(due, t)
		}
	}
	slices.SortFunc(due, byKey)
	for _, t := range due {
		delete(p.unsent, t.key)
		t.line.push(t)
	}
}

// outageMillis is how long a replay waits for a failing call.
const outageMillis = 2000

// noteOutage ends the replay's wait for a service whose call has failed and is repeated after a delay,
// because new input waits for the replay. Another order can change later calls, so those must be held.
func (d *Dispatcher) noteOutage(t *ticket, delay time.Duration) {
	if !d.Holds.Compares() || d.Scope.Steady+delay.Milliseconds()-t.tracked < outageMillis || t.down {
		return
	}
	if !t.line.down {
		d.Scope.Log.Warn("a service is failing, so the replay no longer waits for its results, and later input may overtake them; "+
			"compare the state with the point that undoes the restore", "warning", "replay-reordered", "subject", t.line.service)
	}
	first := !t.line.down
	t.down, t.line.down = true, true
	if first {
		d.pauseAll()
	}
	d.Holds.pauseRepeat(t)
	d.Scope.Changed()
}

func (t *ticket) stalled() bool { return t.down || t.line.down }

// Overdue reports whether a call lacks the result that it had at this place.
func (d *Dispatcher) Overdue() bool {
	for _, t := range d.tickets {
		if d.places.endings != nil && t.first.Place != 0 && !t.first.Cancelled && !d.places.early(t) && !t.stalled() {
			return true
		}
	}
	return false
}

// ExpectsResult reports whether a call is pending that began after a time of Scope.Steady, and that
// neither another job nor the replay holds.
func (d *Dispatcher) ExpectsResult(after int64) bool {
	for _, t := range d.tickets {
		if t.tracked > after && t.waitingSince == 0 && d.places.held[t.key].call == nil && !d.places.withholds(t) && !t.stalled() {
			return true
		}
	}
	return false
}

// NewestDue returns when the newest of a key's pending calls began, by Scope.Steady. It omits those
// that wait for the replay.
func (d *Dispatcher) NewestDue(key []byte) (began int64, found bool) {
	if !d.Awaits(key) {
		return 0, false
	}
	caller := functions.Hash(key)
	for _, t := range d.tickets {
		if t.caller == caller && !d.places.early(t) && !d.places.withholds(t) && !t.stalled() {
			began, found = max(began, t.tracked), true
		}
	}
	return began, found
}

// EndReplay makes the next turn release all calls and results.
func (d *Dispatcher) EndReplay() {
	d.places.endings = nil
	d.Holds.CompareWith(nil)
	clear(d.Holds.lastResult)
	clear(d.Holds.unanswered)
	d.pauseAll()
	for _, t := range slices.SortedFunc(maps.Values(d.tickets), byKey) {
		d.reopen(t) // after a restart, the task no longer knows how it ended at first
	}
}

// reopen logs that a call may take effect although it had none at first. Until its end is logged too,
// a later replay treats its outcome as unknown.
func (d *Dispatcher) reopen(t *ticket) {
	if t.first.Known && !t.first.Succeeded() && !t.reopened {
		t.reopened = true
		d.keep(t, inputlog.Reopened, inputlog.Outcome{})
	}
}

// limitHeld gives up the order after the replay, or if held calls would stop the input that releases them.
func (d *Dispatcher) limitHeld() error {
	p := &d.places
	if len(p.held)+len(p.unsent) == 0 || p.endings != nil && d.Bytes()+p.bytes < PendingLimit {
		return nil
	}
	if p.endings != nil {
		d.Scope.Log.Warn("the replay has too many pending calls, so their results may overtake timers and requests that came first, "+
			"and cancelled ones may be sent; compare the state with the point that undoes the restore",
			"warning", "replay-reordered", "subject", "service calls")
	}
	if p.endings == nil || len(p.held) == 0 { // sending is the last resort
		for _, t := range slices.SortedFunc(maps.Values(p.unsent), byKey) {
			t.first.Place = 0
			t.line.push(t)
		}
		clear(p.unsent)
	}
	for _, name := range slices.Sorted(maps.Keys(p.held)) {
		if err := d.PassPlace(name, 0); err != nil {
			return err
		}
	}
	return nil
}
