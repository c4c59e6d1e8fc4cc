package workflows

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

var (
	accepted    = router.Answer{Status: http.StatusAccepted}
	resultToken = []byte("result") // under which requests wait for a run
)

// receive passes one message to the machine.
func (r *run) receive(m *functions.Message) (err error) {
	if isNotice(m) {
		r.receiveNotice(m)
		return nil
	}
	d, machine := r.driver, &r.machine
	r.message, r.input = *m, m
	r.message.Kind = functions.KindSend
	if request := functions.Ext(m.Ext, tags.Repair); request != nil {
		return r.repair(m, request)
	}
	r.dryRun = false
	if step := functions.Ext(m.Ext, tags.Step); len(step) == stepresult.TagBytes {
		id, result := stepresult.Parse(m, step)
		if uid := functions.Ext(m.Ext, tags.Callee); uid != nil {
			machine.NoteCallee(id, result.Step, m.Value, string(uid))
			return nil
		}
		switch result.Step {
		case gateStep:
			return r.gate().advance()
		case backlogStep:
			delete(d.backlogged, id)
		case awaitStep:
			r.past.impatient = true
		default:
			d.Calls.Handled(m)
			machine.Resolve(id, result)
		}
		return nil
	}
	if caller := functions.Ext(m.Ext, tags.Cancel); caller != nil {
		machine.CancelFrom(caller)
		return nil
	}
	if key := functions.Ext(m.Ext, tags.Schedule); key != nil {
		return r.gate().fire(m, key)
	}
	d.ext = appendVisible(d.ext[:0], m.Ext)
	switch handler := string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)); handler {
	case "":
		return r.await(m, r.start(m))
	case functions.WorkflowResult:
		return r.await(m, machine.Attach(held.Caller(m)))
	case functions.WorkflowStatus:
		return d.effects.Answer(m, d.status(m, &machine.Run))
	case functions.WorkflowCancel, functions.WorkflowInterrupt:
		err = machine.Cancel(string(m.Value), handler == functions.WorkflowInterrupt)
	case functions.WorkflowKill:
		err = machine.Kill(string(m.Value))
	case functions.WorkflowResume:
		if err = r.resume(); err == nil && held.AwaitsReply(m) && !keyed.Redriven(m) {
			r.resuming = append(r.resuming, m)
			return nil
		}
	default:
		return r.receiveNamed(m, handler)
	}
	if errors.Is(err, workflow.ErrFinished) && !held.AwaitsReply(m) {
		return nil // unlike a late signal, this loses no data
	}
	return r.acknowledge(m, err)
}

// receiveNamed takes a query, an update or a signal, whose visible extensions are in Driver.ext.
func (r *run) receiveNamed(m *functions.Message, handler string) error {
	r.early = true
	defer func() { r.early = false }()
	switch prefix, name := functions.SplitWorkflowHandler(handler); prefix {
	case functions.WorkflowQuery:
		r.querying = append(r.querying, m)
		return nil
	case functions.WorkflowUpdate:
		return r.update(m, name, r.appendIdentity(r.driver.ext, m))
	default:
		return r.acknowledge(m, r.signal(m, name, r.appendIdentity(r.driver.ext, m)))
	}
}

// start returns an error if the run refuses m.
func (r *run) start(m *functions.Message) error {
	d, machine := r.driver, &r.machine
	if joined, err := r.rejoin(m); joined {
		return err
	}
	start, conflicts := machine.Start, machine.Run.Conflicts
	if functions.Ext(m.Ext, tags.NewRun) != nil {
		start = machine.StartNew
		if machine.Run.Status.Finished() {
			r.conclude()
			r.finished = true
		}
	}
	r.seed(m)
	started, err := start(m.Value, d.ext, held.Caller(m), m.Time)
	if started {
		r.finished = false
		machine.Run.Link = d.Tracer.Sent(m, nil) // earlier releases ignore this extension
		r.inherit(m)
		d.Meter.Workflow(m.Target, monitor.RunStarted)
	} else if err == nil {
		err = r.noteDuplicate(machine.Run.Conflicts > conflicts)
	}
	return err
}

// seed prepares the machine for a run that m starts. A child is positional only if its parent is, because
// it may have run before the job kept its input.
func (r *run) seed(m *functions.Message) {
	machine, secret := &r.machine, r.driver.Scope.Secret
	machine.Seed = functions.Ext(m.Ext, tags.Seed)
	machine.Positional = secret != nil && (machine.Seed == nil || functions.Ext(m.Ext, tags.Origin) != nil)
	if secret != nil && machine.Seed == nil {
		machine.Seed = r.driver.Scope.Invocation(m).With("seed").Sign(secret)[:workflow.SeedBytes]
	}
}

// noteDuplicate counts the start of a run that exists, and returns an error if it cannot be ignored.
func (r *run) noteDuplicate(conflict bool) error {
	r.driver.Meter.Workflow(r.message.Target, monitor.RunDuplicate)
	if !conflict {
		return nil
	}
	r.driver.Meter.Workflow(r.message.Target, monitor.RunConflict)
	refused := r.driver.Chains().RefuseStart(&r.message)
	if refused == nil {
		r.warn("start-ignored", "start ignored", "this key already has a run with a different input; use a new key for each run")
	}
	return refused
}

func (r *run) warn(code, outcome, cause string) {
	r.driver.Output.Warn(code, r.function.Name.String(), string(r.message.Key), outcome, cause)
}

