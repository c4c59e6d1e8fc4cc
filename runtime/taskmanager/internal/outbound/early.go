package outbound

import (
	"maps"
	"math"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
)

// earlyResults keeps the results of a replay in their places. A service responds at once to a key that
// it knows, so a result could otherwise overtake the timeout that came first.
type earlyResults struct {
	// places has when each call ended at first, by the hash of its ticket's key. It is nil outside a
	// replay. Tasks share it.
	places  map[uint64]int64
	reached int64
	held    map[string]*attempt // by the key of its ticket
	bytes   int
}

// HoldResults makes results wait for ReleaseResult. Call it before the task runs.
func (d *Dispatcher) HoldResults(places map[uint64]int64) {
	d.early = earlyResults{places: places, held: map[string]*attempt{}}
}

// placeOf returns when a call ended at first, or 0 if its result need not wait.
func (d *Dispatcher) placeOf(key []byte, c *call) int64 {
	if d.early.places == nil {
		return 0
	}
	place := d.early.places[functions.Hash(key)]
	if place == 0 && d.Scope.Unfinished[string(c.timer.Token)] {
		return math.MaxInt64
	}
	return place
}

// holdsBack takes a response that has arrived before its place, and reports whether it did.
func (d *Dispatcher) holdsBack(a *attempt) bool {
	e, t, status := &d.early, a.ticket, a.response.Status
	retried := a.err != nil || status >= 500 || status == http.StatusTooManyRequests
	if e.places == nil || t.place <= e.reached || t.forgotten || retried || a.rest != nil || a.response.Rest != nil {
		return false
	}
	e.held[t.key], e.bytes = a, e.bytes+len(a.response.Body)
	return true
}

// ReleaseResult delivers the result of the call that Ended has named, now or when it arrives.
func (d *Dispatcher) ReleaseResult(name string, place int64) error {
	e := &d.early
	e.reached = max(e.reached, place)
	a := e.held[name]
	if a == nil {
		return nil
	}
	delete(e.held, name)
	e.bytes -= len(a.response.Body)
	d.Scope.Worked = true
	return d.finish(a)
}

// ReleaseResults delivers the held results for a key, or all of them if key is nil.
func (d *Dispatcher) ReleaseResults(key []byte) error {
	for _, name := range slices.Sorted(maps.Keys(d.early.held)) {
		if key != nil && d.early.held[name].ticket.caller != functions.Hash(key) {
			continue
		}
		if err := d.ReleaseResult(name, 0); err != nil {
			return err
		}
	}
	return nil
}

// EndReplay makes the next turn deliver all held results.
func (d *Dispatcher) EndReplay() { d.early.places = nil }

// limitEarly gives up the order if held results would stop the input that releases them.
func (d *Dispatcher) limitEarly() error {
	e := &d.early
	if len(e.held) == 0 || e.places != nil && d.Bytes()+e.bytes < PendingLimit {
		return nil
	}
	if e.places != nil {
		d.Scope.Log.Warn("the replay has too many pending calls, so their results may overtake timers and requests that came first; "+
			"compare the state with the point that undoes the restore", "warning", "replay-reordered", "subject", "service calls")
	}
	return d.ReleaseResults(nil)
}
