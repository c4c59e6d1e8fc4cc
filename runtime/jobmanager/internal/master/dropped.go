package master

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
)

// droppedEventGap keeps a steady loss from displacing the job's other events.
const droppedEventGap = time.Minute

// dropped counts at-most-once records that a TaskManager has given up.
func (j *master) dropped(d *wire.Dropped) {
	j.handle.Metrics.Drop(d.Records)
	if time.Since(j.status.droppedAt) >= droppedEventGap {
		j.status.droppedAt = time.Now()
		j.events.note(eventlog.OutputDiscarded, fmt.Sprintf("%d at-most-once records were dropped without an acknowledgement: %s", d.Records, d.Cause))
	}
}
