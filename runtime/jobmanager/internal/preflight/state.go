package preflight

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/abi"
)

// findLosses tests the stored values and pending messages of the functions whose code changes.
func findLosses(ctx context.Context, c *Change, l *losses) error {
	state, release, err := c.Open(ctx)
	if state == nil {
		return err
	}
	defer release()
	samples, p := slices.Concat(statesToSample(c), removedStates(c), removedValues(c)), newPending(c, state)
	l.guests = worker{newGuests(c.Sandbox, c.Current), newGuests(c.Sandbox, c.Next)}
	defer l.guests.current.close()
	defer l.guests.next.close()
	testAll := func() error {
		for _, s := range slices.Concat(samples, p.sorted()) {
			if err := l.test(ctx, s); err != nil {
				return err
			}
		}
		return nil
	}
	afterGroup := func() error { return nil }
	if c.CheckAll {
		afterGroup = testAll
	}
	if err := fill(ctx, c, state, samples, p, afterGroup); err != nil {
		return err
	}
	if err := p.addQueued(ctx, state); err != nil {
		return err
	}
	if err := p.addUnstarted(ctx, c, state); err != nil {
		return err
	}
	conflicts, err := conflictingValues(ctx, c, samples)
	if err != nil {
		return err
	}
	if err := reportHazards(ctx, state, conflicts, l.report); err != nil {
		return err
	}
	if !c.CheckAll {
		limitTotal(slices.Concat(samples, p.sorted()))
	}
	if err := testAll(); err != nil {
		return err
	}
	if err := l.searchAll(ctx, state, samples, p); err != nil {
		return err
	}
	for _, s := range slices.Concat(samples, p.sorted()) {
		l.conclude(s)
	}
	for name, f := range p.next {
		l.bySchemas = l.bySchemas || f.described() && (c.Recheck || !sameCode(p.current[name], f))
	}
	l.checkpoint = state.Manifest.Number
	l.unchecked = l.unchecked || p.partial
	if p.partial && !c.Recheck {
		l.sampled = append(l.sampled, "the pending timers and messages")
	}
	return nil
}

func sortedFunctions(job *functions.Job) []*function {
	byName := func(a, b *function) int { return strings.Compare(a.Type.String(), b.Type.String()) }
	return slices.SortedFunc(maps.Values(checkedFunctions(job)), byName)
}

// statesToSample returns an empty sample for each state whose decoding may have changed.
func statesToSample(c *Change) (samples []*sample) {
	current := checkedFunctions(c.Current)
	for _, f := range sortedFunctions(c.Next) {
		if !c.Recheck && sameCode(f, current[f.Type]) || f.Workflow != nil || f.module.Remote() {
			continue
		}
		for i := range f.States {
			state := &f.States[i]
			repeated := state.Shared() && slices.ContainsFunc(samples, func(s *sample) bool {
				return s.function.module == f.module && s.state.Name == state.Name && s.state.Type == state.Type
			})
			if !repeated && (hasSchema(state) || slices.Contains(f.Moves, state.Name)) {
				samples = append(samples, &sample{function: f, state: state})
			}
		}
	}
	return samples
}

// hasSchema reports whether the module, and not Weir, decides which values of a state are valid.
func hasSchema(state *functions.StateSpec) bool {
	kind := state.Type
	if _, value, ok := state.Map(); ok {
		kind = value
	}
	return !functions.Aggregated(kind) && kind != "int64" && kind != "string" && kind != "bytes"
}

// valueStates returns the names of the states that a batch carries, in order.
func (f *function) valueStates() (names []string) {
	for _, state := range f.States {
		if !statequery.IsCollection(state.Type) && !functions.Aggregated(state.Type) {
			names = append(names, state.Name)
		}
	}
	return names
}

// checkable reports whether the module's SDK can at least decode the sample's values.
func (s *sample) checkable() bool {
	if s.function.isWorkflow() {
		return s.function.module.Edition().KeepsCode() // an earlier edition would run the body
	}
	d := s.function.module.Description
	return d.EchoesChecks || d.ChecksState && !s.holdsMessages()
}

// inVersion returns the sample's state or handler in another version, or nil if that cannot check it.
func (s *sample) inVersion(job *functions.Job) *sample {
	for _, f := range sortedFunctions(job) {
		other := &sample{function: f, handler: s.handler}
		found := f.Type == s.function.Type && s.state == nil && f.rejects(s.handler, true) == ""
		if s.state != nil && (f.Type == s.function.Type || s.state.Shared() && f.module.File == s.function.module.File) {
			for i, state := range f.States {
				if state.Type == s.state.Type && (state.Name == s.state.Name || functions.FormerName(state.Name, state.Type) == s.state.Name) {
					other.state, found = &f.States[i], true
				}
			}
		}
		if found && other.checkable() {
			return other
		}
	}
	return nil
}

// echo returns a value as the module encodes it after decoding it, or nil if the module does not reply.
func (s *sample) echo(ctx context.Context, g *guests, v keyedValue) (echo []byte, cause string, err error) {
	if s.function.described() {
		echo, cause = s.decoder().echo(v)
		return echo, cause, nil
	}
	if s.function.isWorkflow() {
		var ext []byte
		if v.valueType != nil {
			ext = functions.AppendExt(nil, functions.TagType, v.valueType)
		}
		return s.function.echoStart(ctx, g, v.key, v.value, ext)
	}
	result, cause, err := s.send(ctx, g, abi.KindCheck, v)
	var op abi.Op
	if err == nil && cause == "" && result.NextOp(&op) {
		echo = op.Value
	}
	return echo, cause, err
}

// send passes one value to the guest. cause is set if the guest rejects it.
func (s *sample) send(ctx context.Context, g *guests, kind uint8, v keyedValue) (result abi.Result, cause string, err error) {
	message, state := s.message(kind, v)
	return s.function.call(ctx, g, &message, v, state)
}

// message returns the message that passes a value to the guest, and the value state that holds it, if any.
func (s *sample) message(kind uint8, v keyedValue) (message abi.Message, state string) {
	message.Kind = kind
	switch {
	case s.holdsMessages():
		message.Type, message.Value, message.Ext = v.valueType, v.value, abi.AppendHeader(nil, abi.HeaderHandler, s.handler)
	case statequery.IsCollection(s.state.Type):
		message.Type, message.Value = []byte(s.state.Name), v.value
	default:
		state = s.state.Name
	}
	return message, state
}

// addGroup adds a message for v's key to a batch. If state names a value state, that holds v.
func (f *function) addGroup(batch *abi.Batch, message *abi.Message, v keyedValue, state string, now int64) {
	batch.Group(f.index, v.key)
	for _, name := range f.valueStates() {
		batch.State(v.value, name == state)
	}
	message.Type, message.Time = message.Type[:min(len(message.Type), abi.MaxName)], now
	batch.Message(message)
}

// call passes one message to the guest; see addGroup.
func (f *function) call(ctx context.Context, g *guests, message *abi.Message, v keyedValue, state string) (result abi.Result, cause string, err error) {
	now, batch := time.Now().UnixMilli(), &g.batch
	batch.Reset(now, 0)
	f.addGroup(batch, message, v, state, now)
	out, trap, err := g.call(ctx, f.module, batch.Bytes(), now, 0)
	if err != nil {
		return result, "", err
	}
	if trap == nil {
		trap = result.Open(out, 1, batch.Counts())
	}
	if trap != nil {
		return result, trap.Error(), nil
	}
	result.Next()
	if _, text, failed := result.Failure(); failed {
		cause = cmp.Or(string(text), "the module gives no reason")
	}
	return result, cause, nil
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
