// Package collections serves a running guest's maps, lists and aggregates; see Buffer.
package collections

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxMapWrites limits the bytes that a batch writes to collections, like the size of a result.
	maxMapWrites = 32 << 20
	// writeRoom is the overhead per write: a mapWrite and its slot in latest.
	writeRoom = 128
	// usualBits sizes latest for two writes per message, at half load.
	usualBits = 8
	// keptWrites is the size above which the buffers, up to 200 MB, are freed instead of reused.
	keptWrites = 4 << 20
)

// Buffer holds one guest call's writes to collections, tagged with their message, until the response
// says which messages succeeded. Reads see the buffered writes, and nothing reaches the backend
// during the call, so a failed message leaves no trace.
//
// A driver calls Serve before the guest runs, Resolve after it, and then Stage and Commit for
// each group in order. A Buffer belongs to the task's goroutine.
type Buffer struct{ Maps }

// New returns a Buffer that appends the writes of successful messages to staged.
func New(s *scope.Scope, state *keyed.Store, seed uint64, staged *[]statestore.Entry) Buffer {
	return Buffer{Maps{scope: s, state: state, seed: seed, staged: staged}}
}

// Err returns a failure of the backend, which must end the attempt.
func (m *Buffer) Err() error { return m.err }

// Full reports whether a write was refused for lack of room, which a smaller batch may have.
func (m *Buffer) Full() bool { return m.full }

// NeedsStage reports whether there are writes for Stage.
func (m *Buffer) NeedsStage() bool { return len(m.writes) > 0 || m.changed || m.hasMoves }

// NeedsCommit reports whether there are changes for Commit.
func (m *Buffer) NeedsCommit() bool { return len(m.shared.changes) > 0 || m.bulk }

// Modified reports whether the call changed a collection. Writes that may be renewals do not count,
// nor do moves between lists, which following a list makes.
func (m *Buffer) Modified() bool {
	return len(m.writes) > 0 && m.used == 0 || m.changed || m.NeedsCommit()
}

// Shrink frees all buffers.
func (m *Buffer) Shrink() { m.shrink() }

// Maps is the guest's side of a Buffer, and implements abi.Maps. Package taskmanager exports it.
type Maps struct {
	scope  *scope.Scope
	state  *keyed.Store
	seed   uint64
	staged *[]statestore.Entry // receives the writes of successful messages
	batch  *batch.Batch
	err    error // a backend failure, which ends the attempt

	writes  []mapWrite    // in group order
	latest  []int32       // hash table of index+1 into writes; a Go map costs 10% of BenchmarkKinds
	shift   uint8         // see bucket
	memory  scratch.Arena // backs names and values
	size    int           // total size of the writes
	full    bool          // a write was refused, so the messages must run one by one
	settled int           // number of writes that stage has handled
	used    uint64        // a bit for each group whose reads renewed an entry
	shared  broadcastWrites
	ids     idSources

	reads   []statestore.Entry // each group's last read, which its next write usually targets
	readers uint64             // a bit for each valid element of reads
	cursor  cursor

	otherCursors []cursor // see switchCursor
	hasMoves     bool

	groups  []openGroup
	opened  uint64         // a bit for each valid element of groups
	changed bool           // a list was written or a map cleared
	bulk    bool           // Stage may add to purges
	purges  []func() error // see Commit

	remote   statestore.Remote // nil for a local backend
	prefetch prefetchState

	// Scratch buffers.
	name      []byte
	measure   []byte // an aggregate, or a length
	unknown   []statestore.Entry
	changes   []mapindex.Change
	indexer   keyed.Indexer
	ahead     []statestore.Entry // see beginAhead
	aheadKeys []byte
	entrySize int // see page

	overwritten [][]byte // see listOverwritten
}

// openGroup has the collections of a group for which the call needs more than its writes.
type openGroup struct {
	lists []list
	maps  []wholeMap

	moves       []int // the message of each
	stagedMoves int
}

func (m *Maps) open(group int) *openGroup {
	if m.groups == nil {
		m.groups = make([]openGroup, batch.MaxMessages)
	}
	g := &m.groups[group]
	if m.opened&(1<<group) == 0 {
		m.opened, g.lists, g.maps = m.opened|1<<group, g.lists[:0], g.maps[:0]
		g.moves, g.stagedMoves = g.moves[:0], 0
	}
	return g
}

func (m *Maps) shrink() { *m = Maps{scope: m.scope, state: m.state, seed: m.seed, staged: m.staged} }

