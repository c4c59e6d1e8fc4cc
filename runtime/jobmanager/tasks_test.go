package jobmanager

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestTasksThatChangeTogetherTakeLittleRoom(t *testing.T) {
	spread := func(tasks, taskManagers int) (views []TaskView) {
		for i := range tasks {
			v := TaskView{Task: i, State: TaskCanceled, TaskManager: fmt.Sprint("tm", i%taskManagers)}
			if v.TaskManager == "tm1" {
				v.State = TaskFailed
			}
			views = append(views, v)
		}
		return views
	}
	for _, c := range []struct {
		tasks, taskManagers int
		want                []TaskChange
	}{
		{3, 1, []TaskChange{{Tasks: "0-2", State: TaskCanceled, TaskManager: "tm0"}}},
		{3, 2, []TaskChange{{Tasks: "0,2", State: TaskCanceled, TaskManager: "tm0"}, {Tasks: "1", State: TaskFailed, TaskManager: "tm1"}}},
		{200, 100, []TaskChange{{Tasks: "0,2-100,102-199", State: TaskCanceled}, {Tasks: "1,101", State: TaskFailed, TaskManager: "tm1"}}},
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
