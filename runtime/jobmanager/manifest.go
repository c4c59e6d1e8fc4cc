package jobmanager

import (
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// manifestFormat is the version of the manifest's fields that this coordinator writes.
const manifestFormat = 1

// repeat returns the manifest after m with the same content, as for a new term or attempt.
func repeat(m *checkpoint.Manifest, now time.Time) *checkpoint.Manifest {
	next := *m
	next.Format, next.Number, next.Time, next.Epoch = manifestFormat, m.Number+1, now, false
	return &next
}

// nextManifest returns the manifest that commits an epoch. It keeps unpublished outboxes.
func nextManifest(m *checkpoint.Manifest, e *coordinator.Epoch, compacted []*compaction, now time.Time) *checkpoint.Manifest {
	next := repeat(m, now)
	next.Epoch, next.Sent = true, false
	next.Totals = nextTotals(m, e)
	next.EventTime = e.EventTime(m.EventTime)
	if e.Request.Version != 0 {
		next.Version = e.Request.Version
	}
	next.Bases, next.Deltas = slices.Clone(m.Bases), slices.Clone(m.Deltas)
	for _, c := range compacted {
		next.Bases, next.Deltas = c.replace(next.Bases, next.Deltas)
	}
	next.Snapshots, next.Segments, next.Lanes = nil, nil, nil
	owed := map[string][]checkpoint.Outbox{}
	for i := range m.Lanes {
		owed[m.Lanes[i].ID] = m.Lanes[i].Outboxes
	}
	inline := []map[string][]byte{m.Inline}
	for _, worker := range slices.Sorted(maps.Keys(e.Acks)) {
		ack := e.Acks[worker]
		inline = append(inline, ack.Inline)
		next.Letters = deadletter.Merge(next.Letters, ack.Letters)
		file, delta := ack.File, ack.Delta
		file.Number, delta.Number = next.Number, next.Number
		if delta.Name != "" {
			next.Deltas = append(next.Deltas, delta)
		}
		next.Snapshots = append(next.Snapshots, file)
		next.Segments = append(next.Segments, ack.Segments...)
		for i := range ack.Lanes {
			next.Lanes = append(next.Lanes, laneOf(&ack.Lanes[i], file, owed[ack.Lanes[i].ID]))
		}
	}
	next.KeepInline(inline...)
	return next
}

func laneOf(output *wire.LaneOutput, file checkpoint.FileRef, owed []checkpoint.Outbox) checkpoint.Lane {
	lane := checkpoint.Lane{ID: output.ID, Cluster: output.Cluster, Task: output.Task, Cookie: output.Cookie, Published: output.Published}
	for _, outbox := range owed {
		if outbox.Number > output.Published {
			lane.Outboxes = append(lane.Outboxes, outbox)
		}
	}
	if output.Output {
		lane.Outboxes = append(lane.Outboxes, checkpoint.Outbox{Number: file.Number, File: file})
	}
	return lane
}

// settledManifest returns the manifest that records that all output is published.
func settledManifest(m *checkpoint.Manifest, now time.Time) *checkpoint.Manifest {
	next := repeat(m, now)
	next.Lanes = slices.Clone(m.Lanes)
	for i := range next.Lanes {
		next.Lanes[i].Published, next.Lanes[i].Outboxes = m.Number, nil
	}
	next.KeepInline(m.Inline)
	return next
}

// orphans returns the lanes whose task or cluster a new attempt lacks. Recovery must still fence
// them and publish their output.
func orphans(m *checkpoint.Manifest, parallelism int, clusters map[string]bool) []checkpoint.Lane {
	var lanes []checkpoint.Lane
	for _, lane := range m.Lanes {
		if lane.Task >= parallelism || !clusters[lane.Cluster] {
			lanes = append(lanes, lane)
		}
	}
	return lanes
}

// owes reports whether a manifest lists outboxes that are not known to be published.
func owes(m *checkpoint.Manifest) bool {
	for i := range m.Lanes {
		if len(m.Lanes[i].Outboxes) > 0 {
			return true
		}
	}
	return false
}
