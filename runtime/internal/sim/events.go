package sim

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// judgeEvents reads the history of the job, when it has been stopped, as its JobManager tells it and from the disk: whatever processes
// there were, it is one story. The disk may lack its end, which a JobManager keeps to itself while the job is not its own, and as long
// as it cannot read what there was.
func (w *world) judgeEvents() {
	leader := w.front.Load().leader.Load()
	told, err := leader.jobs.Events(leader.ctx, jobName, 0, false)
	if n := len(told); err != nil || n == 0 || told[n-1].State != jobmanager.Finished {
		w.violate("events", "the job is finished, and the last of %d events does not say so: %+v, %v", n, told[max(0, n-1):], err)
		return
	}
	kept, err := w.events()
	if err != nil {
		w.violate("events", "%v", err)
		return
	}
	for _, events := range [][]jobmanager.Event{told, kept} {
		encoded, _ := json.Marshal(events)                  // they have been stored as JSON
		full := len(events) >= 300 || len(encoded) > 64<<10 // only then may events be missing
		for i := 1; i < len(events); i++ {
			before, e := &events[i-1], &events[i]
			if e.Number != before.Number+1 && (!full || e.Number <= before.Number) || e.Attempt < before.Attempt {
				w.violate("events", "an event follows that cannot: %+v, %+v", *before, *e)
				return
			}
		}
	}
}

func (w *world) events() (events []jobmanager.Event, err error) {
	ctx := context.Background()
	names, err := w.disk.List(ctx, "history/"+w.manifests.latest.UID+"/")
	if err != nil || len(names) == 0 {
		return nil, err
	}
	file, err := w.disk.Open(ctx, names[len(names)-1])
	if err != nil {
		return nil, err
	}
	body := make([]byte, file.Size())
	if _, err := file.ReadAt(body, 0); err != nil {
		return nil, fmt.Errorf("read %s: %w", names[len(names)-1], err)
	}
	text, _, err := checkpoint.OpenText("weir-history", 1, body)
	if err != nil {
		return nil, err
	}
	return events, json.Unmarshal(text, &events)
}
