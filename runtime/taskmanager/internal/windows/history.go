package windows

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/window"
)

// A history outlives its window, for messages that are still on their way. It also waits for a redrive
// if the on-time firing is not the one that counts.
const (
	historyLifetime = time.Hour
	revisedLifetime = 7 * 24 * time.Hour
)

// Values of a history's digest that no contents have.
const (
	onTimeDigest   = 0 // that of the on-time firing, whatever it is
	outgrownDigest = 1 // the session has become part of another
)

// onTimeRevision is above the revisions of early firings, which are their processing times.
const onTimeRevision = 1 << 62

// maxLanes limits the lanes that serve only warnings.
const maxLanes = 64

// history is the stored record of one window's firings. A window that has only fired on time usually
// has none, which is the zero value.
type history struct {
	historyHead
	lanes []lane
}

type historyHead struct {
	Late     uint64 // number of late firings
	Digest   uint64 // of the contents whose messages count
	Previous uint64 // Digest before the last firing
	Unsent   bool   // the last firing had other contents, but sent nothing
	Retired  bool   // the window has expired
}

// lane describes the latest firing that has reached a window function.
type lane struct {
	Target   uint16
	Path     uint64 // if not 0, the lane covers only one origin.writer and one key of the target
	Revision uint64
	Messages uint32
	Values   uint64 // a Bloom filter of the messages
	Released bool   // the target has added the firing, so no other can replace it
}

func (h *history) empty() bool { return h.historyHead == historyHead{} && len(h.lanes) == 0 }

// current reports whether a firing had the contents that count.
func (h *history) current(from *origin) bool {
	return from.digest == h.Digest || h.Digest == onTimeDigest && from.timing == window.OnTime
}

// lane returns a lane, which is valid until the next call. It adds a missing one if there is room.
func (h *history) lane(target uint16, path uint64) *lane {
	if i := slices.IndexFunc(h.lanes, func(l lane) bool { return l.Target == target && l.Path == path }); i >= 0 {
		return &h.lanes[i]
	}
	if path != 0 && len(h.lanes) >= maxLanes {
		return &lane{}
	}
	h.lanes = append(h.lanes, lane{Target: target, Path: path})
	return &h.lanes[len(h.lanes)-1]
}

// loadHistory reads the history of the address's window with this end.
func loadHistory(s *paneStore, end int64) *history {
	h, value := &history{}, s.Read(nil, window.HistoryID(end), 1)[0]
	if value == nil {
		return h
	}
	n, err := binary.Decode(value, binary.LittleEndian, &h.historyHead)
	if err == nil {
		h.lanes = make([]lane, (len(value)-n)/binary.Size(lane{}))
		_, err = binary.Decode(value[n:], binary.LittleEndian, h.lanes)
	}
	s.err = errors.Join(s.err, err)
	return h
}

// save stages a write of the history, which gets a lifetime if its window has expired.
func (h *history) save(s *paneStore, end int64, expired bool) {
	value, _ := binary.Append(nil, binary.LittleEndian, &h.historyHead) // both types have a fixed size
	value, _ = binary.Append(value, binary.LittleEndian, h.lanes)
	s.Write(window.HistoryID(end), value)
	if !expired {
		return
	}
	lifetime, writes := historyLifetime, *s.task.Writes
	addedEarly := slices.ContainsFunc(h.lanes, func(l lane) bool { return l.Released && l.Revision < onTimeRevision })
	if h.Late > 0 || h.Digest == outgrownDigest || addedEarly {
		lifetime = revisedLifetime
	}
	writes[len(writes)-1].Expires = s.task.Scope.Now + lifetime.Milliseconds()
}
