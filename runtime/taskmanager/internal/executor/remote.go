package executor

import (
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// OpenRemote sets x.Remote if the job has endpoints.
func (x *Executor) OpenRemote(open func(string, *functions.Endpoint) (remote.Client, error), wake chan struct{}) (err error) {
	x.Remote, err = remote.New(remote.Config{
		Scope: x.scope, State: x.state, Queue: x.queue, Host: &remoteHost{x: x}, Open: open, Wake: wake,
	})
	return err
}

// callRemote passes a batch to the dispatcher, which runs it asynchronously.
func (x *Executor) callRemote(b *invocation) error {
	for i := range b.Len {
		if err := x.Remote.Add(&b.Messages[i]); err != nil {
			return err
		}
	}
	return nil
}

// addressRemote rewrites a message to a remote function to its stored address.
func (a *applier) addressRemote(op *effect) {
	p := a.scope.Plan
	if id, known := p.IDs[string(op.Target)]; known && p.Functions[id].Module >= 0 {
		return
	}
	target, key := p.Job.StoredAddress(string(op.Target), op.Key)
	op.Target, op.Key = []byte(target), key
}

// remoteHost gives remote functions' effects the same checks and handling as those of guests.
type remoteHost struct {
	x     *Executor
	batch invocation // scratch
}

func (h *remoteHost) Duplicate(m *functions.Message) (bool, error) {
	h.batch.Reset()
	return h.x.deduplicate(h.batch.Messages[:h.batch.Len], m)
}

func (h *remoteHost) Check(function uint16, ops []abi.Op) error {
	a := &h.x.applier
	a.effects, a.targets = a.effects[:0], targetCache{}
	for i := range ops {
		a.effects = append(a.effects, effect{Op: ops[i]})
		if err := a.checkOp(&a.scope.Plan.Functions[function], &a.effects[i]); err != nil {
			return err
		}
	}
	return nil
}

// Apply attributes all effects to the last message, because the protocol merges those of a batch.
func (h *remoteHost) Apply(messages []functions.Message, writes []statestore.Entry) error {
	return h.recordRemote(&messages[len(messages)-1], len(messages), func() error { return h.apply(messages, writes) })
}

func (h *remoteHost) apply(messages []functions.Message, writes []statestore.Entry) error {
	x, a, last := h.x, &h.x.applier, &messages[len(messages)-1]
	x.scope.Expose()
	x.scope.Stats.Invocations.Add(uint64(len(messages)))
	x.meter.CalledRemote(last.Target, len(messages))
	x.timers.Recycle()
	if mark := (firings.Chains{Scope: x.scope}).Inherited(last); mark.Stage != window.Unmarked {
		discards, err := a.screen(last, 0, mark, len(writes) > 0)
		if err != nil {
			return err
		}
		if discards {
			writes = nil
		}
	}
	a.writes = append(a.writes[:0], writes...)
	h.batch.Reset()
	h.batch.Add(last, functions.Hash(last.Key))
	x.scope.Load.Called(&h.batch.Batch, 0)
	a.links = a.links[:0]
	a.link(last, a.effects)
	if _, err := a.applyOps(&h.batch, &h.batch.Groups[0]); err != nil {
		return err
	}
	for i := range messages {
		if m := &messages[i]; m.Kind == functions.KindRequest {
			if err := a.answer(m, router.Answer{Status: http.StatusNoContent}); err != nil {
				return err
			}
		}
	}
	return a.write()
}

func (h *remoteHost) Retrying(m *functions.Message, cause string) {
	x := h.x
	x.scope.Stats.Failures.Add(1)
	x.meter.Failed(m.Target)
	x.logFailure(abi.LogWarn, m, "failed, will retry", cause)
	function, key := functions.UserAddress(x.scope.Plan.Functions[m.Target].Name, m.Key)
	x.output.LogFailure("remote call failed; retrying", "address", output.Truncate(function.String()+"/"+string(key)), "cause", output.Truncate(cause))
}

func (h *remoteHost) DeadLetter(m *functions.Message, cause string) error {
	h.x.applier.fuel = 0
	return h.recordRemote(m, 1, func() error { return h.x.failAttempt(m, cause, true) })
}
