package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// tidyEvery is how often a Follower checks the free memory, and tidies replicas that get no orders.
	tidyEvery = time.Second
	// memoryCheckBytes are loaded into a new replica between two checks of the free memory.
	memoryCheckBytes = 16 << 20
)

var errLowMemory = errors.New("the TaskManager is low on memory, and tasks have priority")

// FollowerConfig is what a Follower needs from its TaskManager.
type FollowerConfig struct {
	Storage   checkpoint.Storage
	Modules   plan.Loader
	Open      func(ctx context.Context, v *wire.Version, task int) (*State, error) // returns an empty state
	LowMemory func() bool                                                          // optional
	Report    func(report *wire.Followed, parallelism int)
	Log       *slog.Logger
}

// Follower holds a job's standbys in one TaskManager: a replica of each followed task, and the
// loaded modules. It applies only committed changes, and gives a replica to an attempt only if it is
// exactly at that attempt's checkpoint.
//
// Run works through a queue that one other goroutine fills. So a promotion sees all orders that
// arrived before its deployment, and no later one.
type Follower struct {
	config FollowerConfig
	queue  *wire.Inbox[func(context.Context)]
	queued atomic.Int64

	// These fields belong to the goroutine that fills the queue.
	ordered    *wire.Follow    // the last full order
	building   context.Context // of loads from scratch, which nothing should wait for
	stopBuilds context.CancelFunc

	// These fields belong to Run.
	replicas replicas
	attempt  wire.Attempt
	version  int // of modules
	modules  []plan.Module
	closed   bool
}

// NewFollower returns a Follower without replicas. Its first order must be a full one.
func NewFollower(config FollowerConfig) *Follower {
	return &Follower{
		config: config, queue: wire.NewInbox[func(context.Context)](nil),
		replicas: replicas{storage: config.Storage, log: config.Log, byTask: map[int]*replica{}},
	}
}

// Run serves until ctx is done or Close takes effect.
func (f *Follower) Run(ctx context.Context) {
	defer func() {
		f.replicas.drop(every)
		closeModules(f.modules)
	}()
	ticker := time.NewTicker(tidyEvery)
	defer ticker.Stop()
	for !f.closed {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if len(f.replicas.byTask) > 0 && f.lowMemory() {
				f.abandon(errLowMemory)
			}
		case <-f.queue.Ready():
			for _, do := range f.queue.Take(nil) {
				f.queued.Add(-1)
				do(ctx)
			}
		}
		for _, r := range f.replicas.byTask {
			if err := r.tidy(func() bool { return f.queued.Load() > 0 }); err != nil {
				f.abandon(err)
			}
		}
	}
}

func (f *Follower) put(do func(context.Context)) {
	f.queued.Add(1)
	f.queue.Put(do)
}

// Submit queues an order. ctx must end with that of Run.
func (f *Follower) Submit(ctx context.Context, order *wire.Follow) {
	m := order.Manifest
	if order.Version == nil {
		f.put(func(ctx context.Context) {
			f.respond(order, f.replicas.catchUp(ctx, m, func(r *replica) bool { return r.through >= order.After && r.precedes(m) }))
		})
		return
	}
	if f.ordered = order; f.building == nil || f.building.Err() != nil {
		f.building, f.stopBuilds = context.WithCancel(ctx)
	}
	building := f.building
	f.put(func(ctx context.Context) {
		err := f.update(ctx, order)
		if err == nil {
			if err = f.build(building, order); building.Err() != nil {
				err = nil // the JobManager repeats the order if it still applies
			}
		}
		f.respond(order, err)
	})
}

// Close ends Run after the promotions that are already queued.
func (f *Follower) Close() {
	f.stopBuilds()
	f.put(func(context.Context) { f.closed = true })
}

// update brings the existing replicas to a full order, and drops those that cannot get there.
func (f *Follower) update(ctx context.Context, order *wire.Follow) error {
	s, next := &f.replicas, layoutOf(&order.Version.Job)
	s.drop(func(r *replica) bool {
		return s.layout != next || !slices.Contains(order.Tasks, r.Task) || !s.reaches(r, order.Manifest)
	})
	s.layout, f.attempt = next, order.Attempt
	return s.catchUp(ctx, order.Manifest, every)
}

// build loads the modules and the missing replicas of a full order.
func (f *Follower) build(ctx context.Context, order *wire.Follow) error {
	m := order.Manifest
	if pointOf(m, m.LastEpoch()).Origin == 0 {
		return fmt.Errorf("checkpoint %d does not identify its attempt; restart the job", m.Number)
	}
	if err := f.loadModules(ctx, order.Version); err != nil {
		return err
	}
	var loaded atomic.Int64
	admit := func(bytes int) error {
		if loaded.Add(int64(bytes))%memoryCheckBytes <= int64(bytes) && f.lowMemory() {
			return errLowMemory
		}
		return nil
	}
	for _, task := range order.Tasks {
		if f.replicas.byTask[task] != nil {
			continue
		}
		if f.lowMemory() {
			return errLowMemory
		}
		state, err := f.config.Open(ctx, order.Version, task)
		if err == nil {
			state.dropObsoleteImages(order.Attempt.Job, m)
			err = f.replicas.build(ctx, m, state, admit)
		}
		if err != nil {
			return err
		}
		f.config.Log.Info("standby loaded", "task", task, "checkpoint", m.Number)
	}
	return nil
}

