// Package manifests builds the next entry of a job's manifest log, and bounds the files that the
// log refers to. The job's master writes the entries, and owns one [Compactor] and one [Sweeper].
package manifests

import (
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// manifestFormat is the version of the manifest's fields that this coordinator writes.
const manifestFormat = 1

// Repeat returns the manifest after m with the same content, as for a new term or attempt.
func Repeat(m *checkpoint.Manifest, now time.Time) *checkpoint.Manifest {
	next := *m
	next.Format, next.Number, next.Time, next.Epoch = manifestFormat, m.Number+1, now, false
	return &next
}

// Next returns the manifest that commits an epoch. It keeps unpublished outboxes, and leaves
// the facts to facts.Commit.
func Next(m *checkpoint.Manifest, e *coordinator.Epoch, compacted []*compaction, now time.Time) *checkpoint.Manifest {
	next := Repeat(m, now)
	next.Epoch = true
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
	lane := checkpoint.Lane{ID: output.ID, Cluster: output.Cluster, Task: output.Task, Cookie: output.Cookie, Published: output.Published, Carries: output.Carries}
	lane.ClusterID = output.ClusterID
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

// Settled returns the manifest that records that all output is published.
func Settled(m *checkpoint.Manifest, now time.Time) *checkpoint.Manifest {
	next := Repeat(m, now)
	next.Lanes = slices.Clone(m.Lanes)
	for i := range next.Lanes {
		next.Lanes[i].Published, next.Lanes[i].Outboxes = m.Number, nil
	}
	next.KeepInline(m.Inline)
	return next
}

// Orphans returns the lanes whose task or cluster a new attempt lacks. Recovery must still fence
// them and publish their output.
func Orphans(m *checkpoint.Manifest, parallelism int, clusters []string) []checkpoint.Lane {
	var lanes []checkpoint.Lane
	for _, lane := range m.Lanes {
		if lane.Task >= parallelism || !slices.Contains(clusters, lane.Cluster) {
			lanes = append(lanes, lane)
		}
	}
	return lanes
}

// HasUnpublished reports whether a manifest lists outboxes that are not known to be published.
func HasUnpublished(m *checkpoint.Manifest) bool {
	return slices.ContainsFunc(m.Lanes, func(l checkpoint.Lane) bool { return len(l.Outboxes) > 0 })
}
