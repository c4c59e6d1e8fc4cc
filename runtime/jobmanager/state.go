package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// StateRead says how the state of a key is read. The zero value asks the task that has the key.
type StateRead struct {
	State     string // only this one; empty is all that the function declares
	Committed bool   // as the last checkpoint has it, also of a job at rest
	At        string // as a checkpoint that is kept has it, by its number, or a savepoint, by its name; see Committed
	Pending   bool   // also list the timers and service calls of the key
}

// State reads the state of a key. Unless it is told otherwise the read is linearizable: it goes through the key's mailbox, and shows
// what is committed, for which it may wait.
func (m *Manager) State(ctx context.Context, name string, function functions.TypeName, key string, read StateRead) (StateView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return StateView{}, err
	}
	if h.IsRemote(function) {
		return readRemoteState(ctx, m, name, function, key, read)
	}
	spec, err := h.Function(function)
	if err != nil {
		return StateView{}, err
	}
	specs := spec.States
	if read.State != "" && !slices.ContainsFunc(specs, func(s functions.StateSpec) bool { return s.Name == read.State }) {
		return StateView{}, unknownState(function, read.State, specs)
	}
	if err := checkKey(key); err != nil {
		return StateView{}, err
	}
	var view StateView
	if read.Committed || read.At != "" {
		view, err = m.committedState(ctx, h, function, key, specs, read.At)
	} else {
		view, err = currentState(ctx, h, wire.Query{Function: function, Key: []byte(key)})
	}
	if err == nil {
		err = m.addWindows(ctx, h, &spec, key, view.States)
	}
	if err != nil {
		return StateView{}, err
	}
	slices.SortStableFunc(view.States, func(a, b StateValue) int { return declared(specs, a) - declared(specs, b) }) // a task has its own order
	what := "state"
	if read.State != "" && slices.ContainsFunc(view.States, func(v StateValue) bool { return v.Present }) {
		what = "state " + strconv.Quote(read.State)
		view.States = slices.DeleteFunc(view.States, func(v StateValue) bool { return v.Name != read.State })
	}
	if read.Pending && read.State == "" {
		if view.Pending, err = m.readPending(ctx, h, function, key, read.At); err != nil {
			return StateView{}, err
		}
	}
	own := func(v StateValue) bool { return v.Present && (read.State != "" || !functions.Shared(v.Type)) } // every key has the others
	if !slices.ContainsFunc(view.States, own) && view.Pending == nil {
		function, key := functions.UserAddress(function, []byte(key))
		return StateView{}, status.Error(status.NotFound, "unknown-key", "there is no state for this key",
			fmt.Sprintf("%s has no %s for key %q, as of checkpoint %d", function, what, key, view.Checkpoint))
	}
	return view, nil
}

// declared is the place of a state in the function's declaration.
func declared(specs []functions.StateSpec, v StateValue) int {
	return slices.IndexFunc(specs, func(s functions.StateSpec) bool { return s.Name == v.Name })
}

func unknownState(function functions.TypeName, state string, specs []functions.StateSpec) error {
	names := []string{}
	for _, s := range specs {
		names = append(names, s.Name)
	}
	return status.Error(status.NotFound, "unknown-state", "no such state", fmt.Sprintf("%s has no state %q; it has %v", function, state, names))
}

func checkKey(key string) error {
	if len(key) >= 1 && len(key) <= statestore.MaxKeyBytes {
		return nil
	}
	return status.Error(status.Malformed, "bad-key", "invalid key length", fmt.Sprintf("the key has %d bytes; it must have 1 to %d", len(key), statestore.MaxKeyBytes))
}

// currentState asks the task that has a key.
func currentState(ctx context.Context, h *master.Handle, q wire.Query) (StateView, error) {
	if latest := h.LatestManifest(); latest != nil && len(latest.Snapshots) > 0 {
		q.Latest = max(latest.Snapshots[0].Number, h.OfferedEpoch()) // a successor may have shown that one
	}
	a, err := h.AskOwner(ctx, &q, master.ReadTimeout)
	if err != nil {
		return StateView{}, err
	}
	return answered(&q, a, h.LatestManifest()), nil
}

// answered is what a task has answered, when this was the latest manifest.
func answered(q *wire.Query, a *wire.Answer, latest *checkpoint.Manifest) StateView {
	view := StateView{Function: q.Function.String(), Key: string(q.Key), KeyBytes: statequery.BinaryKey(string(q.Key)), Checkpoint: a.Number, Age: statequery.AgeMillis(latest.Time), States: []StateValue{}}
	for _, v := range a.State {
		view.States = append(view.States, statequery.Value(functions.StateSpec{Name: v.Name, Type: v.Type}, v.Present, v.Bytes))
	}
	return view
}

// glanceLimit is how long the files of a checkpoint wait for a task to know the same: about what they take beside a busy job.
const glanceLimit = 50 * time.Millisecond

// knownState asks the task that has a key for its committed state; false when it does not know that any more, or does not answer soon. That
// reads no files.
func knownState(ctx context.Context, h *master.Handle, q wire.Query) (view StateView, known bool) {
	limited, cancel := context.WithTimeout(ctx, glanceLimit)
	defer cancel()
	for limited.Err() == nil {
		latest := h.LatestManifest()
		if latest == nil || len(latest.Snapshots) == 0 || h.Tasks.Route() == nil || h.Holding() {
			return view, false
		}
		q.Since = latest.Snapshots[0].Number
		a, _, err := h.AskOnce(limited, &q)
		switch {
		case err != nil || a == nil || a.Problem != "" || a.Refused != nil:
			return view, false
		case a.Number >= q.Since: // else the word of that commit is on its way there
			a.Number = max(a.Number, latest.Number)
			return answered(&q, a, latest), true
		}
	}
	return view, false
}

// ownersLimit bounds the wait for one answer to askOwners: twice the longest checkpoint interval.
const ownersLimit = 2 * time.Hour

// askOwners has scan ask the owners of many keys, of which so many answer at once: each answer may take a whole checkpoint interval.
func askOwners(ctx context.Context, h *master.Handle, atOnce int, scan func(ctx context.Context, ask func(*wire.Query)) error) error {
	group, gctx := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	err := scan(gctx, func(q *wire.Query) {
		group.Go(func() error {
			_, err := h.AskOwner(gctx, q, ownersLimit)
			return err
		})
	})
	if failed := group.Wait(); failed != nil {
		return failed // the scan only heard of it
	}
	return err
}
