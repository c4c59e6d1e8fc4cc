package inspect

import (
	"bytes"
	"slices"
	"sync"

	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/statestore"
)

// History holds the changes of a task's sealed but uncommitted epochs, from which committed values
// can be reconstructed. The task adds epochs. The Manager commits them, because the worker's loop
// may be busy writing the next one.
type History struct {
	mu      sync.Mutex    // guards the fields below
	epochs  []sealedEpoch // oldest first
	reads   []heldRead
	number  uint64 // last manifest known to be committed
	trigger uint64 // its trigger; 0 if it belongs to an earlier attempt
}

type sealedEpoch struct {
	trigger uint64
	delta   *statestore.Sealed
}

// heldRead is a response that waits for an epoch to commit.
type heldRead struct {
	output.Reply
	trigger uint64
}

// NewHistory returns the history of a task that starts from the given manifest.
func NewHistory(number uint64) *History { return &History{number: number} }

// Add records a sealed epoch's changes, which must stay valid until Commit.
func (h *History) Add(trigger uint64, delta *statestore.Sealed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.epochs = append(h.epochs, sealedEpoch{trigger, delta})
}

// Commit drops the epochs up to trigger and returns the responses that waited for them.
func (h *History) Commit(trigger, number uint64) (answers []output.Reply) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.number, h.trigger = number, trigger
	h.epochs = slices.DeleteFunc(h.epochs, func(s sealedEpoch) bool { return s.trigger <= trigger })
	h.reads = slices.DeleteFunc(h.reads, func(r heldRead) bool {
		if r.trigger > trigger {
			return false
		}
		r.Answer.Epoch = number
		answers = append(answers, r.Reply)
		return true
	})
	return answers
}

// has reports whether both a trigger and a manifest are known to be committed.
func (h *History) has(trigger, number uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.trigger >= trigger && h.number >= number
}

// before rolls entries back from the last seal to the last commit and returns its manifest number.
// It returns false if the backend does not know an earlier value.
func (h *History) before(entries []statestore.Entry) (number uint64, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, epoch := range slices.Backward(h.epochs) {
		for i := range entries {
			if e := &entries[i]; statestore.Changed(epoch.delta.Blocks, e) {
				if epoch.delta.Before == nil || !epoch.delta.Before(e) {
					return 0, false
				}
				e.Value = bytes.Clone(e.Value)
			}
		}
	}
	return h.number, true
}

// hold keeps a response until the last epoch that changed entries commits. If there is no such
// epoch, it returns the last manifest number and false.
func (h *History) hold(entries []statestore.Entry, answer output.Reply) (number uint64, held bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, epoch := range slices.Backward(h.epochs) {
		if slices.ContainsFunc(entries, func(e statestore.Entry) bool { return statestore.Changed(epoch.delta.Blocks, &e) }) {
			h.reads = append(h.reads, heldRead{answer, epoch.trigger})
			return 0, true
		}
	}
	return h.number, false
}
