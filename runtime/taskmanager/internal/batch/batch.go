// Package batch groups the messages of one guest call by address, without allocating.
package batch

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// MaxMessages is the size of a full batch. Batches of 256 messages are no faster.
	MaxMessages = 64
	// MaxBytes closes a batch of large messages, so that guest buffers stay small.
	MaxBytes = 32 << 10
	// tableSlots keeps hash collisions, and the branch mispredictions that they cause, rare.
	tableSlots = 8 * MaxMessages
)

// Batch holds messages for one module. Groups, and the messages in each, are in order of arrival.
// Messages refer to the caller's memory.
type Batch struct {
	Messages  [MaxMessages]functions.Message
	Next      [MaxMessages]int16 // index of the next message in the same group, or -1
	Groups    [MaxMessages]Group
	table     [tableSlots]uint8 // open-addressing hash table of group index + 1
	Len       int               // number of messages
	NumGroups int
	Bytes     int
	Isolated  bool   // each message must get its own call
	Blank     uint64 // a bit for each group whose keyed state appears empty, in a probe of a window chain
}

// Group is the list of messages for one address.
type Group struct {
	Hash        uint64 // of the key
	Target      uint16
	First, last int16
	Count       int16
}

// Reset empties the batch.
func (b *Batch) Reset() {
	b.Len, b.NumGroups, b.Bytes, b.Isolated, b.Blank = 0, 0, 0, false, 0
	b.table = [tableSlots]uint8{}
}

// First returns the first message of a group. The modulo only removes a bounds check.
func (b *Batch) First(g *Group) *functions.Message { return &b.Messages[uint(g.First)%MaxMessages] }

// Nth returns the index of a group's nth message.
func (b *Batch) Nth(g *Group, n int) int16 {
	at := g.First
	for range n {
		at = b.Next[at]
	}
	return at
}

// Full reports whether the batch must run before it takes another message.
func (b *Batch) Full() bool { return b.Len == MaxMessages || b.Bytes >= MaxBytes }

// Mixed reports whether the batch has messages for more than one function.
func (b *Batch) Mixed() bool {
	for i := 1; i < b.NumGroups; i++ {
		if b.Groups[i].Target != b.Groups[0].Target {
			return true
		}
	}
	return false
}

// Has reports whether the batch has a message for the address of m.
func (b *Batch) Has(m *functions.Message, hash uint64) bool { return *b.slot(m, hash) != 0 }

// Find returns the group for the address of m, or nil.
func (b *Batch) Find(m *functions.Message, hash uint64) *Group {
	if at := *b.slot(m, hash); at != 0 {
		return &b.Groups[at-1]
	}
	return nil
}

// Add appends a message whose key has the given hash. It copies field by field, because a struct
// copy of freshly written fields stalls store forwarding, which costs 5% of BenchmarkEngine.
func (b *Batch) Add(m *functions.Message, hash uint64) {
	to := &b.Messages[b.Len]
	to.Target, to.Sender, to.Kind, to.Attempts, to.Time = m.Target, m.Sender, m.Kind, m.Attempts, m.Time
	to.Key, to.SenderKey, to.Value, to.Ext = m.Key, m.SenderKey, m.Value, m.Ext
	b.Link(hash)
}

// Link is Add for a message that the caller has written to Messages[Len].
func (b *Batch) Link(hash uint64) {
	i := int16(b.Len)
	m := &b.Messages[i]
	b.Next[i] = -1
	b.Len++
	b.Bytes += len(m.Key) + len(m.Value) + len(m.Ext)
	at := b.slot(m, hash)
	if *at == 0 {
		g := &b.Groups[b.NumGroups]
		g.Hash, g.Target, g.First, g.last, g.Count = hash, m.Target, i, i, 1
		b.NumGroups++
		*at = uint8(b.NumGroups)
		return
	}
	g := &b.Groups[*at-1]
	b.Next[g.last] = i
	g.last = i
	g.Count++
}

// LinkAlone is like Link, but the message gets its own group even if its address has one. It is for
// steps, which have no state and keep the order of all records.
func (b *Batch) LinkAlone() {
	i, m := int16(b.Len), &b.Messages[b.Len]
	b.Next[i], b.Groups[b.NumGroups] = -1, Group{Target: m.Target, First: i, last: i, Count: 1}
	b.Len++
	b.NumGroups++
	b.Bytes += len(m.Key) + len(m.Value) + len(m.Ext)
}

// slot returns the table slot for the address of m, which is 0 if the address has no group.
func (b *Batch) slot(m *functions.Message, hash uint64) *uint8 {
	for slot := (hash >> 16) % uint64(len(b.table)); ; slot = (slot + 1) % uint64(len(b.table)) {
		at := &b.table[slot]
		if *at == 0 {
			return at
		}
		if g := &b.Groups[*at-1]; g.Hash == hash && g.Target == m.Target && string(b.Messages[g.First].Key) == string(m.Key) {
			return at
		}
	}
}

// Locate points every step-th entry at the given state of the next group.
func (b *Batch) Locate(entries []statestore.Entry, step int, groups []Group, state uint16, keyGroups int) {
	for i := range groups {
		g, e := &groups[i], &entries[i*step]
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, keyGroups), state, g.Hash, b.First(g).Key
	}
}
