package taskmanager

import (
	"iter"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/statestore"
)

// sampledMessages whose states are at hand are taken for a sign that those of the next ones are too: to look each up twice would slow a job whose state is cached.
const sampledMessages = 16

// ahead is what a task keeps of reading ahead. Nothing rests on that: each batch reads its states as it would without, and finds them at hand.
type ahead struct {
	entries []statestore.Entry // room
	place   int                // in the mailbox, up to which messages were looked at
	from    uint64             // trigger behind which the task reads ahead again, when the backend had no room for that
}

// readAheadOfRecords is readAhead for a fetch that passes the mailbox by.
func (t *task) readAheadOfRecords(in *ingress, fetch *router.Fetch) error {
	route := &in.routes[fetch.Topic]
	return t.readAhead(func(yield func(uint16, []byte) bool) {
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
	if t.queue.Position() < t.ahead.place {
		return nil
	}
	t.ahead.place = t.queue.Position()
	return t.readAhead(func(yield func(uint16, []byte) bool) {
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
				chunk, t.ahead.place = chunk[n:], t.ahead.place+n
			}
		}
	})
}

// readAhead has a remote backend bring the states of the addresses of several batches in one round trip. Those of a single batch are in nearly as
// many key groups as they are entries, and Redis is asked once for each group: the scenario stores pays for it.
func (t *task) readAhead(addresses iter.Seq2[uint16, []byte]) error {
	remote, ok := t.state.(statestore.Remote)
	if !ok || t.scope.Trigger < t.ahead.from {
		return nil
	}
	entries, messages, size, missing := t.ahead.entries[:0], 0, 0, false
	for target, key := range addresses {
		hash := functions.Hash(key)
		group := functions.GroupOf(hash, t.scope.Groups)
		if functions.Owner(group, t.scope.Groups, t.scope.Tasks) != t.scope.ID {
			continue
		}
		reads := t.scope.Plan.Functions[target].Reads
		for _, id := range reads {
			size += len(key) + remote.Largest(id)
		}
		if size > fetchBytes || !missing && messages == sampledMessages {
			break
		}
		messages++
		for _, id := range reads {
			entries = append(entries, statestore.Entry{Group: group, State: id, Hash: hash, Key: key})
			missing = missing || !remote.Cached(&entries[len(entries)-1])
		}
	}
	t.ahead.entries = entries
	defer clear(entries) // of views
	if !missing || messages <= batch.MaxMessages {
		return nil
	}
	if err := t.state.Read(t.scope.Now, entries); err != nil {
		return err
	}
	if !remote.Cached(&entries[0]) && !remote.Cached(&entries[len(entries)-1]) { // it is full of changes, and all would be fetched twice
		t.ahead.from = t.scope.Trigger + 1
	}
	return nil
}
