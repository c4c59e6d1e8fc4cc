package weir

import (
	"errors"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
)

var errNotContinued = errors.New("the workflow called ContinueAsNew, but did not return its error")

const staleInput = "ContinueAsNew got its input while a handler was running, so it may lack that handler's changes; " +
	"pass a function that returns it: wf.ContinueAsNew(func() any { return state })"

// Compensate registers fn to undo earlier steps if the run fails or is cancelled. Compensations run
// after the calls in flight, the latest first, and each in a [Workflow.Shield]. Call withdraw if the steps
// no longer need one. It needs edition 2.
func (wf *Workflow) Compensate(fn func() error) (withdraw func()) {
	if r := &wf.run; r.enterEdition2("Compensate") {
		r.compensations = append(r.compensations, func() error { return wf.Shield(fn) })
	}
	return func() { fn = func() error { return nil } }
}

// finish sets the run's ending to what its body returned, or fails the turn.
func (r *workflowRun) finish(value any, err error) {
	r.ended = !r.edition.ScopesCancellation() && r.shields == 0 && !r.noticed
	next, continues := errors.AsType[*continuation](err)
	command := abi.Record{Kind: abi.RecordReturn}
	switch {
	case continues && r.stopped, err == nil && r.lostOutput:
		command = r.failure(ErrCancelled)
	case continues:
		command.Kind = abi.RecordContinue
		r.setInput(&command, next.input)
	case err != nil:
		command = r.failure(err)
		if command.Status == 0 && r.stopped { // probably the cancellation, formatted with %v
			r.warn("[weir:workflow-cancellation] the cancelled run ended with another error: " + string(command.Aux))
			command = r.failure(ErrCancelled)
		} else if command.Status == 0 && r.fault == nil {
			r.fault = err
		}
	case r.continuing:
		r.fault = errNotContinued
	default:
		r.encodeResult(&command, value)
	}
	if r.ending == nil || r.ending.Kind != abi.RecordFail {
		command.Value = slices.Clone(command.Value)
		r.ending = &command
	}
}

// setInput sets the input of a continue-as-new, or postpones that until the handlers have finished.
func (r *workflowRun) setInput(command *abi.Record, input any) {
	r.nextInput, _ = input.(func() any)
	others := r.handling
	if s := r.running.sender; s != nil && !s.handled { // a handler can continue as new too
		others--
	}
	switch {
	case r.nextInput != nil && r.edition.ScopesCancellation():
		return
	case r.nextInput != nil:
		input = r.nextInput()
	case others > 0 && r.edition.ContinuesAfterHandlers():
		r.fault = errors.New(staleInput)
	case others > 0:
		r.warn("[weir:unfinished-handler] " + staleInput)
	}
	command.Value, _ = encodeValue(r.cache.call, input)
}

// encodeResult sets a command's value, which is valid until another is encoded, and its content type.
func (r *workflowRun) encodeResult(command *abi.Record, value any) {
	var isJSON bool
	command.Value, isJSON = encodeValue(r.cache.call, value)
	if isJSON {
		command.Ext = bytesOf(jsonContentType)
	} else if _, ok := value.(string); ok {
		command.Ext = bytesOf(textContentType)
	}
}

// failure returns the command for an error. Its status is 0 if the error does not end the run.
func (r *workflowRun) failure(err error) abi.Record {
	text := err.Error()
	command := abi.Record{Kind: abi.RecordFail, Aux: bytesOf(text[:min(len(text), maxFailureText)])}
	if errors.Is(err, ErrCancelled) {
		command.Status, command.Flags = abi.StatusCancelled, abi.FlagCancelled
	} else if status := abi.TerminalStatus(failureCode(err)); status != 0 {
		command.Status = uint16(status)
	} else if step, ok := errors.AsType[*CallError](err); ok {
		if command.Status = 500; step.Status >= 400 && step.Status <= 599 {
			command.Status = uint16(step.Status)
		}
	}
	return command
}