// mapWrite is a message's last write to an entry.
type mapWrite struct {
	group, message int
	state          uint16 // as in statestore.Entry
	listed         bool   // the entry belongs to a map, whose index may change
	present        bool
	known, existed bool  // whether the entry existed before the batch, if known
	before         int32 // previous write in the same bucket, as in latest
	hash           uint64
	expires        int64 // as in statestore.Entry
	oldExpires     int64 // if it existed
	name, value    []byte
}

// mapping is an Invoker whose guest may access collections.
type mapping interface{ ServeMaps(*Maps) }

// Begin discards the buffered writes, because the guest starts the batch from its beginning.
func (m *Maps) Begin() {
	if max(m.size, len(m.memory)) > keptWrites {
		*m.staged = nil // it refers to the buffers
		old := *m
		m.shrink()
		m.batch, m.remote, m.err = old.batch, old.remote, old.err
		m.prefetch = prefetchState{scouting: old.prefetch.scouting, missed: old.prefetch.missed, missedBytes: old.prefetch.missedBytes}
	}
	m.writes, m.memory, m.size, m.settled, m.hasMoves = m.writes[:0], m.memory[:0], 0, 0, false
	m.dropCursors()
	m.rehash(usualBits)
	m.ids.ordinals.Reset()
	m.full, m.used, m.shared = false, 0, broadcastWrites{}
	m.opened, m.changed, m.bulk, m.purges = 0, false, false, nil
	for ; m.readers != 0; m.readers &= m.readers - 1 {
		m.reads[bits.TrailingZeros64(m.readers)].Value = nil
	}
}

// Serve connects a guest to the collections of a batch.
func (m *Buffer) Serve(b *batch.Batch, invoker plan.Invoker) {
	m.batch, m.prefetch.reads, m.prefetch.trips = b, 0, 0
	m.remote, _ = m.state.Backend.(statestore.Remote)
	m.Begin()
	if guest, ok := invoker.(mapping); ok {
		guest.ServeMaps(&m.Maps)
	}
}

// find resolves a guest's reference to a collection.
func (m *Maps) find(group, index int) (s *plan.Collection, ok bool) {
	if group < 0 || group >= m.batch.NumGroups {
		return nil, false
	}
	called := m.function(group).Collections
	if index < 0 || index >= len(called) {
		return nil, false
	}
	return &called[index], true
}

func (m *Maps) function(group int) *plan.Function {
	return &m.scope.Plan.Functions[m.batch.Groups[group].Target]
}

// address is the key of a group.
func (m *Maps) address(group int) []byte { return m.batch.Messages[m.batch.Groups[group].First].Key }

func (m *Maps) keyGroup(group int) functions.KeyGroup {
	return functions.GroupOf(m.batch.Groups[group].Hash, m.scope.Groups)
}

// bucket returns the slot in latest for a hash. The random factor defeats chosen collisions.
func (m *Maps) bucket(hash uint64) *int32 {
	return &m.latest[hash*(m.seed*2+0x9e3779b97f4a7c15)>>(m.shift&63)]
}

// rehash rebuilds latest with 1<<bits buckets.
func (m *Maps) rehash(bits uint8) {
	m.latest, m.shift = slices.Grow(m.latest[:0], 1<<bits)[:1<<bits], 64-bits
	clear(m.latest)
	for i := range m.writes {
		last := m.bucket(m.writes[i].hash)
		m.writes[i].before, *last = *last, int32(i+1)
	}
}

// written returns the last buffered write to an entry, or nil.
func (m *Maps) written(state uint16, hash uint64, name []byte) *mapWrite {
	for at := *m.bucket(hash); at > 0; at = m.writes[at-1].before {
		if w := &m.writes[at-1]; w.hash == hash && w.state == state && bytes.Equal(w.name, name) {
			if from, _ := m.cleared(w.group, state); int(at) <= from {
				return nil
			}
			return w
		}
	}
	return nil
}

// get returns a map entry as the running message sees it, without copying.
func (m *Maps) get(group int, state uint16, key []byte) (value []byte, present bool) {
	m.name = functions.AppendMapEntry(m.name[:0], m.state.Home(m.address(group), state), key)
	return m.look(group, state|functions.MapEntries, functions.Hash(m.name), m.name)
}

// look is get for a full backend key.
func (m *Maps) look(group int, state uint16, hash uint64, name []byte) (value []byte, present bool) {
	if w := m.written(state, hash, name); w != nil {
		return w.value, w.present
	}
	if _, cleared := m.cleared(group, state); cleared {
		return nil, false
	}
	return m.read(group, state, hash, name)
}

