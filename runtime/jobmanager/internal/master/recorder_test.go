package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
)

func TestTasksThatChangeTogetherTakeLittleRoom(t *testing.T) {
	spread := func(tasks, taskManagers int) (views []api.TaskView) {
		for i := range tasks {
			v := api.TaskView{Task: i, State: api.TaskCanceled, TaskManager: fmt.Sprint("tm", i%taskManagers)}
			if v.TaskManager == "tm1" {
				v.State = api.TaskFailed
			}
			views = append(views, v)
		}
		return views
	}
	for _, c := range []struct {
		tasks, taskManagers int
		want                []eventlog.TaskChange
	}{
		{3, 1, []eventlog.TaskChange{{Tasks: "0-2", State: api.TaskCanceled, TaskManager: "tm0"}}},
		{3, 2, []eventlog.TaskChange{{Tasks: "0,2", State: api.TaskCanceled, TaskManager: "tm0"}, {Tasks: "1", State: api.TaskFailed, TaskManager: "tm1"}}},
		{200, 100, []eventlog.TaskChange{{Tasks: "0,2-100,102-199", State: api.TaskCanceled}, {Tasks: "1,101", State: api.TaskFailed, TaskManager: "tm1"}}},
	} {
		if got := together(spread(c.tasks, c.taskManagers)); !slices.Equal(got, c.want) {
			t.Errorf("%d tasks in %d: got %+v, want %+v", c.tasks, c.taskManagers, got, c.want)
		}
	}
	for _, c := range together(spread(4096, 2)) {
		if len(c.Tasks) > 2*maxRangesBytes || !strings.HasSuffix(c.Tasks, ",…") {
			t.Errorf("%d bytes of numbers", len(c.Tasks))
		}
	}
}
