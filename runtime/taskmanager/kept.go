package taskmanager

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// keepLimit is how long the state of tasks that have ended stays in memory. A restart asks for it within some 100 ms, or some seconds
// later when it has to wait for slots; of a job that is at rest it is memory that others may need.
const keepLimit = 10 * time.Second

// kept is the state that an attempt's tasks have left here. The next attempt would read it from the storage as of one of the cuts:
// the last epoch that was committed, or a later one whose manifest nobody has told of yet.
type kept struct {
	cuts   []snapshot.Cut // the newest first
	by     uint64         // the attempt that has left it
	groups int            // key groups of the job
	width  int            // its parallelism then
	states map[int]*left
	lanes  publisher.Lanes // by id: of these tasks, and of such as the next attempt may have
	until  time.Time
	log    *slog.Logger
}

// left is the state of one task, and what has changed in it since the last epoch that was committed.
type left struct {
	statestore.Backend
	timers  *timers.Index
	changes []change // in their order
}

type change struct {
	statestore.Sealed
	trigger uint64
}

// leaveState hands state and lanes of the tasks on, and closes what no attempt can go on with.
func (w *worker) leaveState() {
	k := &kept{cuts: w.epochs.Cuts(), by: w.attempt.Attempt, groups: w.groups, width: w.width, states: map[int]*left{}, lanes: w.lanes.Release(), until: time.Now().Add(keepLimit), log: w.log}
	if !w.reported { // something of the last epoch may not be out
		k.lanes.Close(w.log)
		k.lanes = nil
	}
	for _, t := range w.local {
		k.states[t.scope.ID] = &left{Backend: t.state.Backend, timers: t.timers}
	}
	undecided := append(w.epochs.Uncommitted(), w.snapshots.Take(nil)...)
	for _, t := range w.local {
		if t.sealed != nil {
			undecided = append(undecided, t.sealed)
		}
	}
	for _, s := range undecided {
		of := k.states[s.Task]
		of.changes = append(of.changes, change{s.Delta, s.Trigger})
	}
	for _, t := range w.local {
		if !w.loaded || t.broken || !k.states[t.scope.ID].bound() {
			k.drop(t.scope.ID)
		}
	}
	w.kept = k
	if !w.loaded {
		w.kept = w.inherited // which it has not come to
	}
}

// bound ends the epoch in which the task was, and says whether all that has changed can be taken back.
func (s *left) bound() bool {
	slices.SortFunc(s.changes, func(a, b change) int { return cmp.Compare(a.trigger, b.trigger) })
	s.changes = append(s.changes, change{s.Seal(), math.MaxUint64})
	return !slices.ContainsFunc(s.changes, func(c change) bool { return len(c.Blocks) > 0 && c.Undo == nil })
}

// back takes the state to where it was when the task sealed for a trigger.
func (s *left) back(trigger uint64) error {
	for last := len(s.changes) - 1; last >= 0 && s.changes[last].trigger > trigger; last-- {
		if c := s.changes[last]; len(c.Blocks) > 0 && !planted.Is(planted.ChangesNotTakenBack) {
			for _, block := range c.Undo() {
				if err := s.load(block.Group, block.Bytes); err != nil {
					return err
				}
			}
		}
		s.changes[last].Release()
		s.changes = s.changes[:last]
	}
	return nil
}

// load takes a block of the state. It is called as statestore.Backend says.
func (s *left) load(group functions.KeyGroup, block []byte) error {
	if err := s.Load(group, block); err != nil {
		return err
	}
	return s.timers.Load(group, block)
}

// drop frees the state of a task.
func (k *kept) drop(task int) {
	s := k.states[task]
	delete(k.states, task)
	for _, c := range s.changes {
		c.Release()
	}
	if err := s.Close(); err != nil {
		k.log.Warn("state left open", "task", task, "err", err)
	}
}

// close frees what no task has taken. It may be called on nil.
func (k *kept) close() {
	if k == nil {
		return
	}
	for task := range k.states {
		k.drop(task)
	}
	k.lanes.Close(k.log)
}

// in finds the cut that a manifest begins from. Entries that repeat an epoch's name the same snapshots, and the next epoch has others.
// A fold that came with the epoch changed files, and not what they hold.
func (k *kept) in(m *checkpoint.Manifest) (snapshot.Cut, bool) {
	at := slices.IndexFunc(k.cuts, func(c snapshot.Cut) bool {
		return planted.Is(planted.KeptStateOfAnotherEpoch) || slices.ContainsFunc(m.Snapshots, func(ref checkpoint.FileRef) bool {
			return ref.Name == c.File && ref.Number == c.Number
		})
	})
	if at < 0 {
		return snapshot.Cut{}, false
	}
	return k.cuts[at], true
}

