package effects

import (
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// This file keeps invocations from adding data for which there is no room; see quota.Gauge.

// postponeMillis is how often a postponed message runs again without room, because another
// invocation may have changed what it does.
const postponeMillis = 30_000

// TakeRoom reports whether a staged group, whose writes start at index first, may be applied. One
// message may cross the limit, and then only those that do not grow may follow. If a group of a larger
// batch does not fit, its messages must run again one by one.
func (a *Applier) TakeRoom(b *batch.Batch, group, first int) (bool, error) {
	g := &b.Groups[group]
	if m := b.First(g); m.Kind == functions.KindMigrate && g.Count == 1 || a.Scope.Plan.Functions[g.Target].Windows != nil {
		return true, nil // a window must fire to free its state, so only its input is stopped
	}
	bytes := SizeOf(a.Writes[first:]) + a.sentBytes()
	if a.Gauge.Draining() && !hasRequest(b, g) {
		a.Gauge.Spend(bytes + a.inputGrowth(b, g))
		return true, nil
	}
	if !a.Gauge.Fits(bytes) {
		freed, err := a.replacedBytes(b.First(g), first)
		if err != nil {
			return false, err
		}
		broadcast, purges := a.Maps.Unstaged(group)
		bytes += a.inputGrowth(b, g) - freed
		if a.Gauge.Overdrawn() { // a broadcast change may be a deletion
			bytes += int64(broadcast)
		}
		if bytes > 0 && !purges && !a.Gauge.Fits(bytes) && (b.Len > 1 || a.Gauge.Full()) {
			return false, nil
		}
	}
	a.Gauge.Spend(bytes)
	return true, nil
}

func hasRequest(b *batch.Batch, g *batch.Group) bool {
	for at := g.First; at >= 0; at = b.Next[at] {
		if b.Messages[at].Kind == functions.KindRequest {
			return true
		}
	}
	return false
}

// Frees reports whether the staged effects of m, the only message of its batch, remove more than its size.
func (a *Applier) Frees(m *functions.Message) (bool, error) {
	freed, err := a.replacedBytes(m, 0)
	_, purges := a.Maps.Unstaged(0)
	return purges || freed > SizeOf(a.Writes)+a.sentBytes()+int64(len(m.Key)+len(m.Value)), err
}

// SizeOf returns the stored size of entries.
func SizeOf(entries []statestore.Entry) (bytes int64) {
	for i := range entries {
		if e := &entries[i]; e.Present {
			bytes += int64(len(e.Key) + len(e.Value) + quota.EntryBytes)
		}
	}
	return bytes
}

// sentBytes returns the size of the staged messages, timers, service calls and held replies.
func (a *Applier) sentBytes() (bytes int64) {
	for i := range a.staged {
		switch op := &a.staged[i]; op.Kind {
		case abi.Send, abi.Later, abi.At, abi.Request, abi.Hold:
			bytes += int64(len(op.Key) + len(op.Value) + quota.EntryBytes)
		}
	}
	return bytes
}

// replacedBytes returns the size of the entries and timers that the staged effects of m replace.
func (a *Applier) replacedBytes(m *functions.Message, first int) (int64, error) {
	old := slices.Clone(a.Writes[first:])
	for i := range a.staged {
		if op := &a.staged[i]; op.endsTimer() {
			old = append(old, a.Timers.Cancel(a.Scope.GroupOf(m.Key), m.Target, m.Key, op.Topic))
		}
	}
	type name struct {
		state uint16
		key   string
	}
	seen := map[name]bool{}
	old = slices.DeleteFunc(old, func(e statestore.Entry) bool {
		n := name{e.State, string(e.Key)}
		repeated := seen[n]
		seen[n] = true
		return repeated
	})
	var timer timers.Delayed
	var bytes int64
	err := a.State.Probe(a.Scope.Now, old, func(e *statestore.Entry) {
		key, value := e.Key, e.Value
		if e.State == functions.DelayedState && timer.Parse(key, value) == nil { // worth what sentBytes charges for it
			key, value = timer.Message.Key, timer.Message.Value
		}
		bytes += int64(len(key) + len(value) + quota.EntryBytes)
	})
	return bytes, err
}

// inputGrowth returns the effect of a group's messages themselves. One that the job has stored goes
// away, and a request can leave a stored response.
func (a *Applier) inputGrowth(b *batch.Batch, g *batch.Group) (bytes int64) {
	for at := g.First; at >= 0; at = b.Next[at] {
		if m := &b.Messages[at]; a.Scope.Plan.HasOrdered && functions.Ext(m.Ext, tags.InOrder) != nil {
			bytes -= int64(len(m.Key) + len(m.Value) + len(m.Ext) + quota.EntryBytes)
		} else if !IsInput(m) {
			bytes -= int64(len(m.Key) + len(m.Value) + quota.EntryBytes)
		} else if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil && a.Gauge.Overdrawn() {
			bytes++ // so that any deletion outweighs it
		}
	}
	return bytes
}

// IsInput reports whether m is new to the job.
func IsInput(m *functions.Message) bool {
	return m.Kind == functions.KindIngress || m.Kind == functions.KindRequest && !keyed.Redriven(m)
}

// Postpone handles a message that has no room, without using one of its attempts. It refuses a
// request whose client can send it again, and keeps any other message until there is room.
func (t *Task) Postpone(m *functions.Message) {
	t.Gauge.Denied = true
	if first, _ := t.Output.FirstAnswer(m); m.Kind != functions.KindRequest || first.Status != 0 || inputlog.AcceptedAt(m) != 0 {
		f := &t.Scope.Plan.Functions[m.Target]
		t.Queue.Postpone(m, t.Scope.Steady+postponeMillis, f.EventTime != nil || f.Windows != nil || f.Workflow != nil || f.Remote() || t.Scope.KeepsOrder())
		return
	}
	cause := t.Gauge.Shortage(t.Scope.Now)
	problem := &router.Problem{Type: "quota-used-up", Title: "the namespace has exceeded its quota", Status: http.StatusTooManyRequests, Detail: cause.Text}
	if cause.Disk {
		problem = &router.Problem{Type: "disk-used-up", Title: "the installation is out of disk space", Status: http.StatusTooManyRequests,
			Detail: "the request had no effect; retry after an operator has made room"}
	}
	t.Output.Reply(m, router.Answer{Status: problem.Status, Problem: problem})
}
