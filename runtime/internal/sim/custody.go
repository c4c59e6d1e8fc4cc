package sim

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/memory"
)

// digest is a hash of the logical state of each key group, whatever the order of its entries.
type digest map[functions.KeyGroup]uint64

func (d digest) add(group functions.KeyGroup, state uint16, key, value []byte) {
	d[group] += (functions.Hash(key) + uint64(state)) * (functions.Hash(value) | 1)
}

func digestOf(values map[stateKey][]byte) digest {
	d := digest{}
	for k, value := range values {
		d.add(k.group, k.state, []byte(k.key), value)
	}
	return d
}

// custody follows state from the tasks that own it into checkpoints, and back: every key group has one owner, the one of the plan; a checkpoint
// holds what the owners had at a barrier; and that is what the next ones begin with, from the storage or from what was left in memory.
type custody struct {
	world *world

	mu     sync.Mutex // guards what follows, and sealed of every owner
	plans  map[wire.Attempt]*wire.Deploy
	owners map[wire.Attempt][]*owner
	holds  map[entry]digest // what each manifest is to restore
}

// entry names a manifest.
type entry struct {
	job    string
	number uint64
}

func newCustody(w *world) *custody {
	return &custody{world: w, plans: map[wire.Attempt]*wire.Deploy{}, owners: map[wire.Attempt][]*owner{}, holds: map[entry]digest{}}
}

// planned notes what a JobManager has decided of an attempt.
func (c *custody) planned(d *wire.Deploy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.plans[d.Attempt] == nil {
		c.plans[d.Attempt], c.owners[d.Attempt] = d, make([]*owner, d.Version.Job.KeyGroups)
	}
}

// attempts is how many there were.
func (c *custody) attempts() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.plans)
}

// open makes the state of a task in a TaskManager.
func (c *custody) open(taskManager string, r *taskmanager.StateRequest) *owner {
	c.mu.Lock()
	defer c.mu.Unlock()
	attempt := wire.Attempt{Job: r.Job, Attempt: r.Attempt}
	plan, owners := c.plans[attempt], c.owners[attempt]
	o := &owner{Backend: memory.New(memory.Config{From: r.From, To: r.To, Undo: true}), custody: c, plan: plan, from: r.From, to: r.To}
	if r.Attempt == 0 { // it reads ahead, and owns nothing
		return o
	}
	for group := r.From; group < r.To; group++ {
		planned := plan.Places[functions.Owner(group, len(owners), plan.Version.Job.Parallelism)].Endpoint
		if owners[group] != nil || planned != taskManager {
			c.world.violate("owners", "key group %d of attempt %d is for %s, and %s takes it; a task has it already: %v", group, r.Attempt, planned, taskManager, owners[group] != nil)
		}
		owners[group] = o
	}
	return o
}

// repeats notes that a manifest has the state of the one before, whichever files it names.
func (c *custody) repeats(m, last *checkpoint.Manifest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds[entry{m.UID, m.Number}] = c.holds[entry{last.UID, last.Number}]
}

// commits holds the values in the files of a manifest against what its tasks had. Which of their barriers is the epoch's is for consistent to say.
func (c *custody) commits(m *checkpoint.Manifest, values map[stateKey][]byte) {
	have := digestOf(values)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds[entry{m.UID, m.Number}] = have
	if !m.Epoch {
		return
	}
	for k := range values {
		owner := []byte(k.key)
		if k.state >= stored.FirstID {
			_, owner, _, _ = stored.SplitKey(owner)
		}
		if k.state <= stored.LastID && k.group != functions.GroupOf(functions.Hash(owner), m.KeyGroups) {
			c.world.violate("owners", "manifest %d has key %s in key group %d", m.Number, k.key, k.group)
		}
	}
	owners := c.owners[wire.Attempt{Job: m.UID, Attempt: m.Attempt}]
	if owners == nil || slices.Contains(owners, nil) {
		c.world.violate("owners", "manifest %d commits an epoch of attempt %d, in which a key group has no owner", m.Number, m.Attempt)
		return
	}
	for _, o := range owners {
		if !slices.ContainsFunc(o.sealed, func(d digest) bool { return o.same(d, have) }) {
			c.world.violate("restore", "manifest %d has other state in key groups %d to %d than their task had at any barrier", m.Number, o.from, o.to-1)
		}
	}
}

