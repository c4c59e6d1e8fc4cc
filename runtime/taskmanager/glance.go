package taskmanager

import (
	"bytes"
	"slices"
	"sync"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// glanceBytes bounds what a glance shows: the task waits while it is copied, and it shares a connection with what keeps a cluster together.
const glanceBytes = 1 << 20

// past is what a task has sealed and nobody has told to be committed, so that the task knows what is committed of its state. The task adds to it, and
// the Manager takes away: the worker's loop, which also hears of commits, may be writing the next epoch.
type past struct {
	mu      sync.Mutex  // guards what follows; a leaf
	epochs  []*snapshot // in their order
	reads   []heldRead
	number  uint64 // of the last manifest that is known to be committed
	trigger uint64 // of its epoch; 0 when that is of another attempt
}

// heldRead is the answer to a read that waits for the commit of an epoch.
type heldRead struct {
	output.Reply
	trigger uint64
}

func (p *past) add(s *snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epochs = append(p.epochs, s)
}

// commit forgets what is committed, ahead of its release, and returns the answers that have waited for it.
func (p *past) commit(trigger, number uint64) (answers []output.Reply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.number, p.trigger = number, trigger
	p.epochs = slices.DeleteFunc(p.epochs, func(s *snapshot) bool { return s.trigger <= trigger })
	p.reads = slices.DeleteFunc(p.reads, func(r heldRead) bool {
		if r.trigger > trigger {
			return false
		}
		r.Answer.Epoch = number
		answers = append(answers, r.Reply)
		return true
	})
	return answers
}

// has says that the epoch of a trigger is known to be committed, and so is a manifest.
func (p *past) has(trigger, number uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.trigger >= trigger && p.number >= number
}

// before takes entries as they were at the last seal back to the last epoch that is committed, and returns the number of its manifest. False when
// somebody does not know what there was.
func (p *past) before(entries []statestore.Entry) (number uint64, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, epoch := range slices.Backward(p.epochs) {
		for i := range entries {
			if e := &entries[i]; statestore.Changed(epoch.delta.Blocks, e) {
				if epoch.delta.Before == nil || !epoch.delta.Before(e) {
					return 0, false
				}
				e.Value = bytes.Clone(e.Value)
			}
		}
	}
	return p.number, true
}

// hold keeps the answer to a read of entries until the epoch is committed that has changed them last; false when that is so already, and the number of the
// last manifest.
func (p *past) hold(entries []statestore.Entry, answer output.Reply) (number uint64, held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, epoch := range slices.Backward(p.epochs) {
		if slices.ContainsFunc(entries, func(e statestore.Entry) bool { return statestore.Changed(epoch.delta.Blocks, &e) }) {
			p.reads = append(p.reads, heldRead{answer, epoch.trigger})
			return 0, true
		}
	}
	return p.number, false
}

// heard takes notice of a commit in every task here, ahead of the worker's loop. Any goroutine may call it.
func (w *worker) heard(trigger, number uint64) {
	tasks := w.running.Load()
	if tasks == nil {
		return
	}
	for _, t := range *tasks {
		for _, r := range t.past.commit(trigger, number) {
			w.manager.front.answer(r.Correlation, r.Answer)
		}
	}
}

// askTask has the task of an address answer a query, past the worker's loop. Any goroutine may call it.
func (w *worker) askTask(q *wire.Query) {
	answer := &wire.Answer{Attempt: w.attempt, ID: q.ID}
	t := w.runningOwner(q.Key)
	switch {
	case q.Since == 0:
		w.queryState(q, answer)
	case t == nil || w.ending.Load():
		answer.Problem = "no task that runs here has this key"
		w.send(answer)
	default:
		t.commands.Put(command{glance: q})
	}
}

// takeGlances answers queries for committed state between two batches: they wait for no commit point, and spare the checkpoint's files, of which a
// read costs a busy job some milliseconds (scenario reads). Maps and lists, which may be long, are left to the files.
func (t *task) takeGlances() error {
	if len(t.glances) == 0 {
		return nil
	}
	read := false
	for i, q := range t.glances {
		t.glances[i] = nil
		answer := &wire.Answer{Attempt: t.worker.attempt, ID: q.ID, Problem: "what is committed of the state is not known here"}
		known, err := t.glance(q, answer)
		if err != nil {
			return err
		}
		read = read || known
		t.worker.send(answer)
	}
	t.glances = t.glances[:0]
	t.yielder.handOver()
	if !read {
		return nil
	}
	return t.state.Trim()
}

// glance answers with the committed state of an address, if it is known. It says whether it has read any.
func (t *task) glance(q *wire.Query, answer *wire.Answer) (read bool, err error) {
	id, ok := t.scope.Plan.IDs[q.Function.String()]
	if !ok {
		return false, nil
	}
	function := &t.scope.Plan.Functions[id]
	if function.Module < 0 || len(function.Maps) > 0 {
		return false, nil
	}
	entries := t.places(function, q.Key)
	read, err = t.state.ReadSealed(t.scope.Now, entries)
	if err != nil || !read || sizeOf(entries) > glanceBytes {
		return read, err
	}
	if number, known := t.past.before(entries); known {
		answer.Problem, answer.Number, answer.State = "", number, valuesOf(function, entries, t.scope.Now)
	}
	return true, nil
}

// valuesOf are copies of what a function has in its places.
func valuesOf(function *plan.Function, entries []statestore.Entry, now int64) []wire.Value {
	values := make([]wire.Value, len(entries))
	for i := range entries {
		e := &entries[i]
		values[i] = wire.Value{Name: function.Specs[i].Name, Type: function.Specs[i].Type}
		if e.Present && (e.Expires == 0 || e.Expires > now) {
			values[i].Present, values[i].Bytes = true, bytes.Clone(e.Value)
		}
	}
	return values
}
