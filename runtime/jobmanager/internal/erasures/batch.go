package erasures

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erase"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// batch maps addresses to the calls that erase them, so that each call gets its own result.
type batch struct {
	calls  []*call
	byKey  map[string][]*call
	listed *erased.Ledger // if the only call has a list: the erasures to repeat
}

func (s *Service) newBatch(ctx context.Context, calls []*call) (*batch, error) {
	b := &batch{calls: calls, byKey: map[string][]*call{}}
	for _, c := range calls {
		for _, key := range c.Keys {
			b.byKey[key] = append(b.byKey[key], c)
		}
	}
	if c := calls[0]; c.List != nil {
		ledger, err := s.Snapshots.Erasures(ctx, c.job)
		if err != nil {
			return nil, err
		}
		if b.listed, err = ledger.Lacking(c.List); err != nil {
			return nil, status.Error(status.Malformed, "bad-key", "invalid list of erasures", "cannot apply the list: "+err.Error()+"; nothing was erased")
		}
		c.result.Keys = b.listed.Keys()
	}
	return b, nil
}

// callsOf returns the calls that erase an address, which is as users write it.
func (b *batch) callsOf(function functions.TypeName, key []byte) (calls []*call) {
	if b.listed != nil && b.listed.Has(function, key) {
		return b.calls
	}
	for _, c := range b.byKey[string(key)] {
		if c.Function == (functions.TypeName{}) || c.Function == function {
			calls = append(calls, c)
		}
	}
	return calls
}

// match is an erase.Match that also notes the keys that it finds.
func (b *batch) match(function functions.TypeName, key []byte) bool {
	function, key = functions.UserAddress(function, key)
	calls := b.callsOf(function, key)
	for _, c := range calls {
		c.found[string(key)] = true
	}
	return calls != nil
}

// record adds a copy of entry to the ledger for each function. Only the first has the letters.
func (b *batch) record(ledger *erased.Ledger, entry erased.Erasure) error {
	if b.listed != nil {
		lacking, err := ledger.Lacking(b.calls[0].List)
		if err != nil {
			return err
		}
		hashes := map[string][]byte{}
		for _, e := range lacking.Erasures {
			hashes[e.Function] = append(hashes[e.Function], e.Hashes...)
		}
		for _, entry.Function = range slices.Sorted(maps.Keys(hashes)) {
			entry.Hashes = hashes[entry.Function]
			ledger.Add(new(entry))
			entry.Letters = nil
		}
		return nil
	}
	for _, r := range b.merged() {
		entry.Function = ""
		if r.Function != (functions.TypeName{}) {
			entry.Function = r.Function.String()
		}
		ledger.Add(new(entry), r.Keys...)
		entry.Letters = nil
	}
	return nil
}

// merged returns one request for each function and caller.
func (b *batch) merged() (all []Request) {
	for _, c := range b.calls {
		i := slices.IndexFunc(all, func(r Request) bool { return r.Function == c.Function && r.By == c.By })
		if i < 0 {
			i, all = len(all), append(all, c.Request)
			all[i].Keys = nil
		}
		all[i].Keys = append(all[i].Keys, c.Keys...)
	}
	return all
}

// detail describes the batch for the job's events.
func (b *batch) detail() string {
	var parts []string
	for _, r := range b.merged() {
		parts = append(parts, fmt.Sprintf("%s, requested by %s", &r, r.By))
	}
	return strings.Join(parts, "; ")
}

// report completes the result of each call.
func (b *batch) report(shared *ErasedKeys, removed erase.Counts) {
	for item, n := range removed {
		for _, c := range b.callsOf(functions.UserAddress(item.Function, []byte(item.Key))) {
			c.result.Removed[item.Kind] += n
		}
	}
	for _, c := range b.calls {
		r := &c.result
		r.Checkpoint, r.Purged, r.Remaining = shared.Checkpoint, shared.Purged, slices.Clone(shared.Remaining)
		for _, key := range c.Keys {
			if !c.found[key] {
				r.AddMissing(key)
			}
		}
		r.NotFound = r.Keys - len(c.found) // a list does not name its keys
	}
}
