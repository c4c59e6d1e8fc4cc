package weirtest

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/sdk/workflow"
)

// A replay checks all earlier steps. A short journal is replayed several times after each message,
// because the order of a small map often repeats. A long one is replayed at intervals and at its end.
const shortJournal, shortReplays, replayInterval = 32, 16, 256

// workflows holds the runs of a Harness.
type workflows struct {
	runs    map[weir.Address]*runHost
	calls   []functionCall
	waiters map[string]func(result *abi.Record) // by return address
	random  *rand.Rand
}

// Run describes a workflow run.
type Run struct {
	Status     string // running, paused, completed, failed or cancelled; pending if it does not exist
	Version    int
	Error      string   // why it is paused, failed or was cancelled
	WaitingFor []string // such as "signal approved", "call shop/item#reserve" or "sleep"
	Value               // the result
}

// Run returns the current state of a workflow run. Start one with [Harness.Invoke], whose Outcome is
// Held until the run ends.
//
// The harness replays runs as they advance, and fails the test if they make different steps. An
// error that a server would retry pauses the run at once, and appears in [Harness.Failures].
func (h *Harness) Run(workflowType, key string) Run {
	h.t.Helper()
	m := h.runHost(workflowType, key).load()
	r := Run{m.Run.Status.String(), int(m.Run.Version), cmp.Or(m.Run.Cause, string(m.Run.Result.Aux)), nil, Value{m.Run.Result.Value}}
	for _, p := range m.Run.Open {
		kind, name := p.Describe()
		r.WaitingFor = append(r.WaitingFor, strings.TrimSpace(kind+" "+name))
	}
	return r
}

// Signal sends a signal to a run, and then delivers all resulting messages.
func (h *Harness) Signal(workflowType, key, name string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.Invoke(workflowType+"#signal."+name, key, value, headers...)
}

// Update sends an update to a run. The Outcome is Held until its handler returns.
func (h *Harness) Update(workflowType, key, name string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.Invoke(workflowType+"#update."+name, key, value, headers...)
}

// Query returns a run's answer to a query.
func (h *Harness) Query(workflowType, key, name string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.Invoke(workflowType+"#query."+name, key, value, headers...)
}

// Cancel cancels a run. [Harness.Invoke] reaches the other handlers of a workflow, such as "#resume".
func (h *Harness) Cancel(workflowType, key string) *Outcome {
	h.t.Helper()
	return h.Invoke(workflowType+"#cancel", key, nil)
}

// StartVersion is like [Harness.Invoke], but starts the run with an older version of its workflow.
func (h *Harness) StartVersion(workflowType, key string, version int, input any) *Outcome {
	h.t.Helper()
	h.runHost(workflowType, key).startVersion = uint32(version)
	return h.Invoke(workflowType, key, input)
}

func (h *Harness) isWorkflow(function string) bool {
	i := h.index(function)
	return i >= 0 && h.functions[i].Workflow != nil
}

func (h *Harness) runHost(function, key string) *runHost {
	h.t.Helper()
	if !h.isWorkflow(function) {
		h.t.Fatalf("weirtest: no workflow %q is registered", function)
	}
	w, address := &h.workflows, weir.Address{Type: function, Key: key}
	if w.runs == nil {
		w.runs, w.waiters, w.random = map[weir.Address]*runHost{}, map[string]func(*abi.Record){}, rand.New(rand.NewPCG(h.seed, 0))
		h.t.Cleanup(h.guest.Close)
	}
	if w.runs[address] == nil {
		w.runs[address] = &runHost{h: h, address: address, values: map[workflow.ID]runValue{}, updates: map[int64][]byte{}}
	}
	return w.runs[address]
}

// workflowAccess returns the access level of a workflow's handler, or "" if there is none.
func workflowAccess(handler string) string {
	kind, name, _ := strings.Cut(handler, ".")
	if handler == "status" || kind == "query" && abi.ValidSignal(name) {
		return abi.AccessRead
	}
	if (kind == "signal" || kind == "update") && abi.ValidSignal(name) || slices.Contains([]string{"result", "cancel", "interrupt", "kill", "resume"}, handler) {
		return abi.AccessWrite
	}
	return ""
}

// advanceRun handles a message to a workflow.
func (h *Harness) advanceRun(in *message) {
	h.t.Helper()
	host := h.runHost(in.function, in.key)
	m := host.load()
	if host.startVersion != 0 {
		m.Config.Versions, host.startVersion = []uint32{host.startVersion}, 0
	}
	if in.event != nil {
		in.event(m)
	} else if err := h.admit(m, in); err != nil {
		h.failures = append(h.failures, Failure{in.function, in.key, abi.CodeError, err.Error()})
		if in.root != nil {
			*in.root = Outcome{Failure: new(h.failures[len(h.failures)-1]), Status: refusalStatus(err)}
		}
	}
	guest := h.workflowGuest(in)
	before := m.Run
	host.eventTime = m.Run.EventTime
	m.Drive(guest)
	m.Save()
	if m.Run.Status == workflow.Paused && before.Status != workflow.Paused {
		h.reportPause(in, m.Run.Cause)
	}
	replays := 0
	switch n := m.Run.Entries; {
	case n == before.Entries:
	case n <= shortJournal:
		replays = shortReplays
	case m.Run.Status.Finished() || n/replayInterval != before.Entries/replayInterval:
		replays = 1
	}
	for range replays {
		if err := workflow.Replay(&m.Run, h.journal(m), guest); err != nil {
			h.reportPause(in, err.Error())
		}
	}
}

