package main

import (
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAFailoverLastsUntilTasksRunForGood(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	came := func(second int64, state jobmanager.TaskState) jobmanager.Event {
		return jobmanager.Event{Time: at(second), Tasks: []jobmanager.TaskChange{{State: state, Time: at(second)}}}
	}
	events := []jobmanager.Event{
		came(1, jobmanager.TaskRunning),
		came(11, jobmanager.TaskRunning), came(12, jobmanager.TaskFailed), came(14, jobmanager.TaskRunning),
		came(22, jobmanager.TaskRunning),
		{Time: at(55), Kind: "moving"}, came(56, jobmanager.TaskRunning),
	}
	got, err := untilRunning([]time.Time{at(10), at(20)}, events)
	if want := []time.Duration{4 * time.Second, 2 * time.Second}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if got, err := untilRunning([]time.Time{at(10), at(15), at(20)}, events); err == nil {
		t.Errorf("a kill that no attempt follows: %v", got)
	}
}

func TestOutputThatWasCommittedBeforeAKillDoesNotEndItsSilence(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	found := timing{silent: []silence{{at(1), at(2), at(1)}, {at(10), at(13), at(9)}, {at(13), at(15), at(10)}, {at(20), at(29), at(19)}}}
	if got := found.after(at(10)); got != 5*time.Second {
		t.Errorf("later input comes out after %v, want 5s", got)
	}
}
