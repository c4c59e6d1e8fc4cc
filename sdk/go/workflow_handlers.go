package weir

import (
	"cmp"
	"errors"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Sender describes the signal, update or query that a handler has received.
type Sender struct {
	payload
	handled bool
}

// Sender returns the sender of the calling handler's message. Elsewhere, it returns that of the run's input.
func (wf *Workflow) Sender() *Sender {
	if wf.run.enter() && wf.run.running.sender != nil {
		return wf.run.running.sender
	}
	return &Sender{payload: wf.run.start}
}

// Header returns the message's first header with this lower-case name.
func (s *Sender) Header(name string) (value []byte, ok bool) { return s.header(name) }

// Query returns the first value of a query parameter of the request, or "".
func (s *Sender) Query(name string) string {
	return queryValue(string(abi.PseudoHeader(s.ext, abi.HeaderQuery)), name)
}

// RawClaims returns the claims of the end user who sent the message, if any; see [Claims].
func (s *Sender) RawClaims() []byte { return abi.PseudoHeader(s.ext, abi.HeaderClaims) }

// OnSignal runs fn as a new branch for each signal with this name, from the run's next wait until its
// body succeeds or the run ends. An error from fn is handled as if the body had returned it. A signal
// that is not a T is skipped with a warning. It needs edition 2.
func OnSignal[T any](wf *Workflow, name string, fn func(T) error) {
	r := &wf.run
	r.register("OnSignal", name, func(s *Sender) {
		value, err := decodeValue[T](r, &s.payload)
		if err != nil {
			r.warn("[weir:unread-signal] the handler of signal " + quoted(name) + " skipped a value that does not decode: " + err.Error())
		} else if err := fn(value); err != nil && (!r.stopped || !errors.Is(err, ErrCancelled)) {
			r.finish(nil, err)
		}
	})
}

// OnUpdate is like [OnSignal] for the handler "update.NAME", whose sender gets the result of fn. An
// error fails only the update, and does not undo what fn has done.
func OnUpdate[In, Out any](wf *Workflow, name string, fn func(In) (Out, error)) {
	r := &wf.run
	r.register("OnUpdate", abi.UpdatePrefix+name, func(s *Sender) {
		update := r.arrival
		answer := answerWith(r, s, fn)
		answer.Time = update
		r.write(&answer)
	})
}

// OnQuery makes fn answer the read handler "query.NAME", even after the run has finished. fn runs on a
// copy of the run, and cannot make steps. It needs edition 2.
func OnQuery[In, Out any](wf *Workflow, name string, fn func(In) (Out, error)) {
	r := &wf.run
	if !r.enterEdition2("OnQuery") {
		return
	}
	if !abi.ValidSignal(name) {
		r.misuse("query name " + quoted(name) + " must have 1 to 200 letters, digits, '.', '_' or '-'")
	}
	if r.queries == nil {
		r.queries = map[string]func(*Sender) abi.Record{}
	}
	r.queries[name] = func(s *Sender) abi.Record { return answerWith(r, s, fn) }
}

// HandlersFinished reports whether no signal or update handler is running.
func (wf *Workflow) HandlersFinished() bool { return wf.run.handling == 0 }

func answerWith[In, Out any](r *workflowRun, s *Sender, fn func(In) (Out, error)) abi.Record {
	input, err := decodeValue[In](r, &s.payload)
	if err != nil {
		return failedAnswer(400, "invalid input: "+err.Error())
	}
	output, err := fn(input)
	if err != nil {
		failure := r.failure(err)
		return failedAnswer(cmp.Or(failure.Status, 500), view(failure.Aux))
	}
	answer := abi.Record{Kind: abi.RecordAnswer}
	r.encodeResult(&answer, output)
	return answer
}

func failedAnswer(status uint16, text string) abi.Record {
	return abi.Record{Kind: abi.RecordAnswer, Flags: abi.FlagFailed, Status: status, Aux: bytesOf(text)}
}

func (r *workflowRun) register(api, name string, handler func(*Sender)) {
	if r.enterEdition2(api) {
		r.registered = true
		r.listen(name, handler)
	}
}

func (r *workflowRun) listen(name string, handler func(*Sender)) {
	r.dropAll(func(p *pending) bool { return p.handler != nil && p.name == name })
	r.number(&abi.Record{Kind: abi.RecordWait, Flags: abi.FlagEndless, Name: bytesOf(name)})
	r.open = append(r.open, &pending{kind: abi.RecordWait, name: name, step: r.steps, handler: handler})
}

func (r *workflowRun) handle(p *pending, event *abi.Record) {
	s := &Sender{payload: copyPayload(event)}
	r.fork(nil, func() {
		r.running.sender = s
		r.handling++
		p.handler(s)
		r.handling--
		s.handled = true
	})
}

func (r *workflowRun) continuesAfterHandlers() bool {
	return r.ending.Kind == abi.RecordContinue && r.edition.ContinuesAfterHandlers()
}

// awaitsHandler reports whether a running handler has a step that ends without further input, or
// before a continue-as-new, with a signal.
func (r *workflowRun) awaitsHandler() bool {
	signals := r.continuesAfterHandlers()
	return slices.ContainsFunc(r.open, func(p *pending) bool {
		return (p.kind != abi.RecordWait || signals) && !p.endless && p.handler == nil && p.maker.sender != nil && !p.maker.sender.handled
	})
}

// query answers a query. An error discards this copy of the run.
func (r *workflowRun) query(event *abi.Record) error {
	answer := failedAnswer(404, "the run has no handler for query "+quoted(string(event.Name)))
	if fn := r.queries[string(event.Name)]; fn != nil {
		s, steps := &Sender{payload: copyPayload(event)}, r.steps
		r.cache.call.edition = r.edition
		r.fork(nil, func() {
			r.running.sender = s
			answer, s.handled = fn(s), true
		})
		if r.fault == nil && (!s.handled || r.steps != steps) {
			return errors.New("a query cannot make steps or wait; use an update")
		}
	}
	r.write(&answer)
	r.cache.reply, r.reads = append(r.cache.reply, r.reads...), nil
	r.write(&abi.Record{Kind: abi.RecordYield})
	return r.fault
}
