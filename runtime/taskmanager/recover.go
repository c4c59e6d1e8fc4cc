package taskmanager

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// recover restores the checkpoint into the tasks. State, lanes and messages recover concurrently.
func (s *startup) recover(ctx context.Context) (*wire.Deployed, error) {
	w, manifest := s.worker, s.deploy.Manifest
	if lanes := w.retained.TakeLanes(w.attempt.Attempt, manifest); lanes != nil {
		w.lanes.Inherit(lanes, s.plan, manifest)
		s.group.Go(func() error { lanes.Close(w.log); return nil })
	}
	attempt := ctx // a failure of the lanes must not appear as a canceled read
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := &wire.Deployed{Attempt: w.attempt}
	recovery, ctx := errgroup.WithContext(ctx)
	recovery.Go(func() error { return s.restoreState(ctx, manifest) })
	recovery.Go(func() (err error) { result.Outboxes, err = s.recoverLanes(ctx); return err })
	files, err := snapshot.Open(attempt, &w.storage, manifest)
	if err == nil {
		defer files.Close()
		err = s.readReplay(attempt)
	}
	if err == nil {
		result.Messages, err = s.restoreMessages(files)
	}
	if err == nil && !manifest.Sent {
		err = s.restoreUnsent(files)
	}
	if err == nil {
		err = s.openIngresses(attempt, files)
	}
	if err == nil && manifest.Restored != 0 {
		err = s.skipErased(attempt, manifest)
	}
	if err != nil {
		cancel() // lanes may be waiting for a broker
	}
	return result, cmp.Or(err, recovery.Wait())
}

// readReplay reads the replay that a restore has started, if any.
func (s *startup) readReplay(ctx context.Context) (err error) {
	m, unfinished, completed := s.deploy.Manifest, map[string]bool{}, map[string]bool{}
	if s.replay, err = inputlog.ReadReplay(ctx, &s.worker.storage, m); err != nil {
		return fmt.Errorf("read the replay in checkpoint %d: %w", m.Number, err)
	}
	last, err := inputlog.ReadLast(ctx, &s.worker.storage, m)
	if err != nil {
		return fmt.Errorf("read the unfinished work in checkpoint %d: %w", m.Number, err)
	}
	work := slices.Concat(s.replay.Unfinished, last.Unfinished)
	for _, id := range work {
		unfinished[string(id)] = true
	}
	for _, token := range slices.Concat(s.replay.Completed, last.Completed) {
		completed[string(token)] = true
	}
	var endings map[uint64]inputlog.Ending
	if len(s.plan.Job.Services) > 0 && loading.HoldsInput(m.Loads) {
		if endings, err = inputlog.Endings(ctx, &s.worker.storage, m); err != nil {
			return fmt.Errorf("read the input to replay: %w", err)
		}
	}
	var sent map[uint64]inputlog.Sent
	if m.Report.HoldsCalls && loading.HoldsInput(m.Loads) {
		if sent, err = inputlog.SentCalls(ctx, &s.worker.storage, m); err != nil {
			return fmt.Errorf("read the input to replay: %w", err)
		}
	}
	times, err := inputlog.ReadTimes(ctx, &s.worker.storage, m)
	if err != nil {
		return fmt.Errorf("read the times of workflow runs in checkpoint %d: %w", m.Number, err)
	}
	answers, stops := s.replay.Answers(), inputlog.Stops(work)
	for _, t := range s.worker.tasks {
		t.scope.Answers, t.scope.Times, t.scope.Untimed = answers, times, s.replay.Untimed
		if t.scope.Report.NeedsEra() {
			t.scope.Era = identity.EraAfter(m.RestoredAt)
		}
		t.calls.Holds.CompareWith(sent)
		t.calls.KeepPlaces(endings)
		t.scope.Unfinished, t.scope.Completed, t.scope.Stops = unfinished, completed, stops
		t.scope.Repeats = s.replay.Quiet && len(m.Replay.Cursors) == 0
	}
	return nil
}

// restoreState loads the keyed state of all tasks.
func (s *startup) restoreState(ctx context.Context, m *checkpoint.Manifest) error {
	release, err := s.worker.manager.restores.take(ctx, m)
	if err != nil {
		return err
	}
	defer release()
	request := restore.Request{
		UID: s.worker.attempt.Job, Job: s.plan.Job, Manifest: m, Storage: &s.worker.storage,
		Retained: s.worker.retained, Standby: s.worker.standby, Promotion: s.worker.promoted, Log: s.worker.log,
		AwaitMemory: s.worker.awaitMemory,
	}
	s.worker.retained = nil
	for _, t := range s.worker.tasks {
		request.Tasks = append(request.Tasks, t.restorable())
		t.hasErasures = len(m.Erasures) > 0
	}
	err = request.Run(s.worker.manager.config.Memory.ChargeTo(ctx, s.plan.Job.Namespace))
	if err == nil {
		s.worker.phase = stateLoaded
	}
	return err
}

