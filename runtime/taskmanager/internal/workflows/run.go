package workflows

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
)

// readAhead is the number of journal entries in one read, which may be a round trip.
const readAhead = 64

// run is one address of a batch, and the workflow.Host of its machine.
type run struct {
	driver   *Driver
	machine  workflow.Machine
	function *plan.Function
	message  functions.Message  // the cause of effects: the last input, with the run's event time
	input    *functions.Message // the last one, unchanged
	hash     uint64
	group    functions.KeyGroup
	pause    runPause
	past     past

	values    map[workflow.ID][]byte // read or written during this batch
	waiting   []*functions.Message   // requests for the result
	resuming  []*functions.Message   // requests that learn whether the run pauses again
	querying  []*functions.Message   // calls of queries, which must see the signals sent before them
	finished  bool                   // before this batch
	turns     int                    // in this batch
	caughtUp  uint32                 // the length of the journal after the inputs of this batch
	early     bool                   // a result that enters the inbox now ends a sleep before its timer
	activated bool                   // in this batch
	trapped   bool                   // in this batch; the smaller calls that follow must finish the replay
	dryRun    bool                   // this batch has no input but dry runs of repairs
	stopped   inputlog.Stop          // before this batch
	passed    inputlog.Stop          // in this batch
	missed    []missedSleep          // that the last turn has begun
	turn      turn                   // the last one in this batch
	unmoved   error                  // why a resume in this batch has left the run on its code
}

func (r *run) locate(e *statestore.Entry, id workflow.ID) {
	*e = statestore.Entry{Group: r.group, State: r.function.RunState, Hash: r.hash, Key: r.message.Key}
	if id == (workflow.ID{}) {
		return
	}
	d, at := r.driver, len(r.driver.memory)
	d.memory = id.Append(functions.AppendMapEntry(d.memory, e.Key, nil))
	e.State, e.Key = e.State|functions.MapEntries, d.memory[at:]
	e.Hash = functions.Hash(e.Key)
}

// remember copies a value that was read, because the next write to the backend invalidates it.
func (r *run) remember(id workflow.ID, e *statestore.Entry) {
	if _, known := r.values[id]; known {
		return
	}
	var value []byte
	if e.Present {
		value = r.driver.memory.Keep(e.Value)
	}
	r.values[id] = value
}

func (r *run) Get(id workflow.ID) []byte {
	if value, known := r.values[id]; known {
		return value
	}
	d, n := r.driver, uint32(1)
	if id.Kind == workflow.Journal {
		n = min(r.machine.Run.Entries-id.Number, readAhead)
	}
	d.entries = d.entries[:0]
	for i := range n {
		r.locate(scratch.Extend(&d.entries), workflow.ID{Kind: id.Kind, Number: id.Number + i})
	}
	d.err = errors.Join(d.err, d.State.Read(d.Scope.Now, d.entries))
	for i := range n {
		r.remember(workflow.ID{Kind: id.Kind, Number: id.Number + i}, &d.entries[i])
	}
	return r.values[id]
}

func (r *run) Put(id workflow.ID, value []byte, expires int64) {
	if id.Kind == workflow.Journal && id.Number == r.machine.Run.Entries && value != nil {
		r.beginTurn(value)
	}
	e := scratch.Extend(&r.driver.effects.Writes)
	r.locate(e, id)
	r.values[id], e.Value, e.Present, e.Expires = value, value, value != nil, expires
}

// Check translates a command to the op that a function would use, and stages that.
func (r *run) Check(c *abi.Record) (child bool, err error) {
	d, id := r.driver, r.machine.Run.ID
	op, at := abi.Op{Kind: abi.Send, Target: c.Name, Key: c.Key, Value: c.Value, Ext: c.Ext}, len(d.memory)
	switch c.Kind {
	case abi.RecordCall:
		if child, err = r.checkCallee(c); err != nil {
			return false, fmt.Errorf("call to %.600s: %w", c.Name, err)
		}
		d.memory = stepresult.AppendCaller(d.memory, tags.Caller, &r.message, id, c.Step)
		if child && r.machine.Run.Edition.RestartsChildren() {
			d.memory = functions.AppendExt(d.memory, tags.NewRun, nil)
		}
	case abi.RecordRequest:
		op.Kind, op.Type = abi.Request, c.Aux
		d.memory = stepresult.AppendStep(d.memory, id, c.Step, 0, 0)
	case abi.RecordEmit:
		op.Kind, op.Topic, op.NoKey, op.NoValue = abi.Egress, c.Aux, c.Flags&abi.NoKey != 0, c.Flags&abi.NoValue != 0
	case abi.RecordReturn, abi.RecordAnswer:
		op.Kind = abi.Reply
	default:
		if c.Time > 0 {
			op.Kind, op.Delay = abi.Later, c.Time
		}
	}
	caller := r.function
	if edition := r.machine.Run.Edition; r.listed() != nil && !caller.Edition.Includes(edition) {
		caller = new(*caller)
		caller.Edition = edition
	}
	if err := d.effects.Stage(caller, &op, d.memory[at:]); err != nil || c.Kind != abi.RecordCall && c.Kind != abi.RecordSend {
		return child, err
	}
	return child, r.checkMessage(c)
}