// readRoot reads the stored index of a map, or span of a list.
func (m *Maps) readRoot(root *statestore.Entry, group int, state uint16) {
	address, hash := m.address(group), m.batch.Groups[group].Hash
	if m.scope.Plan.Shared(state) {
		address = m.state.Home(address, state)
		hash = functions.Hash(address)
	}
	m.read(group, state, hash, address)
	*root = m.reads[group]
	root.Key = address
}

// number encodes an int64 value, which is valid until the next call.
func (m *Maps) number(n int64) []byte {
	m.measure = binary.LittleEndian.AppendUint64(m.measure[:0], uint64(n))
	return m.measure
}

// read reads an entry from the backend, ignoring buffered writes.
func (m *Maps) read(group int, state uint16, hash uint64, name []byte) (value []byte, present bool) {
	for len(m.reads) <= group {
		m.reads = append(m.reads, statestore.Entry{})
	}
	e := &m.reads[group]
	e.Group, e.State, e.Hash, e.Key = m.keyGroup(group), state, hash, append(e.Key[:0], name...)
	m.readers |= 1 << group
	hidden := m.batch.Blank&(1<<group) != 0 && !m.scope.Plan.Shared(state&^functions.MapEntries)
	if hidden || m.remote != nil && !m.mayRead(e) || !m.readAll(m.reads[group:group+1]) {
		e.Value, e.Present, e.Expires = nil, false, 0
	}
	return e.Value, e.Present
}

// lastRead returns a group's last read in this batch, if it was of the given state.
func (m *Maps) lastRead(group int, state uint16) *statestore.Entry {
	if m.readers&(1<<group) == 0 || m.reads[group].State != state {
		return nil
	}
	return &m.reads[group]
}

// readAll reads entries. If the backend fails, it records the error and returns false.
func (m *Maps) readAll(entries []statestore.Entry) bool {
	err := m.state.Read(m.scope.Now, entries)
	if err != nil {
		m.err = errors.Join(m.err, err)
	}
	return err == nil
}

// setting is MapGet for a value of the job's config.
func (m *Maps) setting(name, out []byte) int {
	value, ok := m.scope.Plan.Settings[string(name)]
	if !ok {
		return abi.MapAbsent
	}
	if len(value) <= len(out) {
		copy(out, value)
	}
	return len(value)
}

// MapGet reads an entry.
func (m *Maps) MapGet(group, index int, key, out []byte) int {
	switch index {
	case abi.ConfigMap:
		return m.setting(key, out)
	case abi.IDMap:
		return m.lastID(out)
	}
	s, ok := m.find(group, index)
	if !ok {
		return abi.MapUnknown
	}
	if len(key) > functions.MaxMapKey {
		return abi.MapKey
	}
	var value []byte
	present := false
	switch {
	case s.List:
		value, present = m.getListed(group, s, key)
	case s.Aggregate != "":
		value, present = m.look(group, s.State, m.batch.Groups[group].Hash, m.address(group))
	default:
		if value, present = m.get(group, s.State, key); present && s.AfterUse {
			if refused := m.use(group, index, s, key); refused != 0 {
				return refused
			}
		}
	}
	if !present {
		return abi.MapAbsent
	}
	if len(value) <= len(out) {
		copy(out, value)
	}
	return len(value)
}

// MapSet writes an entry.
func (m *Maps) MapSet(group, message, index int, key, value []byte) int {
	if from, to, moves := abi.SplitMapMove(index); moves {
		return m.move(group, message, from, to, key, value)
	}
	return m.write(group, message, index, key, value, true)
}

// MapDelete deletes an entry.
func (m *Maps) MapDelete(group, message, index int, key []byte) int {
	if index == abi.IDMap {
		return m.nextID(group, message, key)
	}
	if index&abi.MapWhole != 0 {
		return m.deleteWhole(group, message, index&^abi.MapWhole, key)
	}
	return m.write(group, message, index, key, nil, false)
}

// writable is find for a write, which must name a message and must not follow one of a later group.
func (m *Maps) writable(group, message, index int) (s *plan.Collection, ok bool) {
	s, ok = m.find(group, index)
	return s, ok && message >= 0 && message < int(m.batch.Groups[group].Count) && (len(m.writes) == 0 || group >= m.writes[len(m.writes)-1].group)
}

func (m *Maps) write(group, message, index int, key, value []byte, present bool) int {
	s, ok := m.writable(group, message, index)
	if !ok {
		return abi.MapUnknown
	}
	if len(key) > functions.MaxMapKey {
		return abi.MapKey
	}
	if s.List {
		return m.writeList(group, message, s, key, value, present)
	}
	if s.Aggregate != "" {
		return m.writeAggregate(group, message, s, value, present)
	}
	if m.scope.Plan.Shared(s.State) {
		return m.writeBroadcast(group, message, s.State, key, value, present)
	}
	return m.writeMap(group, message, s.State, key, value, present, s.Expiry(m.writeTime(group)))
}

