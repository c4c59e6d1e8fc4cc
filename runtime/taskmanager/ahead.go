package taskmanager

import "github.com/weir-run/weir/router"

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
