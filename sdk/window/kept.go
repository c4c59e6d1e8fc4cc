package window

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// A kept firing is a message for the fire handler that is stored until it has been handled, because
// it is too large for a queue or a dead letter, or because a later firing may replace it. Its entries
// have a pane number that no time reaches. Chunk 0 is a Pane with the window's bounds as First and
// Last, and the other chunks hold the message.

const (
	// MaxKeptID is the highest ID of a kept firing. The lowest is 1.
	MaxKeptID      = 1 << 61
	keptBase       = math.MinInt64
	keptChunkBytes = 1 << 20
	// replaceableBytes is the size of an item of the entry replaceable.
	replaceableBytes = 24
)

// replaceable is the entry that lists the kept firings whose windows can fire again. An item is the
// ID, the start and the end, each a little-endian i64.
var replaceable = ID{Pane: keptBase}

// KeptFirings are the kept firings of an Operator's address.
type KeptFirings struct{ o *Operator }

// Kept returns the address's kept firings.
func (o *Operator) Kept() KeptFirings { return KeptFirings{o} }

// parseFiring returns the bounds and the timing of a result of Firing.AppendJSON.
func parseFiring(message []byte) (f Firing, ok bool) {
	_, err := fmt.Fscanf(bytes.NewReader(message), `{"start":%d,"end":%d,"timing":%d`, &f.Start, &f.End, &f.Timing)
	return f, err == nil
}

// Replaceable reports whether the window that has just produced a message can fire again.
func (k KeptFirings) Replaceable(message []byte) bool {
	f, ok := parseFiring(message)
	return ok && f.Timing != Cleanup && (f.Timing == Early || k.o.Spec.Lateness > 0)
}

// Keep stores the message of the address's latest firing under a new ID. It stays until Release, or
// until its window fires again.
func (k KeptFirings) Keep(id int64, message []byte) {
	k.Complete(id, k.Append(id, 0, message), message)
}

// Append adds a piece of a message to the chunks that are stored under an ID, and returns their new
// number. With Complete, it is Keep for a message that is too large to hold in memory.
func (k KeptFirings) Append(id, chunks int64, piece []byte) int64 {
	for chunk := range slices.Chunk(piece, keptChunkBytes) {
		chunks++
		k.o.Store.Write(ID{keptBase + id, chunks}, chunk)
	}
	return chunks
}

// Complete makes the appended chunks a kept firing. It needs the message only up to its parts.
func (k KeptFirings) Complete(id, chunks int64, message []byte) {
	f, _ := parseFiring(message)
	k.o.write(&Pane{}, &Pane{Number: keptBase + id, First: f.Start, Last: f.End, Chunks: chunks})
	if k.Replaceable(message) {
		list := bytes.Clone(k.o.Store.Read(nil, replaceable, 1)[0])
		for _, n := range []int64{id, f.Start, f.End} {
			list = binary.LittleEndian.AppendUint64(list, uint64(n))
		}
		k.o.Store.Write(replaceable, list)
	}
}

// Read returns the pieces of a kept firing's message, or nil if it is no longer stored.
func (k KeptFirings) Read(id int64) [][]byte {
	head := k.o.Read(keptBase + id)
	if !head.Exists {
		return nil
	}
	return k.o.Store.Read(nil, ID{head.Number, 1}, int(head.Chunks))
}

// Release removes a kept firing, if it is stored.
func (k KeptFirings) Release(id int64) {
	k.remove(id)
	k.unlist(func(listed, _, _ int64) bool { return listed == id })
}

func (k KeptFirings) remove(id int64) {
	if head := k.o.Read(keptBase + id); head.Exists {
		k.o.remove([]Pane{head}, 0)
	}
}

// supersede removes the kept firings of a window that fires again, so that a redrive cannot replace
// its result by an older one. If the window expires instead, they are final.
func (k KeptFirings) supersede(action Action, start, end int64) {
	k.unlist(func(id, from, to int64) bool {
		same := to == end || k.o.Spec.Kind == abi.WindowSession && start <= from && to <= end
		if same && action != Cleanup {
			k.remove(id)
		}
		return same
	})
}

// unlist removes the matching items from the entry replaceable.
func (k KeptFirings) unlist(matches func(id, start, end int64) bool) {
	k.o.values = k.o.Store.Read(k.o.values[:0], replaceable, 1)
	list, le := k.o.values[0], binary.LittleEndian
	var rest []byte
	for b := list; len(b) >= replaceableBytes; b = b[replaceableBytes:] {
		if !matches(int64(le.Uint64(b)), int64(le.Uint64(b[8:])), int64(le.Uint64(b[16:]))) {
			rest = append(rest, b[:replaceableBytes]...)
		}
	}
	if len(rest) < len(list) {
		k.o.Store.Write(replaceable, rest)
	}
}
