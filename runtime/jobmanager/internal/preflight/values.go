package preflight

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// BatchBytes is the size of the values that are copied and checked together. A larger value is
	// checked before Values.Add returns, so its caller can account for the memory.
	BatchBytes = 64 << 10
	// callValues is the number of values in one call of the module, as in a task.
	callValues = 64
	// maxCheckers limits the goroutines, and so the instances, of one Values.
	maxCheckers = 4
	// maxUnreadable ends a check early, because further values cannot change its outcome.
	maxUnreadable = 1000

	unreadableOption = "--allow-unreadable (in the API, allowUnreadable=true)"
)

// Value is a value of a state, or of an entry in it, that does not come from its function.
type Value struct {
	State      string
	Key, Bytes []byte
	Line       int // in an imported file, or 0
}

// Values applies the check of a deployment to every value that an import, an edit or a restore of keys
// would store. It checks batches concurrently, while its one caller reads on.
type Values struct {
	function *function
	refuses  bool
	states   map[string]*functions.StateSpec // those whose values the module decodes

	batch []Value
	data  []byte       // of batch
	idle  chan *guests // a running batch holds one

	mu         sync.Mutex
	found      map[stateDifference]*unreadable
	unreadable int // values
	opaque     map[string]bool
	stopped    bool // some values were not checked
	err        error
}

type stateDifference struct {
	state string
	readback.Difference
}

// unreadable counts the values with one difference, and describes the first.
type unreadable struct {
	count, line int
	key, cause  string
}

// NewValues returns the check for a function of a job. With allow, or without the rules of 0.6.0, it only
// warns. It must be closed.
func NewValues(sandbox Sandbox, job *functions.Job, name functions.TypeName, allow bool) *Values {
	v := &Values{
		function: functionsOf(job)[name], refuses: !allow && rules.RefuseUnreadableEdits.In(job), states: map[string]*functions.StateSpec{},
		idle: make(chan *guests, min(runtime.GOMAXPROCS(0), maxCheckers)), found: map[stateDifference]*unreadable{}, opaque: map[string]bool{},
	}
	for range cap(v.idle) {
		v.idle <- newGuests(sandbox, job)
	}
	if f := v.function; f != nil && sandbox != nil && !f.module.Remote() {
		for i := range f.States {
			if state := &f.States[i]; hasSchema(state) || slices.Contains(f.Moves, state.Name) {
				v.states[state.Name] = state
			}
		}
	}
	return v
}

// Decodes reports whether the values of a state need the check.
func (v *Values) Decodes(state string) bool { return v.states[state] != nil }

// Outdated reports whether a later version of the job might refuse values that have passed.
func (v *Values) Outdated(job *functions.Job) bool {
	return v.refuses && len(v.states) > 0 && !sameCode(v.function, functionsOf(job)[v.function.Type])
}

// Add offers a value, which it does not retain.
func (v *Values) Add(ctx context.Context, value Value) {
	switch size := len(value.Key) + len(value.Bytes); {
	case !v.Decodes(value.State):
	case size > BatchBytes:
		g := <-v.idle
		v.check(ctx, g, []Value{value})
	default:
		if len(v.data)+size > cap(v.data) {
			v.flush(ctx)
			v.data = make([]byte, 0, BatchBytes)
		}
		v.data = append(append(v.data, value.Key...), value.Bytes...)
		copied := v.data[len(v.data)-size : len(v.data) : len(v.data)]
		value.Key, value.Bytes = copied[:len(value.Key):len(value.Key)], copied[len(value.Key):]
		v.batch = append(v.batch, value)
	}
}

func (v *Values) flush(ctx context.Context) {
	if len(v.batch) > 0 {
		go v.check(ctx, <-v.idle, v.batch)
		v.batch = make([]Value, 0, len(v.batch))
	}
}

// check tests a batch, and returns g to the idle ones.
func (v *Values) check(ctx context.Context, g *guests, batch []Value) {
	defer func() { v.idle <- g }()
	v.mu.Lock()
	v.stopped = v.stopped || v.err != nil || v.unreadable >= maxUnreadable
	stopped := v.stopped
	v.mu.Unlock()
	if stopped {
		return
	}
	for values := range slices.Chunk(batch, callValues) {
		echoes, err := v.echoAll(ctx, g, values)
		for i := 0; i < len(values) && err == nil; i++ {
			err = v.checkOne(ctx, g, &values[i], echoes[i])
		}
		if err != nil {
			v.mu.Lock()
			v.err = cmp.Or(v.err, err)
			v.mu.Unlock()
			return
		}
	}
}

// echoAll passes values to the module in one call. An echo is nil if its value needs a call of its own,
// as all do after a trap: earlier values may have used up the instance's memory.
func (v *Values) echoAll(ctx context.Context, g *guests, values []Value) (echoes [][]byte, _ error) {
	echoes = make([][]byte, len(values))
	if !v.function.module.Description.EchoesChecks {
		return echoes, nil
	}
	now := time.Now().UnixMilli()
	g.batch.Reset(now, 0)
	for i := range values {
		s, value := v.sampleOf(&values[i])
		message, state := s.message(abi.KindCheck, value)
		v.function.addGroup(&g.batch, &message, value, state, now)
	}
	out, trap, err := g.call(ctx, v.function.module, g.batch.Bytes(), now, 0)
	var result abi.Result
	if err != nil || trap != nil || result.Open(bytes.Clone(out), len(values), g.batch.Counts()) != nil {
		return echoes, err
	}
	for i := 0; result.Next(); i++ {
		var op abi.Op
		if _, _, failed := result.Failure(); !failed && result.NextOp(&op) {
			echoes[i] = op.Value
		}
	}
	return echoes, nil
}

