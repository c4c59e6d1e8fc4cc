package keyedit

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore"
)

// markerBytes is about the stored size of a marker and a head, without their keys.
const markerBytes = 128

// MarkerBytes estimates the size of the markers in the histories of the staged keys.
func (s *Stage) MarkerBytes() int64 {
	bytes := s.plan.Keys * markerBytes
	for _, keys := range s.keys.sizes {
		bytes += 2 * keys
	}
	return bytes
}

// markHistories adds a marker to the history of each staged key, if the function has history.
func (s *Stage) markHistories(ctx context.Context, e *rewrite.Edit) error {
	limit, on := e.Job.HistoryOf(s.name)
	if !on {
		return nil
	}
	marker := history.Marker{Outcome: history.Imported, Time: time.Now(), Version: uint64(e.Manifest.Version), Limit: limit, Fits: s.MarkersFit}
	marker.Period = uint64(e.Dictionary.History[s.name.String()])
	if s.restored != nil {
		marker.Outcome = history.Restored
	}
	function := uint16(slices.Index(e.Dictionary.Functions, s.function))
	filter := stored.Filter{Kinds: []*stored.Kind{stored.History}, Prefix: s.prefix}
	return e.Patch(ctx, s.keys.groups(), filter, func(group functions.KeyGroup, current stored.Group, out *statestore.BlockWriter) error {
		keys, err := s.keysIn(group)
		if err != nil {
			return err
		}
		heads := map[string][]byte{}
		for entry := range current {
			if _, staged := keys[string(entry.Owner)]; staged && entry.Function == s.function && len(entry.Item) == 0 && entry.Expires > marker.Time.UnixMilli() {
				heads[string(entry.Owner)] = entry.Value
			}
		}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			writes, err := marker.Writes(&history.Ring{Group: group, Function: function, Owner: []byte(key)}, heads[key])
			if err != nil {
				return err
			}
			for i := range writes {
				out.Add(&writes[i])
			}
		}
		return nil
	})
}
