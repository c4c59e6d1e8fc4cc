// Package workflowtrace tests a module against the traces in sdk/testdata/workflow-traces.
package workflowtrace

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// Trace is a script for one run. Each line is an action followed by its expected effects.
type Trace struct {
	Name, Workflow string
	Script         [][]string
}

// The ways in which a trace is run.
const (
	suspended = "suspended"
	replayed  = "replayed"
	repeated  = "repeated"  // the first batch of each action runs twice, as after a full output buffer
	unordered = "unordered" // as a run that started without abi.FeatureOrderedWorkflows
)

// Run runs the shared traces of edition 1, and any that are specific to the module's language.
func Run(t *testing.T, module *wasm.Module, more ...Trace) {
	d := NewDriver(t, module)
	t.Run("draws", d.testDraws)
	for _, trace := range readTraces(t, "traces.json") {
		d.play(t, trace.Trace)
		d.mode = unordered
		t.Run(trace.Name+"/"+d.mode, func(t *testing.T) { d.NewRun(t, trace.Workflow, "run").Play(trace.Script...) })
	}
	d.Play(t, more...)
}

// Play runs traces with suspended runs, with replays, and with repeated batches.
func (d *Driver) Play(t *testing.T, traces ...Trace) {
	for _, trace := range traces {
		d.play(t, trace)
	}
}

func (d *Driver) play(t *testing.T, trace Trace) {
	for _, d.mode = range []string{suspended, replayed, repeated} {
		t.Run(trace.Name+"/"+d.mode, func(t *testing.T) { d.NewRun(t, trace.Workflow, "run").Play(trace.Script...) })
	}
}

// sdkDir returns the relative path of the repository's directory sdk.
func sdkDir(t *testing.T) string {
	for dir := "../sdk"; len(dir) < 40; dir = "../" + dir {
		if _, err := os.Stat(dir + "/testdata/workflow-traces"); err == nil {
			return dir
		}
	}
	t.Fatal("cannot find sdk/testdata/workflow-traces")
	return ""
}

type storedTrace struct {
	Trace
	Program string
}

func readTraces(t *testing.T, file string) (traces []storedTrace) {
	text, err := os.ReadFile(filepath.Join(sdkDir(t), "testdata/workflow-traces", file))
	if err == nil {
		err = json.Unmarshal(text, &traces)
	}
	if err != nil || len(traces) == 0 {
		t.Fatalf("found no traces: %v", err)
	}
	return traces
}

// Driver runs workflows in one instance of a module.
type Driver struct {
	Fuel, MaxFuel int64 // of all batches, and of the most expensive one
	Batches       int

	module   *wasm.Module
	instance *wasm.Instance
	mode     string
	active   *host
}

