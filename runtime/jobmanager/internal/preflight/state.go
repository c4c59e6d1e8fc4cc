package preflight

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// sampleSize is the number of values sampled per state. Keys are stored in hash order, so the
	// first ones are a fair sample.
	sampleSize = 256
	// sampleBytes ends the sample of a state with large values.
	sampleBytes = 4 << 20
	// sampleTime ends the search for the values of rare states in a large checkpoint.
	sampleTime = 3 * time.Second
)

var errEnough = errors.New("the scan has found enough")

// sample holds stored values of one state.
type sample struct {
	function *function
	state    *functions.StateSpec
	entries  []statestore.Entry
	bytes    int
}

func (s *sample) full() bool { return len(s.entries) == sampleSize || s.bytes >= sampleBytes }

// checkState adds a warning for each state with sampled values that the next version rejects.
func checkState(ctx context.Context, c *Change, report *Report) error {
	samples := statesToSample(c)
	if len(samples) == 0 {
		return nil
	}
	state, release, err := c.Open(ctx)
	if state == nil {
		return err
	}
	defer release()
	limited, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	if err := fill(limited, state, samples); err != nil && limited.Err() != nil {
		report.Checked = append(report.Checked, fmt.Sprintf("state sampling stopped after %v", sampleTime))
	} else if err != nil {
		return err
	}
	g := newGuests(c.Sandbox, c.Next)
	defer g.close()
	total, warned := 0, len(report.Warnings)
	for _, s := range samples {
		if err := s.check(ctx, g, report); err != nil {
			return err
		}
		total += len(s.entries)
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
		if !f.module.Description.ChecksState || sameCode(f, current[f.Type]) {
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
	return state.Windows == nil && !functions.Aggregated(kind) && kind != "int64" && kind != "string" && kind != "bytes"
}

// fill reads key groups until all samples are full.
func fill(ctx context.Context, state *statequery.Snapshot, samples []*sample) error {
	byID := map[uint16][]*sample{} // several modules may declare a shared state
	for _, s := range samples {
		id, _ := state.Dictionary.StateID(s.state.Owner(s.function.Type), s.state.Name)
		if statequery.IsCollection(s.state.Type) {
			id |= functions.MapEntries
		}
		byID[id] = append(byID[id], s)
	}
	wanted := func(e *statestore.Entry) bool { return byID[e.State] != nil }
	err := state.Groups(ctx, statequery.Filter{Wanted: wanted, Now: time.Now().UnixMilli()}, func(block []byte) error {
		for e, err := range statestore.EntriesThat(block, wanted) {
			if err != nil {
				return err
			}
			for _, s := range byID[e.State] {
				if !s.full() {
					e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
					s.entries, s.bytes = append(s.entries, e), s.bytes+len(e.Key)+len(e.Value)
				}
			}
		}
		// Each key group has a copy of a broadcast state.
		maps.DeleteFunc(byID, func(_ uint16, s []*sample) bool { return s[0].full() || s[0].state.Broadcast() })
		if len(byID) == 0 {
			return errEnough
		}
		return ctx.Err()
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

func (s *sample) check(ctx context.Context, g *guests, report *Report) error {
	failed, example := 0, ""
	for _, e := range s.entries {
		if e.State&functions.MapEntries != 0 {
			e.Key, _, _ = functions.SplitMapEntry(e.Key)
		}
		cause, err := s.decode(ctx, g, e.Key, e.Value)
		if err != nil {
			return err
		}
		if cause == "" {
			continue
		}
		if failed++; failed == 1 {
			if example = oneLine(cause); !s.state.Shared() {
				example = fmt.Sprintf("key %.200q: %s", e.Key, example)
			}
		}
	}
	if failed > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"%s: this version does not decode %d of %s correctly; %s\nkeep the type compatible or add a migration; see weir help state-migration",
			s.function.Type, failed, count(len(s.entries), "sampled value"), example))
	}
	return nil
}

// decode sends one value to the guest, and returns the cause if the guest rejects it.
func (s *sample) decode(ctx context.Context, g *guests, key, value []byte) (cause string, err error) {
	now := time.Now().UnixMilli()
	var batch abi.Batch
	batch.Reset(now, 0)
	batch.Group(s.function.index, key)
	for _, state := range s.function.States {
		if !statequery.IsCollection(state.Type) && !functions.Aggregated(state.Type) {
			batch.State(value, state.Name == s.state.Name)
		}
	}
	message := abi.Message{Kind: abi.KindCheck, Time: now}
	if statequery.IsCollection(s.state.Type) {
		message.Type, message.Value = []byte(s.state.Name[:min(len(s.state.Name), abi.MaxName)]), value
	}
	batch.Message(&message)
	out, trap, err := g.call(ctx, s.function.module, batch.Bytes(), now, 0)
	if err != nil {
		return "", err
	}
	var result abi.Result
	if trap == nil {
		trap = result.Open(out, 1, batch.Counts())
	}
	if trap != nil {
		return fmt.Sprintf("state %q: %v", s.state.Name, trap), nil
	}
	result.Next()
	_, text, _ := result.Failure()
	return string(text), nil
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
