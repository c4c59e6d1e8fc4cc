package jobmanager

import (
	"strconv"
	"strings"
)

const (
	// maxNamedPlaces is how many TaskManagers an event tells apart: the changes of a job that is spread over a hundred would
	// leave room for a few attempts only.
	maxNamedPlaces = 8
	// maxRangesBytes bounds the numbers of the tasks of one change, likewise.
	maxRangesBytes = 128
)

// together makes one change of tasks that have come to the same state in the same TaskManager.
func together(tasks []TaskView) (changes []TaskChange) {
	places := map[string]bool{}
	for i := range tasks {
		places[tasks[i].TaskManager] = true
	}
	numbers := map[TaskChange][]int{}
	for _, t := range tasks {
		c := TaskChange{State: t.State, Time: t.Since, TaskManager: t.TaskManager}
		if len(places) > maxNamedPlaces && t.State != TaskFailed {
			c.TaskManager = ""
		}
		if numbers[c] == nil {
			changes = append(changes, c)
		}
		numbers[c] = append(numbers[c], t.Task)
	}
	for i, c := range changes {
		changes[i].Tasks = ranges(numbers[c])
	}
	return changes
}

// ranges writes ascending numbers as 0-3,7.
func ranges(numbers []int) string {
	var text string
	for from, to := 0, 0; from < len(numbers); from = to + 1 {
		if len(text) > maxRangesBytes {
			return text + "…"
		}
		to = from
		for to+1 < len(numbers) && numbers[to+1] == numbers[to]+1 {
			to++
		}
		text += strconv.Itoa(numbers[from])
		if to > from {
			text += "-" + strconv.Itoa(numbers[to])
		}
		text += ","
	}
	return strings.TrimSuffix(text, ",")
}
