package kafkaio

import (
	"time"

	"github.com/weir-run/weir/router/kafkaio/internal/admin"
)

// emptyFor is how long fetches below the end of a log must stay empty before the range may count
// as compacted away.
const emptyFor = admin.QuietEnd

// emptyStreak tracks consecutive empty fetch responses at one offset.
type emptyStreak struct {
	offset int64
	since  time.Time
}

// add records an empty response and reports whether the streak has lasted for emptyFor.
func (s *emptyStreak) add(offset int64, throttled bool) bool {
	if throttled || s.since.IsZero() || s.offset != offset {
		*s = emptyStreak{offset, time.Now()}
	}
	return time.Since(s.since) >= emptyFor
}
