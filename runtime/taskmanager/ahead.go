package taskmanager

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// readAheadOfRecords is readAhead for a fetch that passes the mailbox by.
func (t *task) readAheadOfRecords(in *ingress, fetch *router.Fetch) error {
	route := &in.routes[fetch.Topic]
	return t.state.Prefetch(func(yield func(uint16, []byte) bool) {
		for i := range fetch.Records {
			key, bad, _ := admit(in.spec, route, &fetch.Records[i])
			for _, target := range route.Targets {
				if bad == "" && !yield(target, key) {
					return
				}
			}
		}
	})
}

// readAheadOfMailbox is readAhead for the oldest messages, as many as a fetch has, once those of the last time have run.
func (t *task) readAheadOfMailbox() error {
	if t.queue.Position() < t.prefetched {
		return nil
	}
	t.prefetched = t.queue.Position()
	return t.state.Prefetch(func(yield func(uint16, []byte) bool) {
		var m functions.Message
		left := pollRecords
		for _, chunk := range t.queue.Chunks() {
			for ; len(chunk) > 0; left-- {
				n, err := functions.ParseMessage(chunk, &m)
				if err != nil || int(m.Target) >= len(t.scope.Plan.Functions) { // collect says so
					return
				}
				if left == 0 || !yield(m.Target, m.Key) {
					return
				}
				chunk, t.prefetched = chunk[n:], t.prefetched+n
			}
		}
	})
}
