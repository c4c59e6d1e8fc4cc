package preflight

import (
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

// checkState adds a warning for each state with values that the next version rejects or ignores.
func checkState(ctx context.Context, c *Change, report *Report) error {
	samples, hidden := statesToSample(c), hiddenValues(c)
	if len(samples)+len(hidden) == 0 {
		return nil
	}
	state, release, err := c.Open(ctx)
	if state == nil {
		return err
	}
	defer release()
	if err := fill(ctx, state, samples, report); err != nil {
		return err
	}
	conflicts, err := conflictingValues(ctx, c, samples)
	if err != nil {
		return err
	}
	if err := reportHazards(ctx, state, append(hidden, conflicts...), report); err != nil {
		return err
	}
	g := newGuests(c.Sandbox, c.Next)
	defer g.close()
	total, warned := 0, len(report.Warnings)
	for _, s := range samples {
		if !s.function.module.Description.ChecksState {
			continue
		}
		if err := s.check(ctx, g, report); err != nil {
			return err
		}
		total += len(s.values)
	}
	if total > 0 && len(report.Warnings) == warned {
		report.Checked = append(report.Checked, count(total, "stored value")+" decoded")
	}
	return nil
}

// statesToSample returns an empty sample for each state whose decoding may have changed.
func statesToSample(c *Change) (samples []*sample) {
	current := functionsOf(c.Current)
	byName := func(a, b *function) int { return strings.Compare(a.Type.String(), b.Type.String()) }
	for _, f := range slices.SortedFunc(maps.Values(functionsOf(c.Next)), byName) {
		if !c.Recheck && sameCode(f, current[f.Type]) {
			continue
		}
		for i := range f.States {
			state := &f.States[i]
			repeated := state.Shared() && slices.ContainsFunc(samples, func(s *sample) bool {
				return s.function.module == f.module && s.state.Name == state.Name && s.state.Type == state.Type
			})
			if !repeated && (f.module.Description.ChecksState && hasSchema(state) || slices.Contains(f.Moves, state.Name)) {
				samples = append(samples, &sample{function: f, state: state})
			}
		}
	}
	return samples
}

// hasSchema reports whether the module, and not Weir, decides which values of a state are valid.
func hasSchema(state *functions.StateSpec) bool {
	if state.Windows != nil {
		return !state.Windows.Full // a full window has no accumulator
	}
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

func (s *sample) check(ctx context.Context, g *guests, report *Report) error {
	failed, example := 0, ""
	for _, v := range s.values {
		_, cause, err := s.send(ctx, g, abi.KindCheck, v)
		if err != nil {
			return err
		}
		if cause == "" {
			continue
		}
		if failed++; failed == 1 {
			if example = oneLine(cause); !s.state.Shared() {
				example = fmt.Sprintf("key %.200q: %s", v.key, example)
			}
		}
	}
	if failed > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"%s: this version does not decode %d of %s correctly; %s\nkeep the type compatible or add a migration; see weir help state-migration",
			s.function.Type, failed, count(len(s.values), "sampled value"), example))
	}
	return nil
}

// send passes one value to the guest. cause is set if the guest rejects it.
func (s *sample) send(ctx context.Context, g *guests, kind uint8, v keyedValue) (result abi.Result, cause string, err error) {
	now := time.Now().UnixMilli()
	var batch abi.Batch
	batch.Reset(now, 0)
	batch.Group(s.function.index, v.key)
	for _, name := range s.function.valueStates() {
		batch.State(v.value, name == s.state.Name)
	}
	message := abi.Message{Kind: kind, Time: now}
	if statequery.IsCollection(s.state.Type) {
		message.Type, message.Value = []byte(s.state.Name[:min(len(s.state.Name), abi.MaxName)]), v.value
	}
	batch.Message(&message)
	out, trap, err := g.call(ctx, s.function.module, batch.Bytes(), now, 0)
	if err != nil {
		return result, "", err
	}
	if trap == nil {
		trap = result.Open(out, 1, batch.Counts())
	}
	if trap != nil {
		return result, fmt.Sprintf("state %q: %v", s.state.Name, trap), nil
	}
	result.Next()
	_, text, _ := result.Failure()
	return result, string(text), nil
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
