package jobmanager

import (
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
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

// Timeline returns the invocations of an address, given in its stored form, after cursor.
func (o *observer) Timeline(ctx context.Context, h *master.Handle, function functions.TypeName, key, cursor string, wait bool) (Timeline, error) {
	w, err := o.watches.Open(h.Uid, function.String(), []byte(key))
	if err != nil {
		return Timeline{}, status.Error(status.Exhausted, "too-many-watches", "too many keys are being watched", err.Error())
	}
	capturing, deadline := startCapture(ctx, h, w), time.Now().Add(timelineWait)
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
			capturing = startCapture(ctx, h, w)
			wait = capturing == t.Capturing && time.Now().Before(deadline)
		}
	}
}

// startCapture passes a watch to the running tasks, and reports whether the next invocation will be
// captured. Tasks that start later get it through Watched.
func startCapture(ctx context.Context, h *master.Handle, w *timeline.Watch) bool {
	r := h.Tasks.Route()
	if r == nil {
		return h.Holding()
	}
	if w.Confirmed(r.Attempt) {
		return true
	}
	answers := h.Tasks.Poll(ctx, r, wire.Query{Watch: &w.Request})
	if answers == nil || slices.ContainsFunc(answers, func(a *wire.Answer) bool { return !a.Watching }) {
		return false
	}
	w.Confirm(r.Attempt)
	return true
}
