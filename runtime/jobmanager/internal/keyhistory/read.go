// Package keyhistory reads the history of a key from a checkpoint, and describes its gaps and markers.
package keyhistory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// Read returns the history of a key, given in its stored form, of the function that spec declares.
func Read(ctx context.Context, h *master.Handle, c *snapshots.Snapshot, spec *functions.FunctionSpec, key string) (KeyHistory, error) {
	info, err := h.Inspect(ctx)
	if err != nil {
		return KeyHistory{}, err
	}
	past, err := load(ctx, c, spec.Type, key)
	if err != nil {
		return KeyHistory{}, err
	}
	view := KeyHistory{
		KeyAddress: wire.NewKeyAddress(spec.Type, []byte(key)), Namespace: c.Namespace,
		Checkpoint: c.Manifest.Number, Age: statequery.AgeMillis(c.Manifest.Time),
	}
	function, _ := functions.UserAddress(spec.Type, []byte(key))
	names := &c.Dictionary
	if c.Version != nil {
		names = &c.Version.Dictionary
	}
	period := names.History[function.String()]
	view.Recording = period > 0
	if _, on := h.Spec().HistoryOf(function); !on && !view.Recording {
		view.Setup, view.Unsupported = setup(h.Spec(), function, spec)
	}
	view.CompleteSince = past.CompleteSince(period)
	view.Entries = describe(past, view.KeyAddress, c.Manifest.Time)
	if past.Interrupted(period) {
		view.Entries = append(view.Entries, interruption(c.Manifest.Time))
	}
	if c.Manifest.UID == h.UID && (view.Recording || len(view.Entries) > 0) {
		view.Entries = withRestores(view.Entries, info.Record, c.Manifest.Number)
	}
	return view, nil
}

func load(ctx context.Context, c *snapshots.Snapshot, function functions.TypeName, key string) (*history.Past, error) {
	past, size, now := new(history.Past), 0, time.Now().UnixMilli()
	err := c.Owned(ctx, function, key, func(e *stored.Entry) error {
		if e.Expires <= now { // a replay delays the expiry of state, but not that of history
			return nil
		}
		size += len(e.Value)
		return past.Add(e.Item, e.Value)
	}, stored.History)
	if err == nil {
		_, err = statequery.ReserveValues(ctx, size, size)
	}
	return past, err
}

var markers = map[history.Outcome]HistoryEntry{
	history.Edited:   {Kind: "edit", Text: "The state was edited."},
	history.Imported: {Kind: "import", Text: "The state was imported."},
	history.Restored: {Kind: "key-restore", Text: "The key's state was restored."},
}

// describe returns the stored entries with the gaps around them. end is the checkpoint's time.
func describe(past *history.Past, address wire.KeyAddress, end time.Time) []HistoryEntry {
	entries := []HistoryEntry{}
	gap := func(at time.Time, count uint64, one, many string) {
		if count == 1 {
			entries = append(entries, HistoryEntry{Kind: "gap", Time: at, Count: count, Text: "1 " + one + "."})
		} else if count > 1 {
			entries = append(entries, HistoryEntry{Kind: "gap", Time: at, Count: count, Text: fmt.Sprintf("%d %s.", count, many)})
		}
	}
	gaps := func(at time.Time, gone, skipped uint64) {
		gap(at, gone, "entry has rotated out or expired", "entries have rotated out or expired")
		gap(at, skipped, "invocation was not recorded", "invocations were not recorded")
	}
	for i, e := range past.Entries {
		gaps(e.Began(), past.Gone(i), e.Skipped)
		if e.Interrupted {
			entries = append(entries, interruption(e.Began()))
		}
		entry, isMarker := markers[e.Outcome]
		if !isMarker {
			entry = invocation(e, address)
		}
		entry.Time, entry.Version = e.Began(), e.Version
		entries = append(entries, entry)
	}
	gaps(end, past.Gone(len(past.Entries)), past.Head.Skipped)
	return entries
}

func interruption(at time.Time) HistoryEntry {
	return HistoryEntry{Kind: "gap", Time: at, Text: "History was off, so invocations may be missing."}
}

func invocation(e *history.Entry, address wire.KeyAddress) HistoryEntry {
	e.KeyAddress = address
	entry := HistoryEntry{
		Kind: "invocation", Invocation: &e.Invocation, Outcome: string(e.Outcome),
		Count: uint64(e.Failures), Replayed: e.Replayed, Cut: e.Cut(),
	}
	if e.Failures > 1 {
		entry.LastTime = e.Time
	}
	if e.Outcome == history.Failed {
		e.Error = cmp.Or(e.Error, "the function failed")
	}
	return entry
}

// withRestores inserts a marker for each restore of the job that has led to a checkpoint. A restore
// rewinds the stored history, so only the job's record knows of it.
func withRestores(entries []HistoryEntry, r *registry.Record, checkpoint uint64) []HistoryEntry {
	for _, back := range slices.Backward(r.Returns) {
		rewrite := slices.IndexFunc(r.Rewrites, func(w registry.Rewrite) bool { return w.Checkpoint > back.From })
		if back.From >= checkpoint || rewrite < 0 {
			continue
		}
		checkpoint = back.To
		marker := HistoryEntry{Kind: "job-restore", Time: r.Rewrites[rewrite].Time}
		marker.Text = fmt.Sprintf("The job returned to restore point %d, which rewound history.", back.To)
		if r.Point(back.From) != nil {
			marker.Undo = back.From
			marker.Text += fmt.Sprintf(" Restore point %d undoes that.", back.From)
		}
		at, restored := len(entries), marker.Time.Truncate(time.Millisecond)
		for at > 0 && !entries[at-1].Time.Before(restored) {
			at--
		}
		if at == 0 && len(entries) > 0 && entries[0].Kind == "gap" { // it stands for everything older
			at++
		}
		entries = slices.Insert(entries, at, marker)
	}
	return entries
}
