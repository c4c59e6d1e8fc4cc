package mapindex

import (
	"encoding/binary"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// State is the state ID of the pages of all indexes. No dictionary assigns it.
const State = functions.AnswersState &^ functions.MapEntries

// marker starts the root of a tree. In a flat root it would be a key length of 256, which is invalid.
const marker = "\x80\x02"

// maxRuns is the format's limit on the runs of a node.
const maxRuns = 255

// Paged reports whether the value of a root entry is the top of a tree.
func Paged(root []byte) bool { return len(root) >= len(marker) && string(root[:len(marker)]) == marker }

// SplitKey returns the state and address of the map that has a page, and the key after the address.
func SplitKey(key []byte) (state uint16, address, rest []byte, ok bool) {
	address, rest, ok = functions.SplitMapEntry(key)
	if !ok || len(rest) < 2 {
		return 0, nil, nil, false
	}
	return binary.LittleEndian.Uint16(rest), address, rest, true
}

// locate returns an absent entry for a page, whose key it appends to memory.
func (x *Index) locate(memory *[]byte, id, page int64) statestore.Entry {
	at := len(*memory)
	b := functions.AppendMapEntry(*memory, x.entry.Key, nil)
	*memory = appendNumbers(binary.LittleEndian.AppendUint16(b, x.entry.State), id, page)
	key := (*memory)[at:]
	return statestore.Entry{Group: x.entry.Group, State: State, Hash: functions.Hash(key), Key: key}
}

// root is the decoded root entry of a tree.
type root struct {
	lastID int64
	step   int64 // expiry times are rounded up to this many ticks; 0 without a TTL
	top    node
	head   run // the newest changes
}

// node describes a subtree, and is stored in its parent. Page 0 of a branch lists its children, and
// pages 1 to runs are a node's runs, oldest first.
type node struct {
	low              []byte // lower bound of its keys; ignored for a first child
	id               int64
	branch           bool
	runs             int64
	records, deletes int64 // in its own runs
	keys             int64 // in the subtree; an estimate if they expire
	until            int64 // the latest in the subtree
}

func (n *node) firstPage() int64 {
	if n.branch {
		return 0
	}
	return 1
}

func (n *node) append(b []byte) []byte {
	return appendNumbers(functions.AppendPart(b, n.low), n.id, n.firstPage(), n.runs, n.records, n.deletes, n.keys, n.until)
}

func (r *root) append(b []byte) []byte {
	b = r.top.append(appendNumbers(append(b, marker...), r.lastID, r.step))
	return append(appendNumbers(b, r.head.records, r.head.deletes), r.head.data...)
}

func (r *root) parse(b []byte) (ok bool) {
	d := decoder{rest: b[len(marker):]}
	r.lastID, r.step, r.top = d.number(), d.number(), d.node()
	r.head.records, r.head.deletes = d.number(), d.number()
	if r.head.data = d.rest; d.bad {
		*r = root{}
	}
	return !d.bad
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// decoder reads varints and nodes. Invalid input sets bad and ends the input.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) number() int64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || n > math.MaxInt64 {
		*d = decoder{bad: true}
		return 0
	}
	d.rest = d.rest[size:]
	return int64(n)
}

func (d *decoder) node() (n node) {
	n.low, d.rest, _ = functions.NextPart(d.rest) // on failure, no number follows
	n.id, n.branch, n.runs = d.number(), d.number() == 0, d.number()
	n.records, n.deletes, n.keys, n.until = d.number(), d.number(), d.number(), d.number()
	if n.runs > maxRuns {
		*d = decoder{bad: true}
	}
	return n
}
