package window

import (
	"encoding/binary"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// ParseID decodes the result of ID.Append, and reports whether b is one.
func ParseID(b []byte) (id ID, ok bool) {
	if len(b) < 9 {
		return id, false
	}
	chunk, n := binary.Uvarint(b[8:])
	return ID{int64(binary.BigEndian.Uint64(b)), int64(chunk)}, 8+n == len(b)
}

// Kept reports whether the entry belongs to a kept firing.
func (id ID) Kept() bool { return id.Pane > keptBase && id.Pane <= keptBase+MaxKeptID }

// Internal reports whether an entry holds the operator's bookkeeping instead of a window's contents.
func (id ID) Internal(spec *abi.Windows) bool {
	return id.Pane == keptBase || id == counter && spec.Kind == abi.WindowCount || id == wideID && spec.Kind == abi.WindowSession
}

// Bounds returns the times that a pane or a kept firing covers, for display. It uses only the Spec.
func (o *Operator) Bounds(p *Pane) (start, end time.Time) {
	from, to, zone := p.First, p.Last+1, time.UTC
	switch o.Spec.Kind {
	case abi.WindowSession:
		to = o.end(p)
	case abi.WindowSliding:
		from = p.Number*o.Spec.Pane() + o.Spec.Offset
		to = from + o.Spec.Pane()
	case abi.WindowCalendar:
		c := o.calendar()
		from, to, zone = c.start(p.Number), c.start(p.Number+1), c.zone
	}
	if (ID{Pane: p.Number}).Kept() {
		from, to = p.First, p.Last
	}
	return time.UnixMilli(from).In(zone), time.UnixMilli(to).In(zone)
}