func (m *Maps) writeMap(group, message int, state uint16, key, value []byte, present bool, expires int64) int {
	var w mapWrite // field by field, as in Batch.Add
	w.group, w.message, w.state, w.listed = group, message, state|functions.MapEntries, true
	w.present, w.expires, w.value = present, expires, value
	w.name, w.hash = m.nameOf(group, w.state, key)
	whole := m.whole(group, state)
	if whole == nil {
		return m.put(&w)
	}
	_, existed := m.look(group, w.state, w.hash, w.name)
	result := m.put(&w)
	if result == 0 {
		whole.length += growth(existed, present)
	}
	return result
}

// writeAggregate adds a number to an aggregate, or deletes the aggregate.
func (m *Maps) writeAggregate(group, message int, s *plan.Collection, value []byte, present bool) int {
	w := mapWrite{group: group, message: message, state: s.State, present: present, hash: m.batch.Groups[group].Hash, name: m.address(group)}
	if present {
		if len(value) != 8 {
			return abi.MapValue
		}
		n := int64(binary.LittleEndian.Uint64(value))
		old, _ := m.look(group, s.State, w.hash, w.name)
		function := m.function(group)
		w.value, w.expires = m.number(abi.Aggregate(s.Aggregate, old, n)), function.Lifetimes.Expiry(function.Inline+s.At, m.writeTime(group))
	}
	return m.put(&w)
}

// nameOf returns the backend key and hash of an entry in a group's own map.
func (m *Maps) nameOf(group int, state uint16, key []byte) (name []byte, hash uint64) {
	if e := m.lastRead(group, state); e != nil {
		if _, read, _ := functions.SplitMapEntry(e.Key); bytes.Equal(read, key) {
			return e.Key, e.Hash
		}
	}
	m.name = functions.AppendMapEntry(m.name[:0], m.address(group), key)
	return m.name, functions.Hash(m.name)
}

// put buffers a copy of a write.
func (m *Maps) put(w *mapWrite) int {
	if !w.present {
		w.expires = 0
	}
	last, size := m.written(w.state, w.hash, w.name), len(w.value)
	again := last != nil && last.message == w.message
	if !again {
		size += len(w.name) + writeRoom
	}
	switch {
	case len(w.value) > statestore.MaxValueBytes:
		return abi.MapValue
	case m.size+size > maxMapWrites:
		return m.overflow()
	default:
		m.size += size
	}
	if again {
		last.value, last.present, last.expires = m.memory.Keep(w.value), w.present, w.expires
		m.addToCursors(last)
		return 0
	}
	if e := m.lastRead(w.group, w.state); e != nil && e.Hash == w.hash && bytes.Equal(e.Key, w.name) {
		w.known, w.existed, w.oldExpires = true, e.Present, e.Expires
	}
	bucket := m.bucket(w.hash)
	to := scratch.Extend(&m.writes) // field by field, as in Batch.Add
	to.group, to.message, to.state, to.listed, to.present, to.known, to.existed = w.group, w.message, w.state, w.listed, w.present, w.known, w.existed
	to.before, to.hash, to.expires, to.name, to.value = *bucket, w.hash, w.expires, m.memory.Keep(w.name), m.memory.Keep(w.value)
	to.oldExpires, *bucket = w.oldExpires, int32(len(m.writes))
	if 2*len(m.writes) > len(m.latest) {
		m.rehash(64 - m.shift + 2)
	}
	m.addToCursors(to)
	return 0
}

// overflow refuses a write because the batch's buffer is full.
func (m *Maps) overflow() int {
	m.full = true
	return abi.MapFull
}

// use renews a map entry that get has just found, and returns an abi.Maps result. Reads do not
// identify their message, so the write is attributed to the group's first.
func (m *Maps) use(group, index int, s *plan.Collection, key []byte) int {
	e := &m.reads[group]
	if m.written(s.State|functions.MapEntries, functions.Hash(m.name), m.name) != nil || s.Covers(e.Expires, m.writeTime(group), m.scope.Now) {
		return 0
	}
	m.used |= 1 << group
	return m.write(group, 0, index, key, e.Value, true)
}

// errRenewal makes a partly failed group run one by one, so that the failed message renews nothing.
var errRenewal = errors.New("cannot tell which message used a map entry")
