package queue

import (
	"math"

	"github.com/weir-run/weir/functions"
)

// Earliest returns the lowest event time in parts that is at least from, or math.MaxInt64 if there
// is none. Spilled parts are not read, so they may cause a lower result.
func Earliest(parts []Part, from int64) int64 {
	earliest := int64(math.MaxInt64)
	var m functions.Message
	for _, part := range parts {
		if part.Spilled() {
			earliest = min(earliest, part.segment.earliest)
			continue
		}
		for run := part.Run; len(run) > 0; {
			n, err := functions.ParseMessage(run, &m)
			if err != nil {
				return 0 // the executor reports the error
			}
			if m.Time >= from {
				earliest = min(earliest, m.Time)
			}
			run = run[n:]
		}
	}
	return earliest
}
