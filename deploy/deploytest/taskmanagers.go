package deploytest

import (
	"context"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// TaskManagers returns two, of which one has what there is of jobs.
func (c *Controller) TaskManagers(context.Context) ([]jobmanager.TaskManagerView, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	busy := jobmanager.TaskManagerView{Name: "tm1", Address: "host-1:6124", Labels: map[string]string{"zone": "a", "disk": "ssd"}, Slots: 8}
	busy.Resources = functions.Resources{Cores: 4, Memory: 8e9}
	for _, name := range slices.Sorted(maps.Keys(c.jobs)) {
		busy.Jobs, busy.SlotGroup = append(busy.Jobs, name), "default"
		busy.Used += c.jobs[name].view.Parallelism
		busy.Reserved = functions.Resources{}.Plus(busy.Used, functions.Resources{Cores: 0.5, Memory: 1e9})
	}
	return []jobmanager.TaskManagerView{busy, {Name: "tm2", Address: "host-2:6124", Slots: 8}}, nil
}
