// Package mapindex keeps the keys of a map in order, on a state backend that has only exact lookups;
// see Index.
package mapindex

import (
	"bytes"
	"errors"
	"fmt"
	"sort"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// ClockGrace is how many milliseconds an expired key stays in an index. Its entry can reappear
	// if the clock is set back or the next host's clock is behind.
	ClockGrace = 60_000
	// maxDepth stops a descent through corrupt pages that form a cycle.
	maxDepth = 64
	// keptBytes is the size above which the scratch buffer is freed instead of reused.
	keptBytes = 1 << 20
)

// ErrCorrupt reports an index that cannot be decoded, or that lacks a page.
var ErrCorrupt = errors.New("corrupt map index")

// Reader is the part of a state backend that an Index uses.
type Reader interface {
	Read(now int64, entries []statestore.Entry) error
}

// Index reads and changes the index of one map at a time. The zero value is ready for Open.
//
// The root of an index is the state entry of the map's address. For a small map it is flat: it lists
// the keys. Otherwise it is the top of a buffer tree, whose pages are entries of State.
//
// A B-tree would add a whole leaf to the checkpoint for each random key. Here, changes move down in
// runs, which are sorted lists of insertions and deletions. They first collect in the root entry.
// Each node has up to a fixed number of runs, one per page, so it accepts another without reading or
// rewriting anything. A full node is flushed: a branch merges its runs and gives each child its
// share as one run, and a leaf merges its runs and splits. A key is thus written about once per
// level. A read merges the runs on the path to one leaf.
//
// A node is also flushed if its deletions exceed half of its keys. This bounds what a read skips,
// and leaves no page when the last key is deleted.
//
// Without a TTL the index is exact. With one, each key has a time by which its entry will have
// expired, and pages expire with their keys, so callers must check that a key's entry exists.
type Index struct {
	reader Reader
	now    int64
	entry  statestore.Entry // the root, as it was read
	root   root
	err    error

	shape  *shape // nil means usualShape
	writes []statestore.Entry
	memory *[]byte // backs writes

	// Scratch buffers.
	bytes    []byte
	runs     [][]byte
	children []node
	pages    []statestore.Entry
}

// Open selects a map by its root entry, which may be absent. The Index can be used until the next
// write to the backend. Errors are reported by Err.
func (x *Index) Open(r Reader, now int64, entry *statestore.Entry) {
	x.reader, x.now, x.entry, x.root, x.err = r, now, *entry, root{}, nil
	if x.bytes = x.bytes[:0]; cap(x.bytes) > keptBytes {
		x.bytes, x.runs, x.pages = nil, nil, nil
	}
	if Paged(entry.Value) {
		x.check(x.root.parse(entry.Value))
	}
}

// Err returns the first error since Open. After an error, all results are invalid.
func (x *Index) Err() error { return x.err }

func (x *Index) check(ok bool) bool {
	if !ok && x.err == nil {
		x.err = fmt.Errorf("%w: state %d of key %.100q; restore the job from a savepoint", ErrCorrupt, x.entry.State, x.entry.Key)
	}
	return x.err == nil
}

// Len returns the number of keys of a map without a TTL.
func (x *Index) Len() (n int64) {
	if Paged(x.entry.Value) {
		return x.root.top.keys + x.root.head.net()
	}
	for _, rest, ok := functions.NextPart(x.entry.Value); ok; _, rest, ok = functions.NextPart(rest) {
		n++
	}
	return n
}

// Keys appends the keys k with from <= k < next, in order. It chooses next, which is nil at the end
// of the map. There may be no keys before next. The keys are valid until the next call, and examined
// measures the work in keys.
func (x *Index) Keys(keys [][]byte, from []byte) (_ [][]byte, next []byte, examined int64) {
	if !Paged(x.entry.Value) {
		for key, rest, ok := functions.NextPart(x.entry.Value); ok; key, rest, ok = functions.NextPart(rest) {
			if examined++; len(from) == 0 || bytes.Compare(key, from) >= 0 {
				keys, from = append(keys, key), nil
			}
		}
		return keys, nil, examined
	}
	x.bytes, x.runs = x.bytes[:0], append(x.runs[:0], x.root.head.data)
	for n, depth := x.root.top, 0; !x.expired(n.until, x.now) && x.check(depth < maxDepth); depth++ {
		examined += n.records
		if x.children = x.load(x.children[:0], &n); len(x.children) == 0 {
			break
		}
		others := x.children[1:]
		i := sort.Search(len(others), func(i int) bool { return bytes.Compare(others[i].low, from) > 0 })
		if n = x.children[i]; i < len(others) {
			next = others[i].low
		}
	}
	for i, data := range x.runs {
		if data = data[offsetOf(data, from):]; next != nil {
			data = data[:offsetOf(data, next)]
		}
		x.runs[i] = data
	}
	for c := x.first(x.mergeAll(x.runs)); c.size > 0; x.advance(&c) {
		if c.until != deleted && !x.expired(c.until, x.now) {
			keys = append(keys, c.key())
		}
	}
	if x.err != nil {
		return keys[:0], nil, examined
	}
	return keys, next, examined
}

// expired reports whether the time of a record or node has passed at now.
func (x *Index) expired(until, now int64) bool { return x.root.step > 0 && until*tickMillis <= now }

// load appends a node's runs to x.runs, newest first, and its children to children.
func (x *Index) load(children []node, n *node) []node {
	x.pages = x.pages[:0]
	for page := n.runs; page >= n.firstPage(); page-- {
		x.pages = append(x.pages, x.locate(&x.bytes, n.id, page))
	}
	if x.err == nil {
		x.err = x.reader.Read(x.now, x.pages)
	}
	for i := range x.pages {
		switch page := &x.pages[i]; {
		case !x.check(page.Present || x.root.step > 0) || !page.Present:
		case int64(i) < n.runs:
			x.runs = append(x.runs, page.Value)
		default:
			for d := (decoder{rest: page.Value}); len(d.rest) > 0; x.check(!d.bad) {
				children = append(children, d.node())
			}
		}
	}
	if x.err != nil {
		return children[:0]
	}
	return children
}