// waitNotice is how long lane recovery may take before the JobManager is told what the job waits
// for. A slow broker needs seconds to create the first job's topics.
const waitNotice = 5 * time.Second

// recoverLanes recovers the lanes and returns the number of outboxes that were pending.
func (s *startup) recoverLanes(ctx context.Context) (int, error) {
	notice := time.AfterFunc(waitNotice, func() { s.worker.send(&wire.Waiting{Attempt: s.worker.attempt, For: s.destinations()}) })
	defer notice.Stop()
	return s.worker.lanes.Recover(ctx, s.plan, s.deploy)
}

// formerCookies returns EgressRequest.Savepoint and SavepointCookies for a destination. It includes the
// lanes of removed destinations, because only the egress can tell whether they wrote to the same place.
func formerCookies(p *plan.Plan, m *checkpoint.Manifest, key string) (savepoint string, cookies map[string][]byte) {
	var saved []byte
	cookies = map[string][]byte{}
	for _, lane := range m.SavedLanes {
		saved = append(append(saved, lane.ID...), lane.Cookie...)
		if lane.Cluster == key || p.Carrier(lane.Cluster) < 0 {
			cookies[lane.ID] = lane.Cookie
		}
	}
	for _, lane := range m.Lanes {
		removed := p.Carrier(lane.Cluster) < 0 || lane.Cluster == key && lane.Task >= p.Job.Parallelism
		if removed && len(lane.Outboxes) == 0 { // otherwise its own recovery checks it
			cookies[lane.ID] = lane.Cookie
		}
	}
	if saved != nil {
		savepoint = fmt.Sprintf("%08x", uint32(functions.Hash(saved)))
	}
	return savepoint, cookies
}

// destinations describes what lane recovery is waiting for.
func (s *startup) destinations() string {
	var addresses []string
	for _, c := range s.plan.Clusters {
		addresses = append(addresses, destinationName(c.Spec))
	}
	text := strings.Join(addresses, " and ") + ", to recover its exactly-once output"
	if delayed := s.worker.delayedClusters(); len(delayed) > 0 {
		return text + ": " + delayOf(delayed[0].Egress)
	}
	return text
}

// owner returns the local task that owns a key, or nil.
func (s *startup) owner(key []byte) *task { return s.worker.taskAt(s.worker.gateway.ownerID(key)) }

// restoreMessages queues the checkpoint's messages in the tasks that now own their keys, and
// returns their number, excluding spilled ones.
func (s *startup) restoreMessages(files snapshot.Files) (count int64, err error) {
	local := func(key []byte) bool { return s.owner(key) != nil }
	unmarked := hasUnmarkedLoad(s.plan.Job, s.deploy.Manifest)
	replaying := loading.HeldAt(s.deploy.Manifest.Loads) != 0
	err = files.Messages(local, func(m *functions.Message, parked bool) {
		t := s.owner(m.Key)
		if unmarked {
			m.Ext = loading.Mark(slices.Clip(m.Ext), loading.AnyIngress)
		} else if replaying && functions.Ext(m.Ext, functions.TagLoading) == nil {
			m.Ext = loading.Mark(slices.Clip(m.Ext), loading.ReplayMark)
		}
		m.Ext = t.scope.CatchUp.Mark(m.Ext)
		if t.scope.Repeats && functions.Ext(m.Ext, tags.Origin) != nil {
			m.Ext = functions.AppendExt(slices.Clip(m.Ext), tags.Quiet, nil)
		}
		t.queue.Restore(m, parked)
		t.scope.Changed()
		count++
	}, func(segment checkpoint.Segment) {
		for _, t := range s.worker.tasks {
			if segment.Repeated = segment.Repeated || t.scope.Repeats; t.queue.Adopt(segment) {
				t.scope.Changed()
			}
		}
	})
	return count, err
}

