package inputlog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const replaySection = "replay 1"

// Replay describes the replay after a restore. It is the first of Manifest.Replay.Files, and the
// second has the entries.
type Replay struct {
	Entries int64 `json:"entries"`
	// Reached has the positions of the state that the restore has replaced.
	Reached []router.Position `json:"reached,omitempty"`
	// Resume has those of the ingresses whose records are among the entries.
	Resume []router.Position `json:"resume,omitempty"`
	// Untimed says that the log has a gap, or an Entry.Untimed. Workflow runs then see the current time.
	Untimed bool `json:"untimed,omitempty"`
	// Until is the time up to which timers could fire before the restore, or 0.
	Until int64 `json:"until,omitempty"`
	// Quiet applies tags.Quiet to the entries, and to the records before Reached.
	Quiet bool `json:"quiet,omitempty"`
	// ByTime is Rounds.ByTime.
	ByTime bool `json:"byTime,omitempty"`
	// Unfinished has the identities of the messages, the tokens of the calls and the Stops of the runs that
	// had begun but never completed. Their output is new, so Quiet ends at them.
	Unfinished [][]byte `json:"unfinished,omitempty"`
	// Decided has the tokens of the calls that an operator has completed or dropped.
	Decided [][]byte `json:"decided,omitempty"`
	// Completed has those of Decided that got a 2xx status. No service has reported that success.
	Completed [][]byte `json:"completed,omitempty"`
	// Answered has the answers to the requests that the restore point had accepted, but not answered.
	Answered []EarlierAnswer `json:"answered,omitempty"`
}

// Write adds r to a file.
func (r *Replay) Write(w *checkpoint.Writer) error {
	body, err := json.Marshal(r)
	return cmp.Or(err, w.Section(checkpoint.KindMeta, 0, 0, replaySection, body))
}

// ReadReplay returns the replay of a checkpoint, or an empty one.
func ReadReplay(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (*Replay, error) {
	r, err := readDescription(ctx, storage, m.Replay.Files[:min(1, len(m.Replay.Files))])
	if !loading.HoldsInput(m.Loads) { // the ingresses have continued
		r.Resume = nil
	}
	return r, err
}

// ReadLast returns the last replay that had Unfinished or Decided work, or an empty one. Those lists
// outlast it, because work can wait behind a held call, and a later restore can return to that work.
func ReadLast(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (*Replay, error) {
	files := m.Unfinished
	if len(files) == 0 { // 0.6.0 has the list only during its replay
		files = m.Replay.Files[:min(1, len(m.Replay.Files))]
	}
	r, err := readDescription(ctx, storage, files)
	if errors.Is(err, checkpoint.ErrNotExist) { // a leader of an earlier release has swept it
		return r, nil
	}
	return r, err
}

func readDescription(ctx context.Context, storage checkpoint.Storage, files []checkpoint.FileRef) (*Replay, error) {
	r := &Replay{}
	return r, eachSection(ctx, storage, files, func(*checkpoint.Section) bool { return true }, func(s *checkpoint.Section, body []byte) error {
		if s.Name != replaySection {
			return checkpoint.ErrNewer
		}
		return json.Unmarshal(body, r)
	})
}

// Apply returns the positions of a checkpoint, with Resume in place of those of the same ingresses.
func (r *Replay) Apply(stored []router.Position) []router.Position {
	return append(slices.DeleteFunc(slices.Clone(stored), func(p router.Position) bool {
		return slices.ContainsFunc(r.Resume, func(q router.Position) bool { return q.Ingress == p.Ingress })
	}), r.Resume...)
}

// Cursors say how many entries of a replay have been passed, by the ID of an ingress for its records,
// and by a GroupCursor for requests. Ranges overlap after a rescale, and the highest number counts.
type Cursors map[string]int64

const groupCursor = "groups %d %d"

// GroupCursor names a half-open range of key groups.
func GroupCursor(from, to int) string { return fmt.Sprintf(groupCursor, from, to) }

// With returns the cursors advanced by others, and changes neither.
func (c Cursors) With(others Cursors) Cursors {
	if len(others) == 0 {
		return c
	}
	all := maps.Clone(others)
	for name, at := range c {
		all[name] = max(all[name], at)
	}
	return all
}

// ScanPending visits the entries that a checkpoint has yet to replay, with their numbers from 1. It
// visits all shared entries, because positions and watermarks show whether those have been passed.
func ScanPending(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest, visit func(int64, *Entry) error) error {
	return ScanReplay(ctx, storage, m, func(number int64, e *Entry, passed bool) error {
		if passed && !e.Shared() {
			return nil
		}
		return visit(number, e)
	})
}

// ScanReplay visits all entries of a checkpoint's replay, and says whether its tasks have passed each.
func ScanReplay(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest, visit func(number int64, e *Entry, passed bool) error) error {
	if !loading.HoldsInput(m.Loads) {
		return nil
	}
	byGroup, number := make([]int64, m.KeyGroups), int64(0)
	for name, at := range m.Replay.Cursors {
		var from, to int
		_, _ = fmt.Sscanf(name, groupCursor, &from, &to) // the range of an ingress is empty
		for group := max(from, 0); group < min(to, m.KeyGroups); group++ {
			byGroup[group] = max(byGroup[group], at)
		}
	}
	return Scan(ctx, storage, m.Replay.Files, func(e *Entry) error {
		number++
		passed := m.Replay.Cursors[string(e.Source)]
		if e.Kind != Record {
			passed = byGroup[functions.GroupOf(functions.Hash(e.Message.Key), m.KeyGroups)]
		}
		return visit(number, e, number <= passed)
	})
}