func (r *run) Warn(code, text string) { r.warn(code, "workflow", text) }

func (r *run) log(level int, outcome, cause string) {
	r.driver.Output.LogToJob(level, r.function.Name.String(), string(r.message.Key), outcome, cause)
}

// acknowledge responds to m. A refused message whose sender cannot learn that becomes a dead letter.
func (r *run) acknowledge(m *functions.Message, refused error) error {
	d := r.driver
	switch {
	case refused == nil && held.AwaitsReply(m):
		return d.effects.Answer(m, accepted)
	case refused == nil:
		return nil
	case !held.AwaitsReply(m) || keyed.Redriven(m) || inputlog.Acknowledged(m):
		return d.effects.DeadLetter(m, refused.Error())
	}
	return d.reply(m, d.refusal(m, refused))
}

// reply responds without storing the response, so a retry sees the run's later state.
func (d *Driver) reply(m *functions.Message, answer router.Answer) error {
	if m.Kind != functions.KindRequest {
		return d.effects.Answer(m, answer)
	}
	d.Output.Reply(m, answer)
	return nil
}

func (d *Driver) refusal(m *functions.Message, err error) router.Answer {
	detail := fmt.Sprintf("%s, key %.255q: %v", d.Scope.Plan.Functions[m.Target].Name, m.Key, err)
	switch {
	case errors.Is(err, workflow.ErrNotFound):
		return problem(http.StatusNotFound, "workflow-not-found", "no such workflow run", detail)
	case errors.Is(err, workflow.ErrFinished):
		return problem(http.StatusConflict, "workflow-finished", "the workflow run has finished", detail)
	case errors.Is(err, workflow.ErrUnfinished), errors.Is(err, workflow.ErrReplaced):
		return router.Answer{Status: http.StatusConflict, Body: []byte(detail)} // only for a parent
	case errors.Is(err, workflow.ErrNoHandler):
		return answerOf(&abi.Record{Kind: abi.RecordAnswer, Flags: abi.FlagFailed, Status: http.StatusNotFound, Aux: []byte(detail)})
	case errors.Is(err, workflow.ErrFull):
		return problem(http.StatusTooManyRequests, "workflow-full", "the workflow run cannot accept more", detail)
	}
	return problem(http.StatusBadRequest, "request-rejected", "the workflow rejected the request", detail)
}

// await handles a message that starts or attaches to the run. The key makes it idempotent, so only
// redrives, webhooks and other jobs, whose retries can outlast the run, get a stored response.
func (r *run) await(m *functions.Message, refused error) error {
	switch {
	case refused != nil, keyed.Redriven(m), bytes.HasPrefix(functions.Ext(m.Ext, functions.TagIdempotency), []byte(router.WebhookPrefix)):
		return r.acknowledge(m, refused)
	case functions.Ext(m.Ext, functions.TagAsync) != nil && held.FromJob(m):
		return r.acknowledge(m, nil)
	case functions.Ext(m.Ext, functions.TagAsync) != nil:
		return r.driver.reply(m, accepted)
	case m.Kind == functions.KindRequest:
		r.waiting = append(r.waiting, m)
	}
	return nil
}

// respond answers or holds the requests that depend on the turns of this batch.
func (r *run) respond() (err error) {
	d, head := r.driver, &r.machine.Run
	for _, m := range r.resuming {
		answer := accepted
		if head.Status == workflow.Paused {
			detail := head.Cause
			if r.unmoved != nil {
				detail = fmt.Sprintf("the run stays on its earlier code, because %v\n%s", r.unmoved, detail)
			}
			answer = problem(http.StatusConflict, "workflow-paused", "the workflow run paused again", detail)
		}
		err = errors.Join(err, d.reply(m, answer))
	}
	for _, m := range r.querying {
		err = errors.Join(err, r.answerQuery(m))
	}
	for _, m := range r.waiting {
		if held.FromJob(m) {
			err = errors.Join(err, r.respondToJob(m))
			continue
		}
		if head.Status.Finished() {
			answer := answerOf(&head.Result)
			answer.Replayed = r.finished
			d.Output.Reply(m, answer)
			continue
		}
		r.machine.Await()
		d.ext = functions.AppendExt(d.ext[:0], functions.TagCorrelation, functions.Ext(m.Ext, functions.TagCorrelation))
		d.ext = inputlog.AppendAnswerTags(d.ext, m.Ext)
		_, failed := d.State.Hold(&functions.Message{Target: m.Target, Kind: m.Kind, Time: m.Time, Key: m.Key, Ext: d.ext}, held.Link{Token: resultToken})
		err = errors.Join(err, failed)
	}
	if r.finished || !head.Status.Finished() || !head.Awaited {
		return err
	}
	return errors.Join(err, r.complete(resultToken, &head.Result))
}

// respondToJob stores the run's result for another job's call, now or when the run ends.
func (r *run) respondToJob(m *functions.Message) error {
	d, head := r.driver, &r.machine.Run
	if head.Status.Finished() {
		return d.effects.Answer(m, answerOf(&head.Result))
	}
	r.machine.Await()
	if ok, err := d.State.Hold(m, held.Link{Token: resultToken}); ok || err != nil {
		d.Output.Reply(m, held.Pending)
		return err
	}
	return d.effects.Answer(m, d.refusal(m, fmt.Errorf("%w: %d calls of other jobs await it", workflow.ErrFull, keyed.MaxWaiters)))
}