func (v *Values) sampleOf(value *Value) (sample, keyedValue) {
	return sample{function: v.function, state: v.states[value.State]}, keyedValue{key: value.Key, value: value.Bytes}
}

// checkOne records what the module loses of a value. echo is from echoAll.
func (v *Values) checkOne(ctx context.Context, g *guests, value *Value, echo []byte) error {
	s, sent := v.sampleOf(value)
	var t trial
	var result readback.Result
	switch send := t.sender(ctx, g, &s, sent); {
	case echo != nil && hasSchema(s.state):
		result = readback.Compare(value.Bytes, echo, false, send)
	case s.checkable():
		_, result = readback.Lost(value.Bytes, false, readback.Reader{}, readback.Reader{Send: send})
	}
	opaque := result.Opaque || result.Partial || !v.function.module.Description.EchoesChecks
	if t.err == nil && (len(result.Found) > 0 || opaque) {
		v.record(value, result.Found, t.cause, opaque)
	}
	return t.err
}

func (v *Values) record(value *Value, lost []readback.Difference, cause string, opaque bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if opaque {
		v.opaque[value.State] = true
	}
	if len(lost) > 0 {
		v.unreadable++
	}
	for _, d := range lost {
		at := stateDifference{value.State, d}
		u := v.found[at]
		if u == nil && len(v.found) >= maxUnreadable { // the fields may be the keys of maps
			continue
		}
		if u == nil {
			u = &unreadable{line: value.Line + 1}
			v.found[at] = u
		}
		u.count++
		if value.Line < u.line {
			u.line, u.key, u.cause = value.Line, string(value.Key[:min(len(value.Key), 200)]), oneLine(cause)
		}
	}
}

// Close waits for the running batches, and closes the instances. It may be called again.
func (v *Values) Close() {
	all := make([]*guests, cap(v.idle))
	for i := range all {
		all[i] = <-v.idle
	}
	for _, g := range all {
		g.close()
		v.idle <- g
	}
}

// Result checks the remaining values, and returns the refusal or the warnings. notes describe what could
// not be checked.
func (v *Values) Result(ctx context.Context) (warnings, notes []string, err error) {
	v.flush(ctx)
	v.Close()
	for _, state := range slices.Sorted(maps.Keys(v.opaque)) {
		notes = append(notes, fmt.Sprintf("state %q of %s was not fully checked for lost fields; "+
			"that needs JSON with a schema, values of moderate size and a module that was built with a recent release", state, v.function.Type))
	}
	lines := v.describe()
	switch {
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case len(lines) > 0 && v.refuses:
		return nil, nil, status.Error(status.Invalid, "state-value", "the running version would lose data", fmt.Sprintf(
			"nothing was changed\n%s\ncorrect the values; to load them ahead of the code that reads them, use %s", strings.Join(lines, "\n"), unreadableOption))
	case v.err != nil && v.refuses:
		return nil, nil, status.Error(status.Unavailable, "state-unchecked", "cannot check the values",
			fmt.Sprintf("%v; nothing was changed\ntry again, or store them without the check with %s", v.err, unreadableOption))
	case len(lines) > 0:
		lines[len(lines)-1] += "\ndeploy code that reads these values before their keys get a message"
	}
	if v.err != nil {
		lines = append(lines, "cannot check the values: "+v.err.Error())
	}
	return lines, notes, nil
}

// describe returns a line for each of the first differences.
func (v *Values) describe() (lines []string) {
	order := slices.SortedFunc(maps.Keys(v.found), func(a, b stateDifference) int {
		return cmp.Or(v.found[a].line-v.found[b].line, cmp.Compare(a.state, b.state), cmp.Compare(a.Field, b.Field), cmp.Compare(a.Kind, b.Kind))
	})
	for _, d := range order[:min(len(order), maxFields)] {
		u := v.found[d]
		place := fmt.Sprintf("key %q", u.key)
		if u.line > 0 {
			place = fmt.Sprintf("line %d, %s", u.line, place)
		}
		if u.count > 1 {
			place += " and " + count(u.count-1, "more value")
		}
		problem := fmt.Sprintf("does not read %s, so its next write erases it", d.Field)
		switch d.Kind {
		case deployplan.LossUndecodable:
			problem = "cannot decode the value: " + strings.TrimPrefix(u.cause, fmt.Sprintf("state %q: ", d.state))
		case deployplan.LossChanged:
			problem = fmt.Sprintf("changes %s at its next write", d.Field)
		}
		lines = append(lines, fmt.Sprintf("%s: state %q: %s %s", place, d.state, v.function.Type, problem))
	}
	if len(order) > maxFields {
		lines = append(lines, "and "+count(len(order)-maxFields, "more field"))
	}
	if v.stopped && v.err == nil {
		lines = append(lines, fmt.Sprintf("the check stopped after %d such values", v.unreadable))
	}
	return lines
}
