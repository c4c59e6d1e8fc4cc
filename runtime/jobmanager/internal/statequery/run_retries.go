package statequery

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
)

// StepRetry describes the failed attempts of an open step.
type StepRetry struct {
	Attempts  int
	LastError string
	Due       int64 // of the next attempt, in Unix ms
}

// Retries returns the requests of a run that are being retried, by step number. The journal records
// only a step's outcome, so they come from the run's pending service calls.
func (c *Snapshot) Retries(ctx context.Context, r *Run) (map[int]StepRetry, error) {
	retries := map[int]StepRetry{}
	if !slices.ContainsFunc(r.Waiting(), func(s workflow.Step) bool { return s.Kind == "request" }) {
		return retries, nil
	}
	id, _ := c.Dictionary.FunctionID(r.Workflow)
	key := string(r.Key)
	wanted := func(e *statestore.Entry) bool {
		return e.State == functions.DelayedState && delayed.SentBy(e.Key, id, key)
	}
	return retries, c.Groups(ctx, Filter{Key: r.Key, Wanted: wanted}, func(block []byte) error {
		for e, err := range statestore.EntriesThat(block, wanted) {
			if err == nil {
				err = addRetry(retries, r.ID, &e)
			}
			if err != nil {
				return fmt.Errorf("read pending calls of %s %.200q: %w", r.Workflow, key, err)
			}
		}
		return nil
	})
}

// addRetry adds a delayed message if it is a failing call of the run, and not of an earlier run.
func addRetry(retries map[int]StepRetry, run uint64, e *statestore.Entry) error {
	var d delayed.Entry
	if err := d.Parse(e.Key, e.Value); err != nil {
		return err
	}
	description, step := functions.Ext(d.Message.Ext, functions.TagCall), functions.Ext(d.Message.Ext, held.TagStep)
	if description == nil || len(step) < 12 || binary.LittleEndian.Uint64(step) != run {
		return nil
	}
	var call functions.PendingCall
	err := json.Unmarshal(description, &call)
	if call.Attempts > 0 {
		retries[int(binary.LittleEndian.Uint32(step[8:]))] = StepRetry{call.Attempts, call.LastError, d.Due}
	}
	return err
}
