package history

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/statestore"
)

// State is the ID of the stored kind. The item of a Head is empty, and that of an Entry is its
// sequence number in 8 bytes, big endian.
const State = 0x7FF9

// Sequence returns the number of the Entry with an item. ok is false for the item of a Head.
func Sequence(item []byte) (sequence uint64, ok bool) {
	if len(item) != 8 {
		return 0, false
	}
	return binary.BigEndian.Uint64(item), true
}

// Head numbers the entries of a key. It has a fixed size, so that it can count skipped invocations
// at a storage quota. It expires with the last of its entries.
type Head struct {
	Oldest, Newest uint64 // sequence numbers, from 1; entries between them may have expired
	Skipped        uint64 // invocations after Newest that were not recorded
	Expires        uint64 // Unix ms
	Period         uint64 // see functions.Dictionary.History; that of the last recorded invocation, or 0
	Failing        uint64 // identifies the message of Newest, if it failed and will run again
}

func (h *Head) fields() [6]*uint64 {
	return [...]*uint64{&h.Oldest, &h.Newest, &h.Skipped, &h.Expires, &h.Period, &h.Failing}
}

// ParseHead decodes a head.
func ParseHead(value []byte) (h Head, err error) {
	if err := checkFormat(value); err != nil {
		return h, err
	}
	fields := h.fields()
	if len(value) != 1+8*len(fields) {
		return h, errDamaged
	}
	for i, field := range fields {
		*field = binary.LittleEndian.Uint64(value[1+8*i:])
	}
	if h.Newest-h.Oldest >= functions.MaxHistory {
		return Head{}, errDamaged
	}
	return h, nil
}

// Ring makes the writes that change the history of one address. Set its Head to the stored one, if
// there is one.
type Ring struct {
	Group    functions.KeyGroup
	Function uint16 // with Owner, the address in its stored form
	Owner    []byte
	Head     Head
}

// HeadKey returns the head's entry without a value, for a read.
func (r *Ring) HeadKey() statestore.Entry { return r.key(nil) }

// Key returns an entry without a value, for a read or a deletion.
func (r *Ring) Key(sequence uint64) statestore.Entry {
	var item [8]byte
	return r.key(binary.BigEndian.AppendUint64(item[:0], sequence))
}

func (r *Ring) key(item []byte) statestore.Entry {
	key := held.ResponseKey(r.Function, r.Owner, item)
	return statestore.Entry{Group: r.Group, State: State, Hash: functions.Hash(key), Key: key}
}

// Add appends the writes that make e the newest entry, and delete those beyond the limit. It moves
// the head's count of skipped invocations to e. The entry expires limit.KeepFor after its Time.
func (r *Ring) Add(writes []statestore.Entry, e *Entry, limit functions.HistoryLimit) []statestore.Entry {
	h := &r.Head
	e.Skipped += h.Skipped
	h.Oldest, h.Newest, h.Skipped = max(h.Oldest, 1), h.Newest+1, 0
	for ; h.Newest-h.Oldest >= uint64(max(limit.Last, 1)); h.Oldest++ {
		writes = append(writes, r.Key(h.Oldest))
	}
	if e.Outcome.Marker() {
		h.Failing = 0
	}
	return r.Replace(writes, e, limit)
}

// Replace appends the writes that store e in place of the newest entry.
func (r *Ring) Replace(writes []statestore.Entry, e *Entry, limit functions.HistoryLimit) []statestore.Entry {
	w := r.Key(r.Head.Newest)
	w.Value, w.Present, w.Expires = e.fit(), true, e.Time.Add(limit.KeepFor).UnixMilli()
	r.Head.Expires = max(r.Head.Expires, uint64(w.Expires))
	return append(writes, w, r.head())
}

// Skip appends the write that counts n invocations as not recorded, if the key has history.
func (r *Ring) Skip(writes []statestore.Entry, n int) []statestore.Entry {
	if r.Head.Newest == 0 {
		return writes
	}
	r.Head.Skipped += uint64(n)
	r.Head.Failing = 0
	return append(writes, r.head())
}

func (r *Ring) head() statestore.Entry {
	w, fields := r.HeadKey(), r.Head.fields()
	w.Value, w.Present, w.Expires = append(make([]byte, 0, 1+8*len(fields)), format), true, int64(r.Head.Expires)
	for _, field := range fields {
		w.Value = binary.LittleEndian.AppendUint64(w.Value, *field)
	}
	return w
}
