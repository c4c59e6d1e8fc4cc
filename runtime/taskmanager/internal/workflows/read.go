package workflows

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/items"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// maxReaders bounds Driver.readers. The guests cache no more runs than this.
const maxReaders = 1024

// reader is what a task remembers between the queries of a run.
type reader struct {
	workflow.Reader
	trial trial
}

// Read answers a read-only request for a run's status, or a query.
func (d *Driver) Read(m *functions.Message) (router.Answer, error) {
	d.memory.Recycle()
	d.input.Reset()
	d.input.Add(m, functions.Hash(m.Key))
	if err := d.load(&d.input); err != nil {
		return router.Answer{}, err
	}
	r := &d.runs[0]
	defer r.release()
	answer := r.read(m)
	return answer, d.err
}

func (r *run) read(m *functions.Message) router.Answer {
	d, id := r.driver, r.hash+uint64(m.Target)
	_, query := functions.SplitWorkflowHandler(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)))
	if query == "" {
		return d.status(m, &r.machine.Run)
	}
	if r.machine.Run.Erased() {
		return held.Gone
	}
	if d.readers == nil || len(d.readers) > maxReaders {
		d.readers = map[uint64]reader{}
	}
	reader := d.readers[id]
	defer func() { d.readers[id] = reader }()
	c, delay, err := r.codeForQuery(&reader.trial)
	if err != nil {
		return answerOf(&abi.Record{Kind: abi.RecordAnswer, Flags: abi.FlagFailed, Status: http.StatusInternalServerError, Aux: []byte(err.Error())})
	}
	if delay > 0 || c.RunCode != nil && r.machine.Run.Suspended() && len(r.machine.Run.Inbox) > 0 { // earlier signals go first
		return problem(http.StatusServiceUnavailable, items.Loading, "the run's code is being loaded", "repeat the query")
	}
	result, err := r.machine.Query(&reader.Reader, r.guest(c), query, m.Value, appendVisible(nil, m.Ext))
	if err == nil {
		_, err = r.Check(result)
		d.effects.Discard()
	}
	if err != nil {
		return d.refusal(m, err)
	}
	return answerOf(result)
}

// answerQuery answers a query of the batch. If the run's code is not loaded, a client repeats its
// request, and a step's call is delivered again.
func (r *run) answerQuery(m *functions.Message) error {
	d, answer := r.driver, r.read(m)
	if held.Caller(m) == nil || !items.IsLoading(&answer) {
		d.effects.Writer = r.writer()
		return d.reply(m, answer)
	}
	ext := functions.AppendExt(identity.Inherit(appendVisible(nil, m.Ext), m.Ext), tags.Caller, held.Caller(m))
	d.effects.Writes = append(d.effects.Writes, d.Timers.Schedule(r.group, &timers.Delayed{Due: d.Scope.Now + items.LoadingMillis, Message: functions.Message{
		Target: m.Target, Key: m.Key, Sender: m.Target, SenderKey: m.Key, Kind: functions.KindSend, Time: m.Time, Value: m.Value,
		Ext: abi.AppendHeader(ext, abi.HeaderHandler, abi.PseudoHeader(m.Ext, abi.HeaderHandler)),
	}}))
	return nil
}

// guest runs the run's activations one at a time.
func (r *run) guest(c code) workflow.Guest {
	return func(activation []byte) ([]byte, error) {
		d := r.driver
		d.call.Reset()
		d.use(c)
		r.addActivation(activation)
		d.err = errors.Join(d.err, d.guest.Run(r.function.Module, &d.call, nil))
		if err := cmp.Or(d.err, d.call.Trap); err != nil {
			return nil, err
		}
		return workflow.NextReply(&d.call.Result)
	}
}

// status omits payloads and causes, because end users may read it.
func (d *Driver) status(m *functions.Message, head *workflow.Run) router.Answer {
	if head.Status == workflow.NotStarted {
		return d.refusal(m, workflow.ErrNotFound)
	}
	open := make([]map[string]any, len(head.Open))
	for i, p := range head.Open {
		kind, name := p.Describe()
		open[i] = map[string]any{"step": p.Step, "kind": kind, "name": name}
	}
	body, err := json.Marshal(map[string]any{
		"status": head.Status.String(), "version": head.Version, "steps": head.Steps, "started": head.Started, "updated": head.Updated, "waitingFor": open,
		"cancelRequested": head.Cancelled,
	})
	if err != nil {
		panic("workflows: encode status: " + err.Error()) // only strings and numbers
	}
	return router.Answer{Status: http.StatusOK, Body: body, Header: [][2]string{{"content-type", "application/json"}}}
}