// NewDriver creates the instance, which is closed with the test.
func NewDriver(t testing.TB, module *wasm.Module) *Driver {
	d := &Driver{module: module}
	var err error
	d.instance, err = module.NewInstance(t.Context(), nil, func(_ int, line []byte) {
		if strings.Contains(string(line), "trace-log") {
			d.active.effect("log")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.instance.Close)
	return d
}

// ScriptedRun is one run, whose calls a script answers.
type ScriptedRun struct {
	t        testing.TB
	driver   *Driver
	function uint16
	key      string
	host     *host
	machine  workflow.Machine
	reader   workflow.Reader
	batches  int // of the current action
}

// NewRun returns a run that has not started.
func (d *Driver) NewRun(t testing.TB, name, key string) *ScriptedRun {
	i := slices.IndexFunc(d.module.Functions(), func(f functions.FunctionSpec) bool { return f.Type.String() == name && f.Workflow != nil })
	if i < 0 {
		t.Fatalf("the module has no workflow %s", name)
	}
	h := &host{values: map[workflow.ID][]byte{}, calls: map[string]step{}, reports: d.mode == replayed}
	config := workflow.Config{Versions: []uint32{1}, Attempts: 1, Ordered: d.mode != unordered}
	return &ScriptedRun{t: t, driver: d, function: uint16(i), key: key, host: h, machine: workflow.Machine{Host: h, Now: 1_700_000_000_000, Config: config}}
}

// Cause returns why the run is paused.
func (r *ScriptedRun) Cause() string { return r.machine.Run.Cause }

// Play performs each line's action, and checks its effects.
func (r *ScriptedRun) Play(script ...[]string) {
	r.t.Helper()
	for i, line := range script {
		got := r.perform(line[0])
		if !slices.EqualFunc(got, line[1:], matches) {
			r.t.Fatalf("line %d, %q: got %q, want %q %s%s", i+1, line[0], got, line[1:], r.Cause(), r.machine.Run.Result.Aux)
		}
	}
}

// perform returns the effects of an action.
func (r *ScriptedRun) perform(action string) []string {
	r.driver.active = r.host
	r.driver.instance.ServeMaps(r.host)
	r.host.effects, r.batches = nil, 0
	r.act(action)
	return r.host.effects
}

func matches(got, want string) bool {
	prefix, open := strings.CutSuffix(want, "*")
	return got == want || open && strings.HasPrefix(got, prefix)
}

func (r *ScriptedRun) act(action string) {
	m, h := &r.machine, r.host
	r.must(m.Load())
	verb, argument, _ := strings.Cut(action, " ")
	name, value, _ := strings.Cut(argument, " ")
	until := m.Now
	switch verb {
	case "start":
		_, err := m.Start([]byte(argument), nil, nil, 0)
		r.must(err)
	case "signal":
		r.must(m.Signal(name, []byte(value), nil))
	case "cancel", "interrupt":
		r.must(m.Cancel("", verb == "interrupt"))
	case "update":
		_, err := m.Update(name, []byte(value), nil, workflow.MaxSignals, workflow.MaxSignalBytes)
		r.must(err)
	case "query":
		result, err := m.Query(&r.reader, workflow.Invoke(r.call, r.function, []byte(r.key), m.Now), name, nil, nil)
		r.must(err)
		h.Answer(0, result)
	case "kill":
		r.must(m.Kill(""))
	case "resume":
		r.must(m.Resume())
	case "reply", "fail":
		status, text, _ := strings.Cut(value, " ")
		result := abi.Record{Step: h.calls[name].number, Status: uint16(r.number(status)), Value: []byte(text)}
		if verb == "fail" {
			result.Flags, result.Aux, result.Value = abi.FlagFailed, result.Value, nil
		}
		if result.Status == abi.StatusCancelled {
			result.Flags |= abi.FlagCancelled
		}
		h.requests = slices.DeleteFunc(h.requests, func(path string) bool { return path == name })
		m.Resolve(h.calls[name].run, result)
	case "advance":
		until += r.number(argument)
	case "set":
		h.setting = argument
	case "versions":
		m.Config.Versions = nil
		for version := range strings.FieldsSeq(argument) {
			m.Config.Versions = append(m.Config.Versions, uint32(r.number(version)))
		}
	default:
		r.t.Fatalf("unknown action %q", action)
	}
	for r.drive(); len(h.timers) > 0 && h.timers[0].due <= until; r.drive() {
		timer := h.timers[0]
		h.timers, m.Now = h.timers[1:], timer.due
		m.Resolve(timer.run, abi.Record{Step: timer.number})
	}
	m.Now = until
	m.Save()
}

func (r *ScriptedRun) drive() {
	m := &r.machine
	if r.driver.mode == replayed {
		m.Forget()
	}
	before := m.Run.Status
	m.Drive(workflow.Invoke(r.call, r.function, []byte(r.key), m.Now))
	switch m.Run.Status {
	case before:
	case workflow.Failed:
		r.host.effect("failed %d", m.Run.Result.Status)
	default:
		r.host.effect("%s %s", m.Run.Status, m.Run.Result.Value)
	}
}

func (r *ScriptedRun) call(batch []byte) ([]byte, error) {
	d := r.driver
	d.Batches++
	d.instance.SetTime(r.machine.Now, uint64(d.Batches))
	if r.batches++; d.mode == repeated && r.batches == 1 {
		effects := r.host.effects
		_, err := d.instance.Call(batch)
		r.must(err)
		r.host.effects = effects // logging is not transactional
	}
	out, err := d.instance.Call(batch)
	r.must(err)
	d.Fuel, d.MaxFuel = d.Fuel+d.instance.Fuel(), max(d.MaxFuel, d.instance.Fuel())
	return out, nil
}

func (r *ScriptedRun) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	r.must(err)
	return n
}

func (r *ScriptedRun) must(err error) {
	if err != nil {
		r.t.Fatalf("%v\n%#v", err, err)
	}
}
