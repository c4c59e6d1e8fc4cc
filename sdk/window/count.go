package window

import "encoding/binary"

// Count windows number a key's messages from 0, and are identified by the number at which they end.

// counter is the entry that holds the number of the next message, as a uvarint.
var counter = ID{Pane: -1}

func (o *Operator) counted() int64 {
	o.values = o.Store.Read(o.values[:0], counter, 1)
	n, _ := binary.Uvarint(o.values[0])
	return int64(n)
}

func (o *Operator) count(added int64) {
	n := o.counted() + added
	o.buffer = binary.AppendUvarint(o.buffer[:0], uint64(n))
	o.Store.Write(counter, o.buffer)
	if n%o.Spec.Slide == 0 {
		o.Store.SetTimer(Timer{ID: n}, Immediate, 0)
	}
}

func (o *Operator) expireCount(t Timer) Firing {
	s, length := o.Spec, o.Spec.Pane()
	if s.Slide == s.Size && o.counted() == t.ID { // the key has no other state, so numbers can restart
		o.Store.Write(counter, nil)
	}
	panes := o.readRange(max(t.ID-s.Size, 0)/length, t.ID/length)
	first, last := int64(maxTime), int64(0)
	for i := range panes {
		first, last = min(first, panes[i].First), max(last, panes[i].Last)
	}
	f := o.firing(t, first, last+1, panes)
	o.remove(panes, (t.ID-s.Size+s.Slide)/length)
	return f
}