// advanceEnding takes the next step toward the end of a blocked run of edition 2. It returns false
// if the run has to wait, or has ended.
func (r *workflowRun) advanceEnding() bool {
	if r.ending == nil {
		if !r.stopped || r.refusals <= maxRefusals && slices.ContainsFunc(r.open, func(p *pending) bool { return p.handler == nil }) {
			return false
		}
		r.warn("[weir:workflow-cancellation] the cancelled run was ended, because its code ignores the cancellation error")
		r.finish(nil, ErrCancelled)
	}
	if r.stopped && r.ending.Kind == abi.RecordContinue { // cancelled while it waited for a handler
		r.finish(nil, ErrCancelled)
	}
	failed := r.ending.Kind == abi.RecordFail
	if r.handling > 0 && r.continuesAfterHandlers() && !r.awaitsHandler() { // only a message may free that handler
		for _, p := range r.closedHandlers {
			r.listen(p.name, p.handler)
		}
		r.closedHandlers = nil
		return false
	}
	r.dropAll(func(p *pending) bool { // a compensation may depend on a signal handler
		closes := p.handler != nil && (!failed || strings.HasPrefix(p.name, abi.UpdatePrefix))
		if closes {
			r.closedHandlers = append(r.closedHandlers, pending{name: p.name, handler: p.handler})
		}
		return closes
	})
	if failed && !r.stopped {
		r.stopped = true
		r.write(&abi.Record{Kind: abi.RecordStop})
		return true
	}
	if r.shields > 0 || r.stopped && r.awaitsCall() || !r.stopped && r.awaitsHandler() {
		return false
	}
	if failed {
		r.dropAll(func(p *pending) bool { return p.kind < abi.RecordSleep && !p.shielded })
	}
	if r.ending.Kind == abi.RecordContinue && r.nextInput != nil {
		r.fork(nil, func() { // for panics and the run's methods
			value, _ := encodeValue(r.cache.call, r.nextInput())
			r.ending.Value, r.nextInput = slices.Clone(value), nil
		})
		if r.nextInput != nil && r.fault == nil {
			r.fault = errors.New("the function of ContinueAsNew must not wait; it can only read variables")
		}
	}
	r.ended = !failed || len(r.compensations) == 0
	if !r.ended {
		r.fork(nil, r.compensate)
	}
	return !r.ended
}

// compensate runs the latest compensation.
func (r *workflowRun) compensate() {
	last := len(r.compensations) - 1
	fn := r.compensations[last]
	r.compensations = r.compensations[:last]
	err := fn()
	if err == nil {
		return
	}
	failure := r.failure(err)
	if failure.Status == 0 {
		r.fault = err
		return
	}
	text := "a compensation failed: " + string(failure.Aux)
	r.warn("[weir:compensation-failed] " + text)
	if len(r.ending.Aux) < maxFailureText {
		r.ending.Aux = []byte(string(r.ending.Aux) + "; " + text)
	}
}

// end writes the last commands, and reports what the run leaves behind.
func (r *workflowRun) end() {
	for _, p := range r.unseen {
		if p.kind == abi.RecordWait {
			r.putBack(p)
		} else {
			r.warn("a weir.Go branch failed, and nothing awaited it: " + p.err.Error())
		}
	}
	if r.noticed && len(r.branches) > 0 {
		r.warn("the cancelled run ended while a branch was waiting; if that branch compensates, use wf.Shield")
	}
	if r.handling > 0 {
		r.warn("[weir:unfinished-handler] the run ended while a handler was waiting; to wait for it, call wf.Condition(wf.HandlersFinished)")
	}
	busy := func(p *pending) bool {
		return (p.kind < abi.RecordSleep || p.shielded) && len(p.waiters) > 0 && !p.lost(0)
	}
	if r.edition.ScopesCancellation() && slices.ContainsFunc(r.open, busy) {
		r.warn("[weir:unfinished-branch] the run ended while a weir.Go branch was at work, so its later steps did not run; call Get on its future")
	}
	r.write(r.ending)
}
