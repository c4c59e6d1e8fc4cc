package preflight

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/window"
)

const (
	// sampleKeys is the number of keys sampled per state. Keys are stored in hash order, so the
	// first ones are a fair sample.
	sampleKeys = 256
	// sampleEntries and sampleBytes end the sample of a state with large collections or values.
	sampleEntries = 1024
	sampleBytes   = 4 << 20
	// keyShare limits one key's collection to a quarter of the sample's remaining room.
	keyShare = 4
	// scanTime ends the search for the values of rare states in a large checkpoint.
	scanTime = 3 * time.Second
)

var errEnough = errors.New("the scan has found enough")

// scan passes the entries of each key group to yield, by state ID, until yield returns false. It
// reads the states that are in wanted, from which yield may delete.
func scan[V any](ctx context.Context, state *statequery.Snapshot, report *Report, wanted map[uint16]V, yield func(map[uint16][]stored.Entry) bool) error {
	if len(wanted) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, scanTime)
	defer cancel()
	err := state.ScanUnpaced(limited, stored.Filter{IDs: maps.Keys(wanted)}, time.Now().UnixMilli(), func(entries stored.Group) error {
		group := map[uint16][]stored.Entry{}
		for e := range entries {
			group[e.State] = append(group[e.State], *e)
		}
		if !yield(group) {
			return errEnough
		}
		return limited.Err()
	})
	switch {
	case err == nil || errors.Is(err, errEnough):
		return nil
	case limited.Err() != nil:
		report.Checked = slices.Compact(append(report.Checked, fmt.Sprintf("state sampling stopped after %v", scanTime)))
		return nil
	}
	return err
}

// sample holds stored values of one state.
type sample struct {
	function    *function
	state       *functions.StateSpec
	values      []keyedValue
	keys, bytes int
}

// keyedValue is a value, an entry of a collection or an accumulator, with the key that owns it.
type keyedValue struct{ key, value []byte }

func (s *sample) full() bool {
	return s.keys == sampleKeys || len(s.values) >= sampleEntries || s.bytes >= sampleBytes
}

// fill reads key groups until all samples are full.
func fill(ctx context.Context, state *statequery.Snapshot, samples []*sample, report *Report) error {
	byID := map[uint16][]*sample{} // several modules may declare a shared state
	for _, s := range samples {
		id, _ := stored.ValuesID(&state.Dictionary, s.function.Type, s.state)
		byID[id] = append(byID[id], s)
	}
	return scan(ctx, state, report, byID, func(group map[uint16][]stored.Entry) bool {
		for id, entries := range group {
			for _, s := range byID[id] {
				s.addGroup(entries)
			}
		}
		// Each key group has a copy of a broadcast state.
		maps.DeleteFunc(byID, func(_ uint16, s []*sample) bool { return s[0].full() || s[0].state.Broadcast() })
		return len(byID) > 0
	})
}

// addGroup samples the state's entries in one key group.
func (s *sample) addGroup(entries []stored.Entry) {
	var keys []string // in stored order
	byKey := map[string][]stored.Entry{}
	for _, e := range entries {
		key := e.Owner
		if s.state.Windows != nil && !s.unwrapPane(&e) {
			continue
		}
		if byKey[string(key)] == nil {
			if len(keys) == sampleKeys {
				continue
			}
			keys = append(keys, string(key))
		}
		byKey[string(key)] = append(byKey[string(key)], e)
	}
	for _, key := range keys {
		if !s.full() {
			s.addKey([]byte(key), byKey[key])
		}
	}
}

// unwrapPane reduces a pane to its accumulator, and reports whether it has one.
func (s *sample) unwrapPane(e *stored.Entry) bool {
	id, ok := window.ParseID(e.Item)
	var pane window.Pane
	pane.Parse(id.Pane, e.Value)
	e.Value = pane.Data
	return ok && id.Chunk == 0 && !id.Kept() && !id.Internal(s.state.Windows) && len(pane.Data) > 0
}

// addKey takes evenly spaced entries of one key. They include the first and the last, which in a
// list are the oldest and the newest.
func (s *sample) addKey(key []byte, entries []stored.Entry) {
	slices.SortFunc(entries, func(a, b stored.Entry) int { return bytes.Compare(a.Key, b.Key) })
	size := 0
	for i := range entries {
		size += len(entries[i].Value)
	}
	room := min(sampleEntries-len(s.values), (sampleBytes-s.bytes)/(size/len(entries)+1))
	n := min(len(entries), max(room/keyShare, 2))
	for i := range n {
		value := entries[i*(len(entries)-1)/max(n-1, 1)].Value
		s.values, s.bytes = append(s.values, keyedValue{key, bytes.Clone(value)}), s.bytes+len(value)
	}
	s.keys++
}
