package mapindex

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// shape sizes a tree, and is not part of the format. Larger values write fewer bytes per insertion
// (BenchmarkMapInsert) and make a seek slower (BenchmarkMapRange).
type shape struct {
	headRecords               int64
	children                  int // of a branch
	branchRuns, branchRecords int64
	leafRuns, leafRecords     int64 // a flush leaves at most half of leafRecords
}

var usualShape = shape{headRecords: 32, children: 32, branchRuns: 32, branchRecords: 1024, leafRuns: 8, leafRecords: 512}

// stepsPerTTL is the least number of steps in a TTL. Rewriting an entry changes the index once per
// step.
const stepsPerTTL = 8

// Change is a write to an entry of a map.
type Change struct {
	statestore.Entry
	Existed    bool
	OldExpires int64 // if it existed
}

// Update applies changes, which are sorted by their distinct keys, and turns a flat index into a tree.
// It appends the writes of the root and the pages to writes, and their bytes to memory.
func (x *Index) Update(writes []statestore.Entry, changes []Change, memory *[]byte) []statestore.Entry {
	r := &x.root
	x.writes, x.memory, x.shape = writes, memory, cmp.Or(x.shape, &usualShape)
	if !Paged(x.entry.Value) {
		x.convert(changes)
	}
	at := len(x.bytes)
	for i := range changes {
		c := &changes[i]
		switch _, key, _ := functions.SplitMapEntry(c.Key); {
		case !c.Present && c.Existed:
			x.bytes = appendRecord(x.bytes, key, deleted)
		case c.Present && (!c.Existed || x.until(c.Expires) > x.until(c.OldExpires)):
			x.bytes = appendRecord(x.bytes, key, x.until(c.Expires))
		}
	}
	if len(x.bytes) == at {
		return writes
	}
	r.head = x.measure(x.merge(x.bytes[at:], r.head.data))
	if r.head.records >= x.shape.headRecords || 2*r.head.deletes > r.top.keys+r.head.net() {
		x.pushHead()
	}
	e := x.entry
	e.Value, e.Expires = nil, 0
	if e.Present = r.head.records > 0 || r.top.runs > 0 || r.top.branch; e.Present {
		at := len(*memory)
		*memory = r.append(*memory)
		e.Value, e.Expires = (*memory)[at:], x.expires(max(r.top.until, r.head.until))
	}
	writes, x.writes, x.memory = x.writes, nil, nil
	return append(writes, e)
}

// convert makes the keys of a flat root the head of an empty tree.
func (x *Index) convert(changes []Change) {
	latest := x.entry.Expires
	for i := range changes {
		latest = cmp.Or(changes[i].Expires, latest)
	}
	if latest != 0 {
		x.root.step = max((latest-x.now)/tickMillis/stepsPerTTL, 1)
	}
	at := len(x.bytes)
	for key, rest, ok := functions.NextPart(x.entry.Value); ok; key, rest, ok = functions.NextPart(rest) {
		x.bytes = appendRecord(x.bytes, key, x.until(x.entry.Expires)) // the root outlives its entries
	}
	x.root.head.data = x.bytes[at:]
}

// until returns the time in the record of an entry.
func (x *Index) until(expires int64) int64 {
	if x.root.step == 0 {
		return permanent
	}
	return (expires/tickMillis/x.root.step + 1) * x.root.step
}

// expires returns the expiry time of a page.
func (x *Index) expires(until int64) int64 {
	if x.root.step == 0 {
		return 0
	}
	return until*tickMillis + ClockGrace
}

// pushHead moves the head into the tree, which grows at the top.
func (x *Index) pushHead() {
	r := &x.root
	x.children = x.push(x.children[:0], r.top, r.head, 0)
	for len(x.children) > 1 {
		x.children = x.writeBranches(nil, node{id: x.newID()}, x.children)
	}
	if r.top, r.head = (node{id: r.top.id}), (run{}); len(x.children) == 1 {
		r.top = x.children[0]
	}
}

func (x *Index) newID() int64 {
	x.root.lastID++
	return x.root.lastID
}

// push adds a run to a node, and appends the nodes that replace it to out.
func (x *Index) push(out []node, n node, r run, depth int) []node {
	if r.records == 0 || !x.check(depth < maxDepth) {
		return append(out, n)
	}
	runs, records := x.shape.leafRuns, x.shape.leafRecords
	if n.branch {
		runs, records = x.shape.branchRuns, x.shape.branchRecords
	}
	if n.runs < runs && n.records+r.records <= records && 2*(n.deletes+r.deletes) <= n.keys+r.net() {
		x.writeRun(&n, r)
		return append(out, n)
	}
	return x.flush(out, []node{n}, r.data, depth)
}

