package weir

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Invoke calls a function exactly once, and returns its future reply. function may name a handler,
// as in "shop/item#reserve". If it names a workflow, it starts a child run, and fails with 409 if
// the key has an unfinished one. In edition 1, it gets the result of any run that the key has.
func Invoke[T any](wf *Workflow, function, key string, value any) *Future[T] {
	f := &Future[T]{pending: pending{run: &wf.run, kind: abi.RecordCall, name: function}}
	if wf.run.enter() {
		encoded, _ := encodeValue(wf.run.cache.call, value)
		wf.run.begin(&f.pending, &abi.Record{Name: bytesOf(function), Key: bytesOf(key), Value: encoded})
	}
	return f
}

// Child starts a run of a workflow under a new key, and returns its future result.
func Child[T any](wf *Workflow, workflow string, input any) *Future[T] {
	return Invoke[T](wf, workflow, "", input)
}

// Signal returns the future value of the next signal with this name. Each signal completes one
// future, in order of arrival. A name has 1 to 200 letters, digits, '.', '_' and '-'.
func Signal[T any](wf *Workflow, name string) *Future[T] {
	f := &Future[T]{pending: pending{run: &wf.run, kind: abi.RecordWait, name: name}}
	if wf.run.enter() {
		wf.run.arm(&f.pending)
	}
	return f
}

// Timer returns a future that completes after d, rounded up to a millisecond.
func (wf *Workflow) Timer(d time.Duration) *Future[struct{}] {
	f := &Future[struct{}]{pending: pending{run: &wf.run, kind: abi.RecordSleep, name: "sleep", at: wf.run.now + ceilMillis(d)}}
	if wf.run.enter() {
		wf.run.arm(&f.pending)
	}
	return f
}

func ceilMillis(d time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return int64((d-1)/time.Millisecond) + 1
}

// Sleep waits for d. It returns an error only if the run is cancelled.
func (wf *Workflow) Sleep(d time.Duration) error {
	_, err := wf.Timer(d).Get()
	return err
}

// Request calls a service as [Client.Call] does, but r must have no Handler. Any final response is
// a result, so check [Result.OK]. The future fails only if Weir gave up; see [ErrOutcomeUnknown].
// Each request has a new Idempotency-Key, unless r.Header has one.
func (wf *Workflow) Request(service Client, r Request) *Future[Result] {
	f := &Future[Result]{pending: pending{run: &wf.run, kind: abi.RecordRequest, name: service.id}, value: Result{Tag: r.Tag}}
	if !wf.run.enter() {
		return f
	}
	if r.Stream {
		wf.run.misuse("a workflow reads a response in parts with Workflow.Stream, not Workflow.Request")
	}
	command := wf.run.requestCommand(service.id, &r)
	wf.run.begin(&f.pending, &command)
	return f
}

func (r *workflowRun) requestCommand(service string, req *Request) abi.Record {
	if req.Handler != "" {
		r.misuse("a workflow's request has no Handler; call Get on the future instead")
	}
	value, ext := encodeHTTP(r.cache.call, req.Header, req.Body, req.JSON)
	return abi.Record{Name: bytesOf(service), Key: bytesOf(req.Path), Aux: bytesOf(cmp.Or(req.Method, "POST")), Value: value, Ext: ext}
}

// Send sends a message exactly once, without waiting. A message to a workflow starts an independent
// run, and one to its handler "#cancel" cancels it.
func (wf *Workflow) Send(function, key string, value any) { wf.SendAfter(0, function, key, value) }

// SendAfter is like Send, but delays the message. It is delivered even if the run has ended.
func (wf *Workflow) SendAfter(d time.Duration, function, key string, value any) {
	if wf.run.enter() {
		encoded, _ := encodeValue(wf.run.cache.call, value)
		wf.run.step(&abi.Record{Kind: abi.RecordSend, Name: bytesOf(function), Key: bytesOf(key), Value: encoded, Time: ceilMillis(d)})
	}
}

// SendSignal sends a signal to another run; see [Call.SendSignal].
func (wf *Workflow) SendSignal(workflow, key, name string, value any) {
	wf.Send(workflow+signalHandler+name, key, value)
}

// Emit writes a record to the default topic of an egress.
func (wf *Workflow) Emit(egress, key string, value any) {
	wf.EmitRecord(egress, WorkflowRecord{Key: key, Value: value})
}

// WorkflowRecord is an output record of a workflow. Its fields correspond to the methods of [Record].
type WorkflowRecord struct {
	Topic, Key string
	Value      any
	Header     Header
	Timestamp  time.Time
	Tombstone  bool // write a null value instead of Value
}

// EmitRecord is like Emit, with all of a record's fields.
func (wf *Workflow) EmitRecord(egress string, r WorkflowRecord) {
	if !wf.run.enter() {
		return
	}
	c := wf.run.cache.call
	command := abi.Record{Kind: abi.RecordEmit, Name: bytesOf(egress), Key: bytesOf(r.Key), Aux: bytesOf(r.Topic)}
	_, command.Ext = encodeHTTP(c, r.Header, nil, nil)
	if millis := r.Timestamp.UnixMilli(); millis >= 0 {
		command.Ext = abi.AppendExt(command.Ext, abi.TagTimestamp, binary.LittleEndian.AppendUint64(nil, uint64(millis)))
	} else if !r.Timestamp.IsZero() {
		c.fail(errTimestamp)
	}
	if r.Key == "" {
		command.Flags |= abi.NoKey
	}
	if r.Tombstone {
		command.Flags |= abi.NoValue
	} else {
		command.Value, _ = encodeValue(c, r.Value)
	}
	wf.run.step(&command)
}

// ContinueAsNew returns an error that the body must return. The run then restarts with this input,
// an empty journal and the highest version. Unread signals and waiting callers carry over.
//
// The run first waits for its running handlers. If it has handlers, pass a func() any that returns the
// input, which is called after they have finished.
func (wf *Workflow) ContinueAsNew(input any) error {
	wf.run.continuing = true
	return &continuation{input}
}

type continuation struct{ input any }

func (*continuation) Error() string { return "continue as new" }
