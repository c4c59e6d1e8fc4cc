package ingress

import (
	"math/bits"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// keyOrder is a stable counting sort of records by key. It compares only hashes: if two collide, their
// records share a run, and each key still keeps its order.
type keyOrder struct {
	table  []int32  // open-addressing hash table of run index + 1
	hashes []uint64 // by run
	starts []int32  // by run; first its length, then its next place in sorted
	runs   []int32  // by record
	sorted []int32
}

// sort returns the indexes of the records, with the keys in order of first appearance. They are valid
// until the next call. It also returns the number of keys, and the size of all keys and values.
func (o *keyOrder) sort(route *plan.Route, records []router.Record) (sorted []int32, keys, size int) {
	slots := 2 << bits.Len(uint(len(records)-1))
	o.table, o.runs, o.sorted = resize(o.table, slots), resize(o.runs, len(records)), resize(o.sorted, len(records))
	o.hashes, o.starts = o.hashes[:0], o.starts[:0]
	clear(o.table)
	for i := range records {
		r := &records[i]
		size += len(r.Key) + len(r.Value)
		hash := functions.Hash(keyOf(route, r))
		at := int(hash>>16) & (slots - 1)
		for o.table[at] != 0 && o.hashes[o.table[at]-1] != hash {
			at = (at + 1) & (slots - 1)
		}
		if o.table[at] == 0 {
			o.hashes, o.starts = append(o.hashes, hash), append(o.starts, 0)
			o.table[at] = int32(len(o.hashes))
		}
		o.runs[i] = o.table[at] - 1
		o.starts[o.runs[i]]++
	}
	next := int32(0)
	for run, length := range o.starts {
		o.starts[run], next = next, next+length
	}
	for i, run := range o.runs {
		o.sorted[o.starts[run]] = int32(i)
		o.starts[run]++
	}
	return o.sorted, len(o.hashes), size
}

func resize(s []int32, n int) []int32 { return slices.Grow(s[:0], n)[:n] }
