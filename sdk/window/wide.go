package window

import (
	"encoding/binary"
	"math/bits"

	"github.com/weir-run/weir/sdk/abi"
)

// A pane of an aggregating session grows with the session, so that there is one accumulator. It is
// wide if its messages span several pane numbers. A Store has no range reads, so a wide pane is
// stored under the number in its span that has the most trailing zero bits, as in a relational
// interval tree. Rounding any number of the span to the powers of 2 finds it. A pane that spans n
// numbers has moved about log n times.

// wideID is the entry that holds an address's widePanes, as two uvarints. It exists if count > 0.
var wideID = ID{Pane: -1}

// widePanes limits the search for a wide pane.
type widePanes struct {
	count uint64
	bits  uint64 // no pane spans more than 1<<bits numbers
}

// loadWide must precede the other methods that find the panes of a session.
func (o *Operator) loadWide() {
	if o.wide = (widePanes{}); o.Spec.Full {
		return
	}
	o.values = o.Store.Read(o.values[:0], wideID, 1)
	if count, n := binary.Uvarint(o.values[0]); n > 0 {
		o.wide.count = count
		o.wide.bits, _ = binary.Uvarint(o.values[0][n:])
	}
}

// countWide records that added, which may be nil, replaces the removed panes.
func (o *Operator) countWide(added *Pane, removed ...Pane) {
	w := o.wide
	for i := range removed {
		if from, to := o.span(&removed[i]); from < to {
			w.count--
		}
	}
	if added != nil {
		if from, to := o.span(added); from < to {
			w.count, w.bits = w.count+1, max(w.bits, uint64(bits.Len64(uint64(to-from))))
		}
	}
	switch {
	case w == o.wide:
	case w.count == 0:
		o.Store.Write(wideID, nil)
	default:
		o.buffer = binary.AppendUvarint(binary.AppendUvarint(o.buffer[:0], w.count), w.bits)
		o.Store.Write(wideID, o.buffer)
	}
}

// span returns the pane numbers of the first and last messages of p.
func (o *Operator) span(p *Pane) (from, to int64) { return p.First / o.Spec.Size, p.Last / o.Spec.Size }

// home returns the number under which a pane of a session is stored.
func (o *Operator) home(p *Pane) int64 {
	from, to := o.span(p)
	zeros := bits.Len64(uint64((from-1)^to)) - 1
	return to >> zeros << zeros
}

// covering returns the pane whose span includes a number, if there is one.
func (o *Operator) covering(number int64) Pane {
	if number < 0 {
		return Pane{Number: number}
	}
	if p := o.Read(number); p.Exists {
		return p
	}
	// Of the two nearest multiples of a power of 2, one is also nearest for the previous power.
	for bit := range o.wide.bits {
		candidate := number >> (bit + 1) << (bit + 1)
		if number>>bit&1 == 0 {
			candidate += 2 << bit
		}
		if p, ok := o.spanning(candidate, number); ok {
			return p
		}
	}
	if o.wide.bits > 0 {
		if p, ok := o.spanning(number+1, number); ok {
			return p
		}
	}
	return Pane{Number: number}
}

// spanning reads the pane at home, and reports whether its span includes number.
func (o *Operator) spanning(home, number int64) (Pane, bool) {
	p := o.Read(home)
	from, to := o.span(&p)
	return p, p.Exists && from <= number && number <= to
}

// Locate returns the number of the stored pane that the next message, which has Time t, updates.
// It differs from the Slot's if the message joins an aggregating session.
func (o *Operator) Locate(t int64) int64 {
	number := o.Assign(t).Pane
	if o.Spec.Kind != abi.WindowSession || o.Spec.Full {
		return number
	}
	o.loadWide()
	if p := o.covering(number); p.Exists || o.NarrowPanes {
		return p.Number
	}
	message := Pane{Exists: true, First: t, Last: t}
	if p := o.previous(&message); p.Exists {
		return p.Number
	}
	if p := o.next(&message); p.Exists {
		return p.Number
	}
	return number
}

// Bridged reports whether the last Add has left its session with several accumulators. The caller
// may then combine them with Unmerged and Merge.
func (o *Operator) Bridged() bool { return o.bridged }

// Unmerged returns the pane of a message with Time t and a neighbour in its session, in order. ok
// is false if the session has one pane.
func (o *Operator) Unmerged(t int64) (earlier, later Pane, ok bool) {
	o.loadWide()
	p := o.covering(t / o.Spec.Size)
	if earlier = o.previous(&p); earlier.Exists {
		return earlier, p, true
	}
	later = o.next(&p)
	return p, later, later.Exists
}

// AppendMerge appends the message for the function's merge handler.
func AppendMerge(b []byte, earlier, later *Pane) []byte {
	b = append(append(b, '['), earlier.Data...)
	return append(append(append(b, ','), later.Data...), ']')
}

// Merge replaces the results of Unmerged by one pane with the merged accumulator. No timer of the
// address may expire between Add and Merge.
func (o *Operator) Merge(earlier, later *Pane, accumulator []byte) {
	o.loadWide()
	p := Pane{Exists: true, First: earlier.First, Last: later.Last, Early: max(earlier.Early, later.Early), Data: accumulator}
	p.Number = o.home(&p) // which is the number of one of them
	stays, leaves := *earlier, later
	if p.Number == later.Number {
		stays, leaves = *later, earlier
	}
	stays.Exists = false // its timer may have expired while it was not the last pane
	o.scheduleSession(&stays, &p)
	o.vacate(leaves)
	o.countWide(&p, *earlier, *later)
	o.write(&stays, &p)
}

// vacate removes the entry and the timers of a pane that has moved.
func (o *Operator) vacate(p *Pane) {
	o.Store.Write(ID{Pane: p.Number}, nil)
	o.Store.CancelTimer(Timer{Action: OnTime, ID: p.Number})
	o.cancelEarly(p.Number, p)
}