func (r *run) checkCallee(c *abi.Record) (child bool, err error) {
	p := r.driver.Scope.Plan
	name, handler, _ := bytes.Cut(c.Name, []byte("#"))
	id, known := p.IDs[string(name)]
	f := &p.Functions[id]
	if !known || f.Module < 0 || f.Remote() {
		return false, checkRemoteCallee(p.Job, string(name))
	}
	child = f.Workflow != nil && (len(handler) == 0 || string(handler) == functions.WorkflowResult)
	switch {
	case f.Step || f.Windows != nil && len(handler) == 0:
		err = errors.New("steps and windows do not reply; call a function instead")
	case child && id == r.message.Target && bytes.Equal(c.Key, r.message.Key):
		err = errors.New("a run cannot wait for its own result; give the child another key")
	}
	return child, err
}

func checkRemoteCallee(job *functions.Job, function string) error {
	t, err := functions.ParseTypeName(function)
	switch e := job.EndpointFor(t); {
	case err != nil || e == nil:
		return errors.New("no module of the job has this function type")
	case !endpointurl.Replies(e.URL):
		return errors.New("this remote function cannot reply; set replies: true on its endpoint")
	}
	return nil
}

// Apply carries out the next command that Check has staged.
func (r *run) Apply(id uint64, c *abi.Record) {
	d, m := r.driver, &r.message
	for d.effects.Staged()[d.applied].Kind == abi.Reply { // an answer, staged only to be checked
		d.applied++
	}
	op := &d.effects.Staged()[d.applied]
	d.applied++
	r.reach(c.Step)
	if link := r.shareLink(c); link != nil {
		op.Link = link
	}
	op.Link = r.bequeath(r.identify(op.Link, c), c)
	if c.Kind == abi.RecordRequest {
		r.noteRequest(id, c.Step)
	}
	if edition := r.machine.Run.Edition; c.Kind == abi.RecordRequest && edition.StrictOutcomes() {
		op.Ext = outbound.AppendEdition(op.Ext, edition)
		if uid := r.machine.Run.FixedCallee(c.Step); uid != nil {
			op.Ext = outbound.AppendCallee(op.Ext, uid)
		} else {
			r.machine.NoteCallee(id, c.Step, c.Name, d.Calls.Callee(c.Name))
		}
	}
	if c.Kind == abi.RecordSend || c.Kind == abi.RecordCall {
		op.Mark = d.Chains().LeaveWorkflow(m.Target)
	}
	d.effects.Writer = r.writer()
	if err := d.effects.Apply(m, op, m.Time); err != nil {
		d.err = err
	}
}

func (r *run) CancelChild(run uint64, p *workflow.Pending) {
	d, m := r.driver, &r.message
	name, _, _ := bytes.Cut(p.Name, []byte("#"))
	d.effects.Deliver(&functions.Message{
		Target: d.Scope.Plan.IDs[string(name)], Key: p.Key, Sender: m.Target, SenderKey: m.Key, Kind: functions.KindSend, Time: m.Time,
		Ext: stepresult.AppendCaller(d.effects.InheritSent(d.Scope.CatchUp.Inherit(identity.Inherit(nil, m.Ext), m.Ext), m), tags.Cancel, m, run, p.Step),
	})
}

func (r *run) AbortRequest(run uint64, step uint32) {
	d := r.driver
	d.effects.Writes = d.Calls.Abort(d.effects.Writes, r.message.Target, r.message.Key, held.Step{Run: run, Number: step})
}

func (r *run) StopRetries(run uint64, step uint32) {
	r.driver.Calls.StopRetries(r.message.Target, r.message.Key, held.Step{Run: run, Number: step})
}

func (r *run) Notify(caller []byte, result *abi.Record) {
	if r.machine.Run.Status == workflow.Completed {
		r.reach(math.MaxUint32)
	}
	r.driver.effects.Writer = r.writer()
	r.driver.effects.Resolve(&r.message, caller, result)
}

// Random fills b. In a shadow, anything longer than a token is a run's ID and seed, on which the two
// forks must agree.
func (r *run) Random(b []byte) {
	source := r.driver.random
	if r.driver.Scope.Plan.Shadow != nil && len(b) > 8 {
		var seed [32]byte
		binary.LittleEndian.PutUint64(seed[:], r.hash)
		binary.LittleEndian.PutUint64(seed[8:], functions.Hash(r.function.NameBytes))
		binary.LittleEndian.PutUint64(seed[16:], r.machine.Run.ID)
		source = rand.NewChaCha8(seed)
	}
	_, _ = source.Read(b) // never fails
}
