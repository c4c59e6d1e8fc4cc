package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/router"
)

// requestTimeout is longer than any route takes without faults.
const requestTimeout = time.Minute

// heldRequest is a request whose reply is held until its parcel ends. world.mu guards it.
type heldRequest struct {
	parcel    parcel
	responses []string
	done      bool
}

// requestHeld starts a client that waits for a held reply, and may then ask for it again. Its first
// request may be asynchronous, or disconnect early.
func (w *world) requestHeld() {
	p := w.newParcel(stopHold)
	last := []rune{stopComplete, stopComplete, stopComplete, stopReject, stopBrokenRemote}
	p.Route += string(pick(w.random, last[:4+w.plan.parcels.remotes]...))
	h := &heldRequest{parcel: p}
	w.ledger.parcels, w.held = append(w.ledger.parcels, p), append(w.held, h)
	async, times := w.random.IntN(3) == 0, 1+w.random.IntN(2)
	timeout := pick(w.random, requestTimeout, time.Duration(1+w.random.IntN(300))*time.Millisecond)
	w.scheduler.note("held request %+v, async %v, timeout %v", p, async, timeout)
	w.clients.Go(func() {
		for try := 0; !h.done && w.scheduler.hold(nil, client, fmt.Sprint("held/", p.ID)) != died; try++ {
			answer := w.tryHeld(p, try, async, timeout)
			switch answer.Status {
			case http.StatusGatewayTimeout:
				timeout = requestTimeout
			case http.StatusAccepted:
				async = false
			case http.StatusOK, http.StatusConflict, http.StatusInternalServerError:
				w.mu.Lock()
				h.responses = append(h.responses, fmt.Sprint(answer.Status, string(answer.Body)))
				h.done = len(h.responses) == times
				w.mu.Unlock()
			default:
				time.Sleep(5 * betweenTries)
			}
		}
	})
}

// tryHeld sends the request once.
func (w *world) tryHeld(p parcel, try int, async bool, timeout time.Duration) router.Answer {
	function, key := p.address()
	calm := w.calm
	answer, err := w.dispatch(try, timeout+time.Duration(p.ID), &router.Call{ // no two timeouts coincide
		Namespace: "default", Type: function, Key: []byte(key), Body: encode(p), Idempotency: fmt.Sprint("parcel-", p.ID), Async: async,
	})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		answer.Status = http.StatusGatewayTimeout
		if calm && timeout == requestTimeout && w.hasReturned(p) {
			w.violate("held", "%+v is complete, but its waiting client got no response", p)
		}
	case err != nil || answer.Problem != nil:
	case answer.Status != http.StatusOK && !async:
		w.violate("held", "%+v gets status %d instead of its held reply", p, answer.Status)
	case !w.manifests.wrote(answer.Epoch):
		w.violate("held", "%+v gets a response with epoch %d, whose manifest is not durable", p, answer.Epoch)
	}
	return answer
}

// hasReturned reports whether the last stop of a parcel has been committed.
func (w *world) hasReturned(p parcel) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ok := w.ledger.receipts[visit{p.ID, len(p.Route) - 1}]
	return ok
}

// compareResponses describes a client that lacks the committed response, or returns "".
func (w *world) compareResponses() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.held {
		if !h.done {
			return fmt.Sprintf("the client of parcel %d is still waiting", h.parcel.ID)
		}
		last := w.ledger.receipts[visit{h.parcel.ID, len(h.parcel.Route) - 1}]
		want := fmt.Sprint(http.StatusOK, string(encode(last)))
		switch last.Parcel.stop() {
		case stopReject:
			want = fmt.Sprint(http.StatusConflict)
		case stopBrokenRemote:
			want = fmt.Sprint(http.StatusInternalServerError)
		}
		for _, got := range h.responses {
			if got != want {
				return fmt.Sprintf("a client got %s, but %s was committed", got, want)
			}
		}
	}
	return ""
}
