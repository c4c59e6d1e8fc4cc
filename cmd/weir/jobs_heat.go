package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	describedKeys = 5
	// heatTimeout keeps unresponsive tasks from delaying the description of their job.
	heatTimeout = 3 * time.Second
	// activeFor is how long a job counts as busy after a commit.
	activeFor = 5 * time.Second
)

// sampleHeat returns the hottest keys of a busy job, which can take a second. It returns none on
// failure, as with an older server, because the rest of the description is still useful.
func sampleHeat(ctx context.Context, api *apiclient.Client, name string, j *jobmanager.JobView) (heat jobmanager.KeyHeat) {
	if j.State != jobmanager.Running || j.InRate == 0 && time.Since(j.CommittedAt) > activeFor {
		return heat
	}
	ctx, cancel := context.WithTimeout(ctx, heatTimeout)
	defer cancel()
	if err := api.Get(ctx, &heat, "v1", "jobs", name, "heat"); err != nil {
		return jobmanager.KeyHeat{}
	}
	return heat
}

func hotKeyRows(t *table, heat *jobmanager.KeyHeat) {
	for _, k := range heat.Keys[:min(len(heat.Keys), describedKeys)] {
		key := recordtext.FormatKey(cmp.Or(string(k.KeyBytes), k.Key))
		t.row("hot key", fmt.Sprintf("%s/%s: %.0f%% of invocations, %.1f/s", k.Function, key, 100*k.Share, k.Rate))
	}
}
