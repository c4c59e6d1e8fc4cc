package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestJobsShowsStorageProblemsWithoutFalseZeros(t *testing.T) {
	for code, wanted := range map[string][]string{
		"storage":    {"ads: slow", "problem slow", "?/3 - -", "tasks 3, not reporting", "values - ", "messages - in, - out"},
		"compaction": {"ads: slow", "problem slow"},
	} {
		job := jobmanager.JobView{Name: "ads", State: jobmanager.Running, Parallelism: 3}
		job.Problem = &jobmanager.JobProblem{Code: code, Reason: "slow"}
		var out bytes.Buffer
		err := (&shell{out: &out, output: "table"}).show(nil, func(t *table) {
			jobsTable(t, []jobmanager.JobView{job})
			jobRows(t, &jobDescription{JobView: job})
		})
		for _, want := range wanted {
			if err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
				t.Errorf("%s: output lacks %q: %v\n%s", code, want, err, &out)
			}
		}
	}
}

func TestASettingThatTheServerLacksSuggestsAnUpgrade(t *testing.T) {
	f := problemFailure(&router.Problem{Type: "job-malformed", Detail: `json: unknown field "standby", near byte 2604`})
	if len(f.Hints) != 1 || !strings.Contains(f.Hints[0], "older release") {
		t.Errorf("hints: %q", f.Hints)
	}
}