func (f *Follower) loadModules(ctx context.Context, v *wire.Version) error {
	if f.version == v.Number {
		return nil
	}
	modules, err := loadModules(ctx, &v.Job, f.config.Modules)
	if err == nil {
		closeModules(f.modules)
		f.modules, f.version = modules, v.Number
	}
	return err
}

func (f *Follower) lowMemory() bool { return f.config.LowMemory != nil && f.config.LowMemory() }

// abandon frees all replicas between two orders.
func (f *Follower) abandon(cause error) {
	f.replicas.drop(every)
	f.respond(&wire.Follow{Attempt: f.attempt}, cause)
}

func (f *Follower) respond(order *wire.Follow, err error) {
	report := &wire.Followed{Attempt: order.Attempt, ID: order.ID, Tasks: f.replicas.tasks(func(r *replica) bool { return r.at(order.Manifest) })}
	for _, r := range f.replicas.byTask {
		report.Bytes += r.Stats().Bytes
	}
	if err != nil {
		report.Error = err.Error()
	}
	f.config.Report(report, f.replicas.width)
}

// Promotion delivers replicas to the attempt that takes over their key groups.
type Promotion chan *Retained

// Promote offers an attempt the replicas that overlap its tasks, or returns nil if there are none.
// If attempt ends first, the Follower keeps them.
func (f *Follower) Promote(attempt context.Context, d *wire.Deploy) Promotion {
	have, want, needed := layoutOf(&f.ordered.Version.Job), layoutOf(&d.Version.Job), map[int]bool{}
	if have.groups != want.groups {
		return nil
	}
	for _, task := range d.Tasks {
		for group, to := functions.Range(task, want.groups, want.width); group < to; group++ {
			needed[functions.Owner(functions.KeyGroup(group), have.groups, have.width)] = true
		}
	}
	if !slices.ContainsFunc(f.ordered.Tasks, func(task int) bool { return needed[task] }) {
		return nil
	}
	f.stopBuilds()
	promotion, s, m := make(Promotion), &f.replicas, d.Manifest
	f.put(func(context.Context) {
		err := s.catchUp(attempt, m, func(r *replica) bool { return needed[r.Task] && s.reaches(r, m) })
		if attempt.Err() != nil {
			return
		}
		if err != nil {
			s.log.Warn("standby cannot catch up; restoring from checkpoint storage", "err", err)
		}
		s.drop(func(r *replica) bool { return needed[r.Task] && !r.at(m) })
		tasks := s.tasks(func(r *replica) bool { return needed[r.Task] })
		current := &Retained{groups: s.groups, width: s.width, states: map[int]*State{}, log: s.log}
		for _, task := range tasks {
			current.states[task] = s.byTask[task].State
		}
		select {
		case promotion <- current:
			for _, task := range tasks {
				delete(s.byTask, task)
			}
		case <-attempt.Done():
		}
	})
	return promotion
}

// adoptPromoted moves key groups from standbys to their tasks, and removes them from missing.
func (r *Request) adoptPromoted(ctx context.Context, missing [][]groupRange) {
	if r.Promotion == nil {
		return
	}
	var current *Retained
	select {
	case current = <-r.Promotion:
	case <-ctx.Done():
		return
	}
	defer current.Close()
	adopted := 0
	for i, t := range r.Tasks {
		var left []groupRange
		for _, groups := range missing[i] {
			for group := groups.from; group < groups.to; group++ {
				if current.give(group, t) {
					adopted++
				} else {
					left = withGroup(left, group)
				}
			}
		}
		missing[i] = left
	}
	r.Log.Info("using standby state", "key_groups", adopted)
}

// loadModules loads a job's WASM modules. After an error, none stays loaded.
func loadModules(ctx context.Context, job *functions.Job, load plan.Loader) (modules []plan.Module, err error) {
	for i := range job.Modules {
		if job.Modules[i].Remote() {
			continue
		}
		module, err := load(turns.For(ctx, job.Namespace), &job.Modules[i])
		if err != nil {
			closeModules(modules)
			return nil, fmt.Errorf("load module %s: %w", job.Modules[i].File, err)
		}
		modules = append(modules, module)
	}
	return modules, nil
}

func closeModules(modules []plan.Module) {
	for _, module := range modules {
		module.Close()
	}
}