// held is what a manifest is to restore; false for one of a job that was being deleted.
func (c *custody) held(m *checkpoint.Manifest) (digest, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d, known := c.holds[entry{m.UID, m.Number}]
	return d, known
}

// owner is the state of one task.
type owner struct {
	*memory.Backend
	custody  *custody
	plan     *wire.Deploy
	from, to functions.KeyGroup
	written  bool
	sealed   []digest // at each barrier
}

// Adopt implements statestore.Backend.
func (o *owner) Adopt(group functions.KeyGroup, from statestore.Backend) bool {
	return o.Backend.Adopt(group, from.(*owner).Backend)
}

// Write implements statestore.Backend. Ahead of the first, the state is what was restored; of a task that never writes the next epoch tells.
func (o *owner) Write(entries []statestore.Entry) error {
	if !o.written && o.plan != nil { // a standby has no plan
		o.written = true
		if want, known := o.custody.held(o.plan.Manifest); known && !o.same(o.digest(), want) {
			o.custody.world.violate("restore", "attempt %d begins with other state in key groups %d to %d than manifest %d has",
				o.plan.Attempt.Attempt, o.from, o.to-1, o.plan.Manifest.Number)
		}
	}
	return o.Backend.Write(entries)
}

// Seal implements statestore.Backend.
func (o *owner) Seal() statestore.Sealed {
	d := o.digest()
	o.custody.mu.Lock()
	o.sealed = append(o.sealed, d)
	o.custody.mu.Unlock()
	return o.Backend.Seal()
}

func (o *owner) digest() digest {
	d := digest{}
	for group := o.from; group < o.to; group++ {
		if err := o.Each(group, 0, func(e statestore.Entry) bool { d.add(group, e.State, e.Key, e.Value); return true }); err != nil {
			o.custody.world.violate("owners", "key group %d: %v", group, err)
		}
	}
	return d
}

func (o *owner) same(a, b digest) bool {
	for group := o.from; group < o.to; group++ {
		if a[group] != b[group] {
			return false
		}
	}
	return true
}

// judgeCheckpoints restores every checkpoint that is listed of a job at rest, but for what a JobManager that was left behind has written under a number
// that was swept: that was never committed, and is listed until the next sweep when it adjoins the oldest that is retained.
func (w *world) judgeCheckpoints() {
	leader := w.front.Load().leader.Load()
	listed, err := leader.jobs.Checkpoints(leader.ctx, jobName)
	if err != nil {
		w.violate("restore", "list checkpoints: %v", err)
	}
	for i, view := range listed {
		m := w.manifests.get(view.Number)
		if m == nil {
			w.violate("restore", "checkpoint %d is listed, but has no committed manifest", view.Number)
			continue
		}
		if i < len(listed)-retained && (view.Term != m.Term || view.Attempt != m.Attempt || !view.Time.Equal(m.Time)) {
			continue
		}
		var mu sync.Mutex // key groups come at once
		values := map[stateKey][]byte{}
		err := checkpoint.Restore(context.Background(), w.disk, m, 0, functions.KeyGroup(m.KeyGroups), func(group functions.KeyGroup, block []byte) error {
			mu.Lock()
			defer mu.Unlock()
			return apply(values, group, block)
		})
		if want, known := w.custody.held(m); err != nil || known && !maps.Equal(digestOf(values), want) {
			w.violate("restore", "checkpoint %d is listed, and does not restore to what was committed: %v", m.Number, err)
		}
	}
}
