package preflight

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// scanBytes is the size of a checkpoint that is searched whole. Of a larger one, about
	// largeScanBytes of key groups are searched (the benchmark scenario deployment), and more for a
	// state with fewer than minSample values.
	scanBytes, largeScanBytes = 8 << 20, 2 << 20
	// scanTime ends the search for the values of rare states in a large checkpoint.
	scanTime = 3 * time.Second

	// A sample of a larger checkpoint holds up to largeSample values. All samples together hold up to
	// wholeSample, unless that would reduce one to less than minSample.
	minSample, largeSample, wholeSample = 256, 1024, 65536
	// sampleBytes limits a sample of large values.
	sampleBytes = 8 << 20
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
		report.Notes = slices.Compact(append(report.Notes, fmt.Sprintf("the search of all keys stopped after %v", scanTime)))
		return nil
	}
	return err
}

// sample holds evenly spaced values of one state, or of the pending messages for one handler.
type sample struct {
	function *function
	state    *functions.StateSpec // nil for messages
	handler  string
	// gone is the problem if the next version lacks the state or handler. function is then the
	// current version's.
	gone string
	// starts is set if the messages start a workflow in either version.
	starts bool

	values  []keyedValue
	bytes   int
	limit   int     // of values
	seen    int     // values that were offered to add
	thinned int     // only every 2^thinned-th of those is kept
	scale   float64 // the estimated number of values, divided by seen; 0 if all were seen
	partial bool    // some values were not fully checked
	opaque  bool    // some values could only be decoded, because they are not JSON with a schema

	progress progress
	decodes  *decoder // see sample.decoder
}

// keyedValue is a value, an entry of a collection, an accumulator or a message, with its key.
type keyedValue struct {
	key, value []byte
	valueType  []byte // of a message, or of a remote function's value
	external   bool   // it is a record or request, not a message from a function
}

// holdsMessages reports whether the values go to a handler, as those of a full window do too.
func (s *sample) holdsMessages() bool {
	return s.state == nil || s.state.Windows != nil && s.state.Windows.Full
}

// add offers a value. If the sample overflows, every second value is dropped.
func (s *sample) add(v keyedValue) {
	s.seen++
	if (s.seen-1)%(1<<s.thinned) != 0 {
		return
	}
	v.key, v.value, v.valueType = bytes.Clone(v.key), bytes.Clone(v.value), bytes.Clone(v.valueType)
	s.values, s.bytes = append(s.values, v), s.bytes+len(v.key)+len(v.value)
	for len(s.values) > 1 && (len(s.values) > s.limit || s.bytes > sampleBytes && s.limit != unlimited) {
		s.thin()
	}
}

// unlimited is the limit of a sample that is tested and emptied after each key group.
const unlimited = math.MaxInt

func (s *sample) thin() {
	all := s.values
	s.values, s.bytes = nil, 0
	for i := 0; i < len(all); i += 2 {
		s.values, s.bytes = append(s.values, all[i]), s.bytes+len(all[i].key)+len(all[i].value)
	}
	s.thinned++
}

// limitTotal thins the largest samples until all of them together fit wholeSample.
func limitTotal(samples []*sample) {
	for len(samples) > 0 {
		total := 0
		for _, s := range samples {
			total += len(s.values)
		}
		largest := slices.MaxFunc(samples, func(a, b *sample) int { return len(a.values) - len(b.values) })
		if total <= wholeSample || len(largest.values) < 2*minSample {
			return
		}
		largest.thin()
	}
}

// addEntry offers the values in an entry of the sample's state.
func (s *sample) addEntry(e *stored.Entry) {
	if s.function.described() {
		s.addPacked(e)
		return
	}
	value := e.Value
	if s.state.Windows != nil {
		value = paneData(e, s.state.Windows)
		if len(value) == 0 {
			return
		}
	}
	var messages []json.RawMessage
	if !s.holdsMessages() || json.Unmarshal(slices.Concat([]byte("["), value, []byte("]")), &messages) != nil {
		s.add(keyedValue{key: e.Owner, value: value})
	}
	for _, m := range messages {
		s.add(keyedValue{key: e.Owner, value: m, external: true})
	}
}

// paneData returns a window's accumulator or its comma-separated messages, if the entry has any.
func paneData(e *stored.Entry, spec *functions.Windows) []byte {
	id, ok := window.ParseID(e.Item)
	switch {
	case !ok || id.Kept() || id.Internal(spec) || id.Chunk > 0 && !spec.Full:
		return nil
	case id.Chunk > 0:
		return e.Value
	}
	var pane window.Pane
	pane.Parse(id.Pane, e.Value)
	return pane.Data
}

// effort returns the number of key groups that a search always reads, and the limit of a sample. Keys
// are assigned by their hash, so any key groups are a fair sample.
func effort(c *Change, m *checkpoint.Manifest) (groups, limit int) {
	if c.CheckAll {
		return m.KeyGroups, unlimited
	}
	var size int64
	for _, file := range slices.Concat(m.Bases, m.Deltas) {
		size += file.Length - file.Rest
	}
	if size <= scanBytes {
		return m.KeyGroups, wholeSample
	}
	return 1 + int(int64(m.KeyGroups)*largeScanBytes/size), largeSample
}

// fill reads the values of the samples' states, and the timers and calls for p. It calls afterGroup
// after each key group.
func fill(ctx context.Context, c *Change, state *statequery.Snapshot, samples []*sample, p *pending, afterGroup func() error) error {
	groups, limit := effort(c, state.Manifest)
	wanted := map[uint16][]*sample{stored.Timer.ID: nil} // several modules may declare a shared state
	for _, s := range samples {
		if id, known := s.valuesID(&state.Dictionary); known {
			wanted[id], s.limit = append(wanted[id], s), limit
		}
	}
	read, deadline := 0, time.Now().Add(scanTime)
	err := state.ScanUnpaced(ctx, stored.Filter{IDs: maps.Keys(wanted)}, time.Now().UnixMilli(), func(entries stored.Group) error {
		for e := range entries {
			if e.Delayed != nil {
				p.addDelayed(e)
			}
			for _, s := range wanted[e.State] {
				s.addEntry(e)
			}
		}
		if err := afterGroup(); err != nil {
			return err
		}
		read++
		last := read == state.Manifest.KeyGroups
		maps.DeleteFunc(wanted, func(id uint16, samples []*sample) bool {
			if id == stored.Timer.ID {
				p.partial = !last
				return read >= groups && !p.removesReceiver
			}
			whole := last || samples[0].state.Broadcast() // each key group has a copy of a broadcast state
			for _, s := range samples {
				s.scale = 0
				if !whole {
					s.scale = float64(state.Manifest.KeyGroups) / float64(read)
				}
			}
			return whole || read >= groups && !slices.ContainsFunc(samples, func(s *sample) bool { return s.seen < minSample })
		})
		if len(wanted) == 0 || read >= groups && time.Now().After(deadline) {
			return errEnough
		}
		return ctx.Err()
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}
