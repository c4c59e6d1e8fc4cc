package jobmanager

import (
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/timeline"
)

type (
	// Timeline is the part of a key's timeline that follows a cursor.
	Timeline = timeline.Timeline
	// Invocation is one committed run of a function.
	Invocation = wire.Invocation
	// KeyAddress is a function and a key.
	KeyAddress = wire.KeyAddress
	// Payload is the start of a value.
	Payload = wire.Payload
	// StateChange is a value before and after an invocation.
	StateChange = wire.StateChange
	// Effect is a message, timer, output record, reply or service call of an invocation.
	Effect = wire.Effect
	// InvocationLog is a line that a function wrote during an invocation.
	InvocationLog = wire.InvocationLog
)

// timelineWait limits a long poll. It is well below the lease of a watch.
const timelineWait = 10 * time.Second

// Timeline starts or prolongs the capture of a key, and returns the invocations after cursor. If
// wait is set and cursor is not empty, it waits for an invocation or for a change of Capturing. It
// does not wake a sleeping job.
func (o observer) Timeline(ctx context.Context, job string, function functions.TypeName, key, cursor string, wait bool) (Timeline, error) {
	a, err := o.address(job, function, key)
	if err != nil {
		return Timeline{}, err
	}
	w, err := o.shared.watches.Open(a.job.uid, a.function.String(), []byte(a.key))
	if err != nil {
		return Timeline{}, status.Error(status.Exhausted, "too-many-watches", "too many keys are being watched", err.Error())
	}
	capturing, deadline := startCapture(ctx, a.job, w), time.Now().Add(timelineWait)
	for wait = wait && cursor != ""; ; {
		t, added := w.Read(cursor)
		if t.Capturing = capturing; !wait || t.Cursor != cursor {
			return t, nil
		}
		select {
		case <-ctx.Done():
			return t, nil
		case <-added:
		case <-time.After(time.Second):
			capturing = startCapture(ctx, a.job, w)
			wait = capturing == t.Capturing && time.Now().Before(deadline)
		}
	}
}

// startCapture passes a watch to the running tasks, and reports whether the next invocation will be
// captured. Tasks that start later get it from taskSet.start.
func startCapture(ctx context.Context, h *jobHandle, w *timeline.Watch) bool {
	r := h.link.current()
	if r == nil {
		return h.holding()
	}
	if w.Confirmed(r.attempt) {
		return true
	}
	answers := h.link.poll(ctx, r, wire.Query{Watch: &w.Request})
	if answers == nil || slices.ContainsFunc(answers, func(a *wire.Answer) bool { return !a.Watching }) {
		return false
	}
	w.Confirm(r.attempt)
	return true
}
