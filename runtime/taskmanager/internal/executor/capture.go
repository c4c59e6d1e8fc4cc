package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
)

// mustCapture reports whether a batch has a message to capture that is not being recorded yet.
func mustCapture(x *Executor, b *invocation) bool {
	return x.applier.captured == nil && x.Capture.Wants(&b.Batch, x.scope.Steady)
}

// callCaptured is call for a batch with a message to capture. That message must run alone, because
// a guest returns only the final state of each group.
func callCaptured(x *Executor, module int, b *invocation) error {
	if b.Len > 1 {
		x.leaveAll(b)
		return nil
	}
	return recordCall(x, &b.Messages[0], 0, func() error { return x.call(module, b) })
}

// recordRemote calls apply, which handles the outcome of a remote call of n messages that end with
// m, and records it if m is watched.
func (h *remoteHost) recordRemote(m *functions.Message, n int, apply func() error) error {
	if h.x.Capture.Active() {
		h.batch.Reset()
		if h.batch.Add(m, functions.Hash(m.Key)); mustCapture(h.x, &h.batch) {
			return recordCall(h.x, m, n, apply)
		}
	}
	return apply()
}

// recordCall records everything that run does as the invocation of m.
func recordCall(x *Executor, m *functions.Message, batch int, run func() error) error {
	record, log := capture.Begin(x.scope, x.state, m, batch), x.runner.log
	if write := log.write; write != nil {
		log.write = func(level int, line []byte) {
			record.Log(level, line)
			write(level, line)
		}
		defer func() { log.write = write }()
	}
	x.applier.captured = record
	defer func() { x.applier.captured = nil }()
	if err := run(); err != nil {
		return err
	}
	if err := record.States(nil); err != nil { // if the guest trapped, nothing was written
		return err
	}
	x.Capture.Add(m, record)
	return nil
}

// write applies the staged state writes.
func (a *applier) write() error {
	if err := a.captured.States(a.writes); err != nil {
		return err
	}
	return a.state.Write(a.writes)
}
