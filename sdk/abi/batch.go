package abi

import (
	"encoding/binary"
	"slices"
	"strconv"
	"unsafe"
)

var le = binary.LittleEndian

// Batch encodes a batch into a reusable buffer. Call Reset first. Then, for each group, call Group,
// State for each declared state in order, and Message at least once. Single can replace these
// three.
type Batch struct {
	buf    []byte // all of its room
	size   int    // of the batch so far
	group  int    // where the open group starts
	counts []int
}

// Reset starts an empty batch. now is in unix ms.
func (b *Batch) Reset(now int64, seed uint64) {
	b.size, b.counts = 0, b.counts[:0]
	h := b.extend(batchHeader)
	store64(h, 0, Version)
	store64(h, 8, uint64(now))
	store64(h, 16, seed)
	store64(h, 24, 0)
}

// Group starts the next group. function is an index into the module's description.
func (b *Batch) Group(function uint16, key []byte) {
	b.group = b.size
	b.counts = append(b.counts, 0)
	size := groupHeader + pad8(len(key))
	h := b.extend(size)
	store64(h, size-8, 0) // padding
	store64(h, 0, uint64(size)|uint64(function)<<32)
	store64(h, 8, uint64(len(key)))
	store64(h, 16, 0)
	storeBytes(h, groupHeader, key)
}

// State adds the value of the function's next state. An absent state has no value.
func (b *Batch) State(value []byte, present bool) {
	head := 1<<32 | uint64(len(value))
	if !present {
		head, value = 0, nil
	}
	size := stateHeader + pad8(len(value))
	h := b.extend(size)
	b.count(0, uint64(size)|1<<48) // the group's length, and its states
	store64(h, size-8, 0)
	store64(h, 0, head)
	storeBytes(h, stateHeader, value)
}

// Message adds a message to the current group. It panics if a type name exceeds [MaxName]; the host
// rejects such messages when they enter the job.
func (b *Batch) Message(m *Message) {
	if len(m.Type) > 0xFFFF || len(m.SenderType) > 0xFFFF {
		panic("abi: type names of " + strconv.Itoa(len(m.Type)) + " and " + strconv.Itoa(len(m.SenderType)) + " bytes")
	}
	b.counts[len(b.counts)-1]++
	size := pad8(messageHeader + len(m.Value) + len(m.Type) + len(m.SenderType) + len(m.SenderKey) + len(m.Ext))
	h := b.extend(size)
	b.count(0, uint64(size))
	b.count(8, 1<<32) // the group's messages
	store64(h, size-8, 0)
	store64(h, 0, uint64(size)|uint64(m.Kind)<<32|uint64(len(m.Type))<<48)
	store64(h, 8, uint64(m.Time))
	store64(h, 16, m.ID)
	store64(h, 24, uint64(len(m.Value))|uint64(len(m.SenderType))<<32)
	store64(h, 32, uint64(len(m.SenderKey))|uint64(len(m.Ext))<<32)
	at := storeBytes(h, messageHeader, m.Value)
	at = storeBytes(h, at, m.Type)
	at = storeBytes(h, at, m.SenderType)
	at = storeBytes(h, at, m.SenderKey)
	storeBytes(h, at, m.Ext)
}

// Single adds a group with one present state and one message, whose Type and SenderType must not
// exceed [MaxName]. It takes less than half the instructions of Group, State and Message
// (BenchmarkEngine in runtime/taskmanager).
func (b *Batch) Single(function uint16, key, state []byte, m *Message) {
	b.group = b.size
	b.counts = append(b.counts, 1)
	stateAt := groupHeader + pad8(len(key))
	messageAt := stateAt + stateHeader + pad8(len(state))
	size := messageAt + pad8(messageHeader+len(m.Value)+len(m.Type)+len(m.SenderType)+len(m.SenderKey)+len(m.Ext))
	h := b.extend(size)
	store64(h, stateAt-8, 0) // padding, ahead of what may stand in its place
	store64(h, messageAt-8, 0)
	store64(h, size-8, 0)
	store64(h, 0, uint64(size)|uint64(function)<<32|1<<48)
	store64(h, 8, uint64(len(key))|1<<32)
	store64(h, 16, 0)
	store64(h, stateAt, 1<<32|uint64(len(state)))
	message := unsafe.Add(h, messageAt)
	store64(message, 0, uint64(size-messageAt)|uint64(m.Kind)<<32|uint64(len(m.Type))<<48)
	store64(message, 8, uint64(m.Time))
	store64(message, 16, m.ID)
	store64(message, 24, uint64(len(m.Value))|uint64(len(m.SenderType))<<32)
	store64(message, 32, uint64(len(m.SenderKey))|uint64(len(m.Ext))<<32)
	storeShort(unsafe.Add(h, groupHeader), key)
	storeShort(unsafe.Add(h, stateAt+stateHeader), state)
	at := storeBytes(message, messageHeader, m.Value)
	if len(m.Type)+len(m.SenderType)+len(m.SenderKey) > 0 {
		at = storeBytes(message, at, m.Type)
		at = storeBytes(message, at, m.SenderType)
		at = storeBytes(message, at, m.SenderKey)
	}
	storeBytes(message, at, m.Ext)
}

// Bytes returns the encoded batch, valid until the next method call. It panics if the batch exceeds
// [MaxBytes].
func (b *Batch) Bytes() []byte {
	if b.size > MaxBytes {
		panic("abi: batch of " + strconv.Itoa(b.size) + " bytes")
	}
	le.PutUint32(b.buf[4:], uint32(len(b.counts)))
	le.PutUint32(b.buf[24:], uint32(b.size))
	return b.buf[:b.size]
}

// Len returns the current size of the batch in bytes.
func (b *Batch) Len() int { return b.size }

// Groups returns the number of groups added.
func (b *Batch) Groups() int { return len(b.counts) }

// Counts returns the number of messages in each group, for [Result.Open]. The slice is valid until
// the next Reset, Group or Single.
func (b *Batch) Counts() []int { return b.counts }

// count adds to a word of the open group's header.
func (b *Batch) count(at int, n uint64) {
	h := start(b.buf)
	store64(h, b.group+at, load64(h, b.group+at)+n)
}

// extend appends n bytes, whatever they held before, and returns where they are. It is the one check of bounds that a block has.
func (b *Batch) extend(n int) unsafe.Pointer {
	if b.size += n; b.size > len(b.buf) {
		b.grow()
	}
	return unsafe.Add(unsafe.Pointer(unsafe.SliceData(b.buf)), b.size-n)
}

// minGrowth is the least by which the buffer of a Batch grows: it comes to what batches take in few steps.
const minGrowth = 4 << 10

func (b *Batch) grow() {
	b.buf = slices.Grow(b.buf, b.size-len(b.buf)+minGrowth)
	b.buf = b.buf[:cap(b.buf)]
}
