package wire

import (
	"maps"
	"slices"
	"time"
)

// apartFor is how long an unreachable process is reported. It is only dialed again when needed, and
// a failure then costs an attempt. A transient network fault is repaired within this time.
const apartFor = 5 * time.Minute

// Apart returns the endpoints that channels failed to reach within apartFor, and that have not
// connected since.
func (h *Host) Apart() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.apart, func(_ string, since time.Time) bool { return time.Since(since) > apartFor })
	return slices.Sorted(maps.Keys(h.apart))
}
