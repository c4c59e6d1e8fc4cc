package workflow_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// host runs one key in memory. It saves and reloads the machine after every input.
type host struct {
	workflow.Machine
	t       testing.TB
	guest   *guests.Guest
	values  map[workflow.ID][]byte
	expires map[workflow.ID]int64
	timers  map[uint32]int64
	effects []string
	keys    []string // of the requests
	aborted []uint32
	warned  []string // the codes
	random  *rand.ChaCha8
	traffic int // bytes read and written
}

type body = func(*guests.Run) abi.Record

func newHost(t testing.TB, code body) *host {
	h := &host{t: t, values: map[workflow.ID][]byte{}, expires: map[workflow.ID]int64{}, timers: map[uint32]int64{}, random: rand.NewChaCha8([32]byte{})}
	h.Machine = workflow.Machine{Host: h, Now: 1_800_000_000_000, Config: workflow.Config{Versions: []uint32{1}}}
	h.deploy(code)
	return h
}

func (h *host) deploy(code body)                  { h.guest = &guests.Guest{Body: code} }
func (h *host) activate(a []byte) ([]byte, error) { return h.guest.Activate("k", a) }
func (h *host) note(format string, args ...any) {
	h.effects = append(h.effects, fmt.Sprintf(format, args...))
}

func (h *host) Get(id workflow.ID) []byte {
	h.traffic += len(h.values[id])
	return h.values[id]
}

func (h *host) Put(id workflow.ID, value []byte, expires int64) {
	if h.values[id], h.expires[id], h.traffic = value, expires, h.traffic+len(value); value == nil {
		delete(h.values, id)
	}
}

func (h *host) Check(c *abi.Record) (bool, error) {
	if string(c.Name) == "missing" {
		return false, errors.New("no such function")
	}
	return string(c.Name) == "child", nil
}

func (h *host) Apply(_ uint64, c *abi.Record) {
	h.note("%s(%s)", c.Name, c.Value)
	if c.Kind == abi.RecordRequest {
		h.keys = append(h.keys, cmp.Or(string(abi.PseudoHeader(c.Ext, "idempotency-key")), h.Run.RequestKey(c)))
	}
}

func (h *host) SetTimer(_ uint64, step uint32, due int64) { h.timers[step] = due }
func (h *host) CancelTimer(step uint32)                   { delete(h.timers, step) }
func (h *host) CancelChild(_ uint64, p *workflow.Pending) { h.note("cancel(%s)", p.Key) }
func (h *host) Notify(caller []byte, r *abi.Record)       { h.note("%s<-%d", caller, r.Status) }
func (h *host) AbortRequest(_ uint64, step uint32)        { h.aborted = append(h.aborted, step) }
func (h *host) Warn(code, _ string)                       { h.warned = append(h.warned, code) }
func (h *host) Random(b []byte)                           { _, _ = h.random.Read(b) }

// then finishes an input that returned err.
func (h *host) then(err error) {
	h.t.Helper()
	h.Drive(h.activate)
	h.Save()
	if err = errors.Join(err, h.Load()); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) start() *host {
	_, err := h.Start([]byte("in"), nil, nil, 77)
	h.then(err)
	return h
}

func (h *host) signal(name, value string) { h.then(h.Signal(name, []byte(value), nil)) }

func (h *host) resolve(step uint32, value string) {
	delete(h.timers, step)
	h.Resolve(h.Run.ID, abi.Record{Step: step, Value: []byte(value)})
	h.then(nil)
}

func (h *host) journal() []workflow.Entry {
	journal, err := workflow.ReadJournal(&h.Run, h.Get)
	if err != nil {
		h.t.Fatal(err)
	}
	return journal
}

// expect checks the start of "status: result or cause", and all effects so far.
func (h *host) expect(state, effects string) {
	h.t.Helper()
	r := &h.Run
	got := fmt.Sprintf("%s: %s%s%s", r.Status, r.Result.Value, r.Result.Aux, r.Cause)
	if !strings.HasPrefix(got, state) || strings.Join(h.effects, " ") != effects {
		h.t.Fatalf("got %q with effects %v; want %q with [%s]", got, h.effects, state, effects)
	}
}

// sequence awaits commands one by one, and returns their results.
func sequence(commands ...abi.Record) body {
	return func(r *guests.Run) abi.Record {
		var all string
		for _, c := range commands {
			result := r.Do(c)
			all += string(result.Value) + string(result.Aux) + ";"
		}
		return guests.Return(all)
	}
}

func call(name string) abi.Record { return guests.Call(name, "key", "") }
