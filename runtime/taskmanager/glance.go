package taskmanager

import "github.com/weir-run/weir/runtime/internal/wire"

// heard takes notice of a commit in every task here, ahead of the worker's loop. Any goroutine may call it.
func (w *worker) heard(trigger, number uint64) {
	tasks := w.running.Load()
	if tasks == nil {
		return
	}
	for _, t := range *tasks {
		for _, r := range t.history.Commit(trigger, number) {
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
		known, err := t.inspector.ReadCommitted(q, answer)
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