// back takes all state to where a manifest begins, and says whether it can be there.
func (k *kept) back(m *checkpoint.Manifest) bool {
	from, known := k.in(m)
	if !known {
		return false
	}
	for task, s := range k.states {
		if err := s.back(from.Trigger); err != nil {
			k.log.Warn("state is read from the storage, since it cannot be taken back", "task", task, "err", err)
			k.drop(task)
		}
	}
	return true
}

// restoreState gives every task its key groups: those that the attempt before has left in this process as they are, those that were read
// ahead with what has changed since, and the others from this host's disk and the storage, in parallel.
func (w *worker) restoreState(ctx context.Context, m *checkpoint.Manifest) error {
	w.follow(m)
	missing := w.adoptState(m)
	ahead := w.adoptWarm(ctx, m, missing)
	for i, t := range w.local {
		if err := t.restore(ctx, m, missing[i], ahead); err != nil {
			return fmt.Errorf("restore state of task %d: %w", t.scope.ID, err)
		}
		t.timers.Start()
	}
	w.loaded = true
	return nil
}

// load takes a block of the state. It is called as statestore.Backend says.
func (t *task) load(group functions.KeyGroup, block []byte) error {
	if planted.Is(planted.AlarmsNotRestored) {
		return t.state.Load(group, block)
	}
	return (&left{Backend: t.state.Backend, timers: t.timers}).load(group, block)
}

// groupRange is a range of key groups, half open.
type groupRange struct{ from, to functions.KeyGroup }

// withGroup adds a key group that is above all of the ranges.
func withGroup(ranges []groupRange, group functions.KeyGroup) []groupRange {
	if n := len(ranges); n > 0 && ranges[n-1].to == group {
		ranges[n-1].to++
		return ranges
	}
	return append(ranges, groupRange{group, group + 1})
}

func hasGroup(ranges []groupRange, group functions.KeyGroup) bool {
	return slices.ContainsFunc(ranges, func(r groupRange) bool { return r.from <= group && group < r.to })
}

// adoptState takes from what was kept, closes the rest, and says what each task lacks.
func (w *worker) adoptState(m *checkpoint.Manifest) [][]groupRange {
	k := w.inherited
	w.inherited = nil
	defer k.close() // ahead of what is read, so that the memory is there for it
	usable := k != nil && k.back(m)
	missing := make([][]groupRange, len(w.local))
	for i, t := range w.local {
		from, to := t.scope.Range()
		for at := from; at < to; at++ {
			if group := functions.KeyGroup(at); !usable || !k.give(group, t) {
				missing[i] = withGroup(missing[i], group)
			}
		}
	}
	return missing
}

// give has a task adopt a key group, if it is here.
func (k *kept) give(group functions.KeyGroup, to *task) bool {
	from, here := k.states[functions.Owner(group, k.groups, k.width)]
	if !here || !to.timers.CanAdopt(from.timers) || !to.state.Adopt(group, from.Backend) {
		return false
	}
	to.timers.Adopt(group, from.timers)
	return true
}

// keep holds the state of a job's tasks that have ended for its next attempt here.
func (m *Manager) keep(w *worker) {
	if w.kept == nil {
		return
	}
	later := m.kept[w.attempt.Job] != nil && m.kept[w.attempt.Job].by > w.attempt.Attempt
	for other := range m.workers {
		later = later || other.Job == w.attempt.Job && other.Attempt > w.attempt.Attempt
	}
	if later { // it has read all that it needs
		m.free(w.kept)
		return
	}
	m.dropKept(w.attempt.Job)
	m.kept[w.attempt.Job] = w.kept
}

func (m *Manager) dropKept(job string) {
	m.free(m.kept[job])
	delete(m.kept, job)
}

// free closes what was kept beside the Manager's loop: with much state that takes longer than a TaskManager may be silent.
func (m *Manager) free(k *kept) {
	m.group.Go(func() error { k.close(); return nil })
}

// expireKept frees what nobody has asked for in time.
func (m *Manager) expireKept(now time.Time) {
	for job, k := range m.kept {
		if now.After(k.until) {
			m.dropKept(job)
		}
	}
}

// closeKept frees everything when the Manager ends; its workers have.
func (m *Manager) closeKept() {
	for _, w := range m.ended.Take(nil) {
		w.kept.close()
	}
	for _, k := range m.kept {
		k.close()
	}
}

// takeLanes removes and returns the lanes if the given attempt directly follows theirs and starts
// from one of its epochs. Otherwise another producer may have used them. k may be nil.
func (k *kept) takeLanes(attempt uint64, m *checkpoint.Manifest) (lanes publisher.Lanes) {
	if k == nil || k.by+1 != attempt {
		return nil
	}
	if _, known := k.in(m); known {
		lanes, k.lanes = k.lanes, nil
	}
	return lanes
}