func (h *Harness) workflowGuest(in *message) workflow.Guest {
	h.maps.begin(in, nil)
	return workflow.Invoke(h.runBatch, uint16(h.index(in.function)), []byte(in.key), h.now.UnixMilli())
}

func (h *Harness) reportPause(in *message, cause string) {
	h.t.Helper()
	f := Failure{in.function, in.key, abi.CodeError, cause}
	h.failures = append(h.failures, f)
	switch {
	case strings.HasPrefix(cause, "diverged"):
		h.t.Fatalf("weirtest: %v\nA workflow must make the same steps on every replay. Check for map iteration and package variables. "+
			"In go test, only Workflow.Now, Rand and UUID are stable sources of time and randomness.", &f)
	case strings.Contains(cause, ": panic: "):
		h.t.Fatalf("weirtest: %v", &f)
	}
	h.t.Log("weirtest: run paused: " + f.Error())
}

func (h *Harness) journal(m *workflow.Machine) []workflow.Entry {
	journal, err := workflow.ReadJournal(&m.Run, m.Host.Get)
	if err != nil {
		h.t.Fatalf("weirtest: read journal: %v", err)
	}
	return journal
}

// admit passes a message to one of the handlers that every workflow has.
func (h *Harness) admit(m *workflow.Machine, in *message) error {
	value, ext := in.abi.Value, in.abi.Ext
	if len(in.abi.Type) > 0 {
		ext = abi.AppendExt(slices.Clip(ext), abi.TagType, in.abi.Type)
	}
	if in.root != nil {
		in.root.Status = 202
	}
	switch handler, name, _ := strings.Cut(string(abi.PseudoHeader(ext, abi.HeaderHandler)), "."); handler {
	case "":
		start, conflicts := m.Start, m.Run.Conflicts
		if in.caller != "" && h.runHost(string(in.abi.SenderType), string(in.abi.SenderKey)).load().Run.Edition.RestartsChildren() {
			start = m.StartNew
		}
		_, err := start(value, ext, h.awaitResult(in), in.abi.Time)
		if m.Run.Conflicts > conflicts && in.mark.Stage.Replaces() {
			return window.RefusedStart(h.functions[in.mark.From].Type, in.function)
		}
		return err
	case "result":
		return m.Attach(h.awaitResult(in))
	case "status":
		in.root.respond(&abi.Op{Value: h.encode(statusOf(&m.Run))})
		return m.Attach(nil)
	case "cancel", "interrupt":
		return m.Cancel(string(value), handler == "interrupt")
	case "kill":
		return m.Kill(string(value))
	case "resume":
		return m.Resume()
	case "update":
		update, err := m.Update(name, value, ext, workflow.MaxSignals, workflow.MaxSignalBytes)
		if err == nil {
			h.runHost(in.function, in.key).updates[update] = h.awaitResult(in)
		}
		return err
	case "query":
		result, err := m.Query(new(workflow.Reader), h.workflowGuest(in), name, value, ext)
		if err == nil {
			m.Host.Notify(h.awaitResult(in), result)
		}
		return err
	default:
		return m.Signal(name, value, ext)
	}
}

// awaitResult holds a message's outcome until the run or its handler ends, and returns its return address.
func (h *Harness) awaitResult(in *message) []byte {
	out := in.root
	if out == nil || in.abi.Kind == abi.KindIngress {
		return nil
	}
	h.ids++
	address := cmp.Or(in.caller, stepAddress(h.ids, 0))
	out.Held, out.Status = true, 0
	h.workflows.waiters[address] = func(result *abi.Record) {
		if result.Flags&abi.FlagFailed == 0 {
			out.respond(&abi.Op{Value: bytes.Clone(result.Value), Ext: result.Ext})
			return
		}
		*out = Outcome{Status: int(result.Status), Failure: &Failure{in.function, in.key, abi.CodeError, string(result.Aux)}}
		if in.caller != "" && abi.PseudoHeader(result.Ext, abi.HeaderUnknown) != nil {
			out.Headers = []Header{unknownHeader}
		}
		if result.Flags&abi.FlagCancelled != 0 && in.caller == "" {
			out.Status = 409
		}
	}
	return []byte(address)
}

func statusOf(run *workflow.Run) map[string]any {
	open := []map[string]any{}
	for _, p := range run.Open {
		kind, name := p.Describe()
		open = append(open, map[string]any{"step": p.Step, "kind": kind, "name": name})
	}
	return map[string]any{
		"status": run.Status.String(), "version": run.Version, "steps": run.Steps, "started": run.Started, "updated": run.Updated, "waitingFor": open,
	}
}

func refusalStatus(err error) int {
	switch {
	case errors.Is(err, workflow.ErrNotFound):
		return 404
	case errors.Is(err, workflow.ErrFull):
		return 429
	case errors.Is(err, workflow.ErrTooLarge):
		return 413
	}
	return 409
}