// restoreUnsent queues the checkpoint's unacknowledged at-least-once output for the tasks' first
// turn.
func (s *startup) restoreUnsent(files snapshot.Files) error {
	return files.Unacked(func(task int, key string, records []byte) error {
		t := s.worker.taskAt(task % s.plan.Job.Parallelism)
		if t == nil || len(records) == 0 {
			return nil
		}
		cluster := s.plan.Carrier(publisher.Destination(s.plan, s.deploy.Manifest, key))
		if cluster < 0 {
			return plan.Fatal(fmt.Errorf("task %d has unsent at-least-once output for a destination that version %d no longer names; roll back, wait until it is sent, and deploy again",
				t.scope.ID, s.plan.Version))
		}
		return t.output.Resend(cluster, records)
	})
}

// openIngresses opens each task's sources at their checkpointed positions.
func (s *startup) openIngresses(ctx context.Context, files snapshot.Files) error {
	stored, err := files.Positions()
	if err != nil {
		return fmt.Errorf("read the positions in checkpoint %d: %w", s.deploy.Manifest.Number, err)
	}
	if s.plan.Shadow != nil {
		stored.Live = s.plan.Shadow.Bound(stored.Live)
	}
	restored := s.deploy.Version.Offsets.Restore(s.plan.Job, s.replay.Apply(stored.Live), stored.Retired)
	byIngress := restored.Positions
	if len(restored.Retired) > 0 {
		if s.worker.writer.Retired, err = json.Marshal(restored.Retired); err != nil {
			return err
		}
	}
	for _, t := range s.worker.tasks {
		for i := range s.plan.Job.Ingresses {
			spec := &s.plan.Job.Ingresses[i]
			started := s.plan.Shadow != nil || stored.Started(spec.ID, byIngress[spec.ID]) && !restored.Partial[spec.ID]
			source, err := s.config.Ingress(&IngressRequest{
				Job: s.plan.Job.Name, Spec: spec, Task: t.scope.ID, Tasks: t.scope.Tasks, Positions: byIngress[spec.ID], Started: started, Log: t.scope.Log,
				JobUID: s.deploy.Attempt.Job,
			})
			if err != nil {
				return fmt.Errorf("open ingress %s: %w", spec.ID, err)
			}
			t.ingress.Add(spec, source, started, t.clock.Track(spec, source, byIngress[spec.ID]))
			t.ingress.NoteRepeats(spec.ID, byIngress[spec.ID])
		}
		s.worker.epochs.Unresolved = t.ingress.TimeDependent()
		if err := s.openSchedules(t, byIngress); err != nil {
			return err
		}
		if m := s.deploy.Manifest; len(m.Replay.Files) > 0 {
			w, read := s.worker, t.replayer.Start(s.replay, t.ingress, t.admit, t.wake)
			s.group.Go(func() error { return w.report(read(ctx, &w.storage, m)) })
		}
		t.timerWait.AwaitSources()
		t.ingress.StartLoads(s.deploy.Manifest.Loads)
	}
	s.worker.gateway.loads.Store(new(s.deploy.Manifest.Loads))
	return nil
}

// skipErased keeps the input that a restore has rewound from recreating erased keys.
func (s *startup) skipErased(ctx context.Context, m *checkpoint.Manifest) error {
	ledger, err := erased.Read(ctx, &s.worker.storage, m)
	if err != nil {
		return err
	}
	for _, t := range s.worker.tasks {
		t.ingress.SkipErased(ledger)
	}
	return nil
}

// openSchedules opens the schedules whose address a task owns, so a run never leaves its task.
func (s *startup) openSchedules(t *task, positions map[string][]router.Position) error {
	for i := range s.plan.Job.Schedules {
		schedule := &s.plan.Job.Schedules[i]
		if s.owner([]byte(schedule.Key)) != t {
			continue
		}
		spec := &functions.Ingress{ID: schedule.ID, Topics: []functions.IngressTopic{{Topic: schedule.ID, ValueType: schedule.ValueType, Targets: []functions.TypeName{schedule.Target}}}}
		spec.Topics[0].Handlers = map[string]string{schedule.Target.String(): schedule.Handler}
		source, err := s.config.Ingress(&IngressRequest{
			Job: s.plan.Job.Name, Spec: spec, Schedule: schedule, Task: t.scope.ID, Tasks: t.scope.Tasks, Positions: positions[schedule.ID], Started: len(positions[schedule.ID]) > 0, Log: t.scope.Log,
		})
		if err != nil {
			return fmt.Errorf("open schedule %s: %w", schedule.ID, err)
		}
		t.ingress.AddSchedule(schedule, spec, source)
	}
	return nil
}
