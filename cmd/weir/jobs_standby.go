package main

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// standbyRows describes a job's standbys. v is nil if it has none.
func standbyRows(t *table, v *jobmanager.StandbyView) {
	if v == nil {
		return
	}
	t.row("standbys", fmt.Sprintf("%d of %d ready", v.Ready, v.Wanted))
	for _, h := range v.TaskManagers {
		t.row("standby", fmt.Sprintf("%s on %s: tasks %v, checkpoint %s, lag %v, %s", h.State, h.TaskManager, h.Tasks,
			count(h.Checkpoint), time.Duration(h.LagMillis)*time.Millisecond, size(h.Bytes)))
	}
}