// flush is push for a full node, or for adjacent leaves, which it joins.
func (x *Index) flush(out, nodes []node, data []byte, depth int) []node {
	var children, next []node
	x.runs = append(x.runs[:0], data)
	for i := range nodes {
		children = x.load(children, &nodes[i])
		x.deletePages(&nodes[i])
	}
	data = x.mergeAll(x.runs)
	children = slices.DeleteFunc(children, func(n node) bool { return x.expired(n.until, x.now-ClockGrace) })
	empty := node{low: nodes[0].low, id: nodes[0].id}
	if len(children) == 0 {
		return x.writeLeaves(out, empty, x.live(data))
	}
	for len(children) > 0 {
		n, end := max(x.sparseLeaves(children), 1), len(data)
		if n < len(children) {
			end = offsetOf(data, children[n].low)
		}
		if n == 1 {
			next = x.push(next, children[0], x.measure(data[:end]), depth+1)
		} else {
			next = x.flush(next, children[:n], data[:end], depth+1)
		}
		children, data = children[n:], data[end:]
	}
	if len(next) == 1 {
		next[0].low = empty.low
		return append(out, next[0])
	}
	return x.writeBranches(out, empty, next)
}

// sparseLeaves returns the number of leading leaves that together fill at most a quarter of one.
func (x *Index) sparseLeaves(nodes []node) (n int) {
	for room := x.shape.leafRecords / 4; n < len(nodes) && !nodes[n].branch && nodes[n].records <= room; n++ {
		room -= nodes[n].records
	}
	return n
}

// writeLeaves divides a run evenly among new leaves, of which the empty node n is the first.
func (x *Index) writeLeaves(out []node, n node, data []byte) []node {
	left, most := x.measure(data).records, x.shape.leafRecords/2
	for leaves := (left + most - 1) / most; leaves > 0; leaves-- {
		r := x.take(data, left/leaves)
		x.writeRun(&n, r)
		out, data, left = append(out, n), data[len(r.data):], left-r.records
		if c := x.first(data); c.size > 0 {
			n = node{low: c.key(), id: x.newID()}
		}
	}
	return out
}

// writeBranches divides children evenly among new branches, of which the empty node n is the first.
func (x *Index) writeBranches(out []node, n node, children []node) []node {
	for branches := (len(children) + x.shape.children - 1) / x.shape.children; branches > 0; branches-- {
		own, at := children[:len(children)/branches], len(x.bytes)
		for i := range own {
			x.bytes = own[i].append(x.bytes)
			n.branch, n.keys, n.until = true, n.keys+own[i].keys, max(n.until, own[i].until)
		}
		x.writePage(&n, 0, x.bytes[at:])
		if out, children = append(out, n), children[len(own):]; len(children) > 0 {
			n = node{low: children[0].low, id: x.newID()}
		}
	}
	return out
}

func (x *Index) writeRun(n *node, r run) {
	n.runs, n.records, n.deletes = n.runs+1, n.records+r.records, n.deletes+r.deletes
	n.keys, n.until = n.keys+r.net(), max(n.until, r.until)
	x.writePage(n, n.runs, r.data)
}

func (x *Index) writePage(n *node, page int64, value []byte) {
	e := x.locate(x.memory, n.id, page)
	at := len(*x.memory)
	*x.memory = append(*x.memory, value...)
	e.Value, e.Present, e.Expires = (*x.memory)[at:], true, x.expires(n.until)
	x.writes = append(x.writes, e)
}

func (x *Index) deletePages(n *node) {
	for page := n.firstPage(); page <= n.runs; page++ {
		x.writes = append(x.writes, x.locate(x.memory, n.id, page))
	}
}

// Delete returns the writes that delete the index, but not the map's entries.
func (x *Index) Delete() (writes []statestore.Entry) {
	x.writes, x.memory = nil, new([]byte)
	if Paged(x.entry.Value) {
		x.deleteTree(x.root.top, 0)
	}
	e := x.entry
	e.Value, e.Present, e.Expires = nil, false, 0
	writes, x.writes, x.memory = x.writes, nil, nil
	return append(writes, e)
}

func (x *Index) deleteTree(n node, depth int) {
	if x.deletePages(&n); !n.branch || !x.check(depth < maxDepth) {
		return
	}
	n.runs = 0 // only the children are needed
	for _, child := range x.load(nil, &n) {
		x.deleteTree(child, depth+1)
	}
}
