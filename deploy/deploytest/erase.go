package deploytest

import (
	"context"
	"fmt"
	"strings"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// Erase finds one value for each key that does not start with "no", and repeats the request in a
// remaining copy.
func (c *Controller) Erase(ctx context.Context, job string, r jobmanager.Erasure) (jobmanager.ErasedKeys, error) {
	result := jobmanager.ErasedKeys{Keys: len(r.Keys), Removed: map[string]int{"values": len(r.Keys)}}
	for _, key := range r.Keys {
		if strings.HasPrefix(key, "no") {
			result.AddMissing(key)
			result.Removed["values"]--
		}
	}
	if !r.DryRun {
		result.Checkpoint, result.Purged = 42, r.Purge
	}
	result.Add("logs", "", fmt.Sprintf("%s: %+q", &r, r.Keys))
	_, err := c.Job(ctx, job)
	return result, err
}

// Erasures returns a list without erasures.
func (c *Controller) Erasures(ctx context.Context, job string) (jobmanager.ErasureList, error) {
	_, err := c.Job(ctx, job)
	return jobmanager.ErasureList{Format: 1, Salt: job}, err
}
