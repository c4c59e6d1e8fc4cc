package snapshot

import (
	"slices"

	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// inFlight returns the size of the epoch's unprocessed messages. Its segments must be durable.
func (e *Epoch) inFlight() (size int64) {
	for _, s := range e.Snapshots {
		size += int64(output.Size(s.Recorded))
		for _, part := range slices.Concat(s.Mailbox, s.Queued) {
			size += int64(len(part.Run))
			if part.Spilled() {
				segment := part.Reference()
				size += segment.File.Length - segment.Taken
			}
		}
	}
	return size
}
