package weir

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Workflow is one run of a workflow. Only the run's body and its [Go] branches may use it.
type Workflow struct {
	run      workflowRun
	settings map[string]string
	//lint:ignore U1000 used only in a module
	lastUUID uint64 // the timestamp of the latest uuid.NewV7
}

// HandleWorkflow registers fn as version 1 of the workflow name, which has the form
// "namespace/name". Call it from init. The first message or request for a key starts a run.
//
// Weir records the result of each step, and restores a run by calling fn again with those results.
// fn must therefore make the same steps each time: it must not depend on package variables that
// change or on the order of a map, and must use [Go] instead of goroutines.
//
// If fn returns a [Terminal] error, a [*CallError] or [ErrCancelled], wrapped or not, the run ends.
// Any other error or a panic is retried, and then pauses the run.
//
// Inputs, results, messages and signals are encoded alike: a string or []byte as it is, nil and
// struct{} as nothing, and any other value as JSON. Decoding into struct{} ignores the value.
func HandleWorkflow[In, Out any](name string, fn func(*Workflow, In) (Out, error)) {
	HandleWorkflowVersion(name, 1, fn)
}

// HandleWorkflowVersion is like [HandleWorkflow] for one of several versions. A new run uses the
// highest version, and keeps it until it ends or continues as new.
func HandleWorkflowVersion[In, Out any](name string, version int, fn func(*Workflow, In) (Out, error)) {
	registered.workflow(name, version, func(wf *Workflow) (any, error) {
		input, err := decodeValue[In](&wf.run, &wf.run.start)
		if err != nil {
			return nil, Terminal(400, "invalid input: "+err.Error())
		}
		if wf.run.echoes {
			return input, nil
		}
		return fn(wf, input)
	})
}

type workflowBody func(*Workflow) (any, error)

// workflowBodies holds the registered versions of each workflow. It is separate from the registry,
// so that the linker drops it from other modules.
var workflowBodies map[workflowVersion]workflowBody

type workflowVersion struct {
	function *function
	number   uint32
}

func (r *registry) workflow(name string, version int, body workflowBody) {
	fault := checkTypeName(name)
	f := r.function(name)
	id := workflowVersion{f, uint32(version)}
	switch {
	case version < 1 || version > math.MaxInt32:
		fault = "the version must be between 1 and 2147483647"
	case workflowBodies[id] != nil:
		fault = "version " + strconv.Itoa(version) + " is already registered"
	case f.versions == nil && f.handle != nil:
		fault = "a function with this name is already registered"
	}
	if fault != "" {
		panic("weir: HandleWorkflow(" + quoted(name) + "): " + fault)
	}
	if workflowBodies == nil {
		workflowBodies = map[workflowVersion]workflowBody{}
		hookStandardLibrary()
	}
	r.require(abi.FeatureWorkflows)
	r.require(abi.FeatureOrderedWorkflows)
	workflowBodies[id], f.handle = body, activateWorkflow
	f.versions = strconv.AppendInt(comma(f.versions, len(f.versions)), int64(version), 10)
}

// CurrentWorkflow returns the run whose body or branch calls it, or nil. It is for adapters that cannot
// take a parameter, such as package weirhttp.
func CurrentWorkflow() *Workflow { return currentWorkflow() }

// Function returns the workflow's type, as "namespace/name".
func (wf *Workflow) Function() string { return wf.run.id.function.name }

// Key returns the run's ID.
func (wf *Workflow) Key() string { return wf.run.id.key }

// Now returns the time of the run's latest event. It advances only while the run waits.
func (wf *Workflow) Now() time.Time { return time.UnixMilli(wf.run.now) }

// Rand returns a generator whose numbers are unpredictable, but the same on every replay.
func (wf *Workflow) Rand() *rand.Rand { return rand.New(wf.random()) }

func (wf *Workflow) random() *countedSource { return &wf.run.source }

// countedSource is a run's generator. The host compares its draws before it moves the run to other code.
type countedSource struct {
	seed  [32]byte
	state *rand.ChaCha8
	draws uint32 // in this turn
}

func (s *countedSource) Uint64() uint64 {
	if s.state == nil {
		s.state = rand.NewChaCha8(s.seed)
	}
	s.draws++
	return s.state.Uint64()
}

// UUID returns a new random UUID that is the same on every replay.
func (wf *Workflow) UUID() string {
	high, low := wf.random().Uint64(), wf.random().Uint64()
	return fmt.Sprintf("%08x-%04x-4%03x-%04x-%012x", high>>32, high>>16&0xffff, high&0xfff, 0x8000|low>>50, low&(1<<48-1))
}

// Setting returns the value that a setting had when the run first read it.
func (wf *Workflow) Setting(s Setting) string {
	if _, known := wf.settings[s.name]; !known && wf.run.enter() {
		record := abi.Record{Kind: abi.RecordSetting, Name: bytesOf(s.name), Flags: abi.FlagFailed}
		if value := (Setting{s.name, unsetSetting}).Get(wf.run.cache.call); value != unsetSetting {
			record.Value, record.Flags = bytesOf(value), 0
		}
		wf.keepSetting(&record)
		wf.run.write(&record)
	}
	if value := wf.settings[s.name]; value != unsetSetting {
		return value
	}
	return s.fallback
}

// unsetSetting is not valid UTF-8, so no setting has this value.
const unsetSetting = "\xff"

func (wf *Workflow) keepSetting(r *abi.Record) {
	if wf.settings == nil {
		wf.settings = map[string]string{}
	}
	if wf.settings[string(r.Name)] = string(r.Value); r.Flags&abi.FlagFailed != 0 {
		wf.settings[string(r.Name)] = unsetSetting
	}
}

// Header returns the first header with this name of the request or record that started the run.
func (wf *Workflow) Header(name string) (value []byte, ok bool) { return wf.run.start.header(name) }

// Query returns the first value of a query parameter of the request that started the run, or "".
func (wf *Workflow) Query(name string) string {
	return queryValue(string(abi.PseudoHeader(wf.run.start.ext, abi.HeaderQuery)), name)
}

// Source is like [Call.Source] for the record that started the run.
func (wf *Workflow) Source() (s Source, ok bool) { return sourceOf(wf.run.start.ext) }

// RawClaims returns the claims of the end user who started the run, if any; see [Claims].
func (wf *Workflow) RawClaims() []byte { return abi.PseudoHeader(wf.run.start.ext, abi.HeaderClaims) }

// Log is like [Call.Log], but logs nothing during a replay.
func (wf *Workflow) Log(line string) {
	if !wf.run.muted {
		wf.run.cache.call.log(abi.LogInfo, line)
	}
}

// Logf is like Log but formats the line with [fmt.Sprintf].
func (wf *Workflow) Logf(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !wf.run.muted {
		wf.run.cache.call.log(abi.LogInfo, line)
	}
}

// SendSignal sends a signal to a run if the invocation succeeds. The signal is kept until the run
// waits for it, even if the run has not started. To start a run, send it an ordinary message.
func (c *Call) SendSignal(workflow, key, name string, value any) {
	encoded, _ := encodeValue(c, value)
	c.SendBytes(workflow+signalHandler+name, key, encoded)
}

const signalHandler = "#signal."
