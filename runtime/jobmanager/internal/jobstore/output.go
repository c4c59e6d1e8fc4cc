package jobstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// output holds the tasks' reports about committed output, for the next manifest or record.
type output struct {
	sent      bool // the halted tasks' at-least-once output was all acknowledged
	settled   bool // the last attempt published all its output, and no other was deployed since
	refused   *wire.Refused
	diverting []wire.Refused
}

// BeginHalt counts all at-least-once output as acknowledged, unless MarkUnsent follows.
func (s *Store) BeginHalt() { s.output.sent = true }

// MarkUnsent notes that a TaskManager was lost, or halted with unacknowledged output.
func (s *Store) MarkUnsent() { s.output.sent = false }

// MarkSettled notes that the attempt has finished and published all its output.
func (s *Store) MarkSettled() { s.output.settled = true }

// TakeOrphans returns the lanes without a task that the attempt being deployed must recover. There
// are none directly after an attempt that ended cleanly.
func (s *Store) TakeOrphans() []checkpoint.Lane {
	if s.output.settled {
		s.output.settled = false
		return nil
	}
	job := &s.Version().Job
	return manifests.Orphans(s.manifest, job.Parallelism, slices.Collect(maps.Keys(wire.Clusters(job))))
}

// PendingOutput describes the committed output that is not known to be published.
func (s *Store) PendingOutput(ctx context.Context) (pending []string, err error) {
	for i := range s.manifest.Lanes {
		for _, outbox := range s.manifest.Lanes[i].Outboxes {
			pending = append(pending, fmt.Sprintf("outbox %d of lane %s in %s", outbox.Number, s.manifest.Lanes[i].ID, outbox.File.Name))
		}
	}
	unsent, err := s.Unsent(ctx)
	return append(pending, unsent...), err
}

// Unsent describes the snapshots that hold unacknowledged at-least-once output. It has to open
// them, because manifests do not list such output.
func (s *Store) Unsent(ctx context.Context) (unsent []string, err error) {
	if s.manifest.Sent {
		return nil, nil
	}
	for _, ref := range s.manifest.Snapshots {
		file, err := checkpoint.OpenSnapshot(ctx, s.manifest.Over(s.config.Storage), ref)
		if err != nil {
			return unsent, fmt.Errorf("check for unacknowledged output: %w", err)
		}
		holds := slices.ContainsFunc(file.Sections(), func(s checkpoint.Section) bool {
			return s.Kind == checkpoint.KindOutbox && strings.HasPrefix(s.Name, wire.SendSection)
		})
		if err := file.Close(); err != nil {
			return unsent, fmt.Errorf("check for unacknowledged output: %w", err)
		}
		if holds {
			unsent = append(unsent, "at-least-once output in "+ref.Name)
		}
	}
	return unsent, nil
}

// Refused returns the output record that suspended the job, or nil.
func (s *Store) Refused() *wire.Refused { return s.output.refused }

// MarkRefused notes that a broker permanently refuses an output record.
func (s *Store) MarkRefused(r *wire.Refused) { s.output.refused = r }

// ClearRefusal forgets the refused record, after a recovery has published its outbox.
func (s *Store) ClearRefusal() {
	s.output.refused, s.record.Refused = nil, nil // stored with the next record; it cannot match a later outbox
}

// Diverting returns the output records that the next attempt sends to the dead-letter topic.
func (s *Store) Diverting() []wire.Refused { return s.output.diverting }

// DivertRefused adds the refused record to Diverting. An outbox may have several, which must all be
// diverted at once.
func (s *Store) DivertRefused() (undo func()) {
	before := s.output.diverting
	s.output.diverting = append(before, *s.output.refused)
	return func() { s.output.diverting = before }
}

// pruneDiverted forgets diverted records whose outboxes have left the manifest. Until then, every
// attempt must divert them again.
func (s *Store) pruneDiverted() {
	if len(s.output.diverting) == 0 {
		return
	}
	named := map[string]bool{}
	outbox := func(lane string, number uint64) string { return fmt.Sprintf("%s %d", lane, number) }
	for i := range s.manifest.Lanes {
		for _, o := range s.manifest.Lanes[i].Outboxes {
			named[outbox(s.manifest.Lanes[i].ID, o.Number)] = true
		}
	}
	s.output.diverting = slices.DeleteFunc(slices.Clone(s.output.diverting), func(r wire.Refused) bool { return !named[outbox(r.Lane, r.Number)] })
	s.record.Diverting = s.output.diverting
}

// keptDiscards is the number of notes about discarded output that a job's record keeps.
const keptDiscards = 20

// WithDiscardNote returns a copy of the record that notes the output about to be discarded, and the
// note. The record is nil if nothing is discarded.
func (s *Store) WithDiscardNote(ctx context.Context) (*registry.Record, string) {
	if !s.record.Discard {
		return nil, ""
	}
	dropped, err := s.PendingOutput(ctx)
	if err != nil {
		dropped = append(dropped, fmt.Sprintf("any at-least-once output in unreadable checkpoint %d (%v)", s.manifest.Number, err))
	}
	if len(dropped) == 0 {
		return nil, ""
	}
	detail := strings.Join(dropped, ", ") + ": discarded on request, unless already published"
	r := *s.record
	r.Discarded = append(slices.Clone(r.Discarded), eventlog.Event{Time: time.Now(), Attempt: s.attempt.Attempt, Kind: eventlog.OutputDiscarded, Detail: detail})
	if over := len(r.Discarded) - keptDiscards; over > 0 {
		r.Discarded = r.Discarded[over:]
	}
	return &r, detail
}
