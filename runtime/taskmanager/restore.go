package taskmanager

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/inspect"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// restore makes this TaskManager's part of a job as of a manifest: modules, state, messages, positions, and the lanes,
// whose pending outboxes are published before any task runs.
func (w *worker) restore(ctx context.Context, group *errgroup.Group, d *wire.Deploy) (*wire.Deployed, error) {
	started := time.Now()
	deployed := &wire.Deployed{Attempt: w.attempt}
	var err error
	w.program, err = plan.Link(ctx, w.attempt.Job, &d.Version, w.config.Modules)
	w.linked = append(w.linked, w.program)
	if err != nil {
		return nil, err
	}
	w.callable.Store(w.program)
	w.writer = snapshot.Writer{
		Job: w.job, Storage: w.config.Storage, Name: func(id string) string { return w.fileName("data", id) }, Send: w.send,
		Tracing: w.config.Tracing, Clusters: w.program.Clusters, SplitBytes: apartShare * w.config.LittleBytes,
	}
	w.spiller = w.newSpiller(ctx)
	group.Go(func() error { return w.spiller.RunWrites(ctx) })
	group.Go(func() error { return w.report(w.spiller.RunReads(ctx)) })
	if err := w.openEgresses(ctx, group, d); err != nil {
		return nil, err
	}
	if err := w.connect(ctx, group, len(d.Tasks)); err != nil {
		return nil, err
	}
	if err := w.makeTasks(ctx, group, d); err != nil {
		return nil, err
	}
	if lanes := w.retained.TakeLanes(w.attempt.Attempt, d.Manifest); lanes != nil {
		w.lanes.Inherit(lanes, w.program, d.Manifest)
		group.Go(func() error { lanes.Close(w.log); return nil })
	}
	files, err := snapshot.Open(ctx, w.config.Storage, d.Manifest)
	if err != nil {
		return nil, err
	}
	defer files.Close()
	restoring, stop := context.WithCancel(ctx)
	defer stop()
	recovery, rctx := errgroup.WithContext(restoring)
	recovery.Go(func() error { return w.restoreState(rctx, d.Manifest) })
	recovery.Go(func() (err error) { deployed.Outboxes, err = w.recoverLanes(rctx, d); return err })
	deployed.Messages, err = w.restoreMessages(files)
	if err == nil && !d.Manifest.Sent {
		err = w.restoreUnsent(files)
	}
	if err == nil {
		err = w.openIngresses(d, files)
	}
	if err != nil {
		stop() // lanes may wait for a broker
	}
	if failed := recovery.Wait(); err == nil {
		err = failed
	}
	if err != nil {
		return nil, err
	}
	for _, p := range w.lanes.Publishers() {
		group.Go(func() error {
			return w.report(p.Run(ctx, func(number uint64) {
				w.events.Put(func() error { return w.published(p, number) })
			}))
		})
	}
	w.restored = true
	for _, t := range w.local {
		t.observe()
		deployed.Keys += t.scope.Stats.Keys.Load()
	}
	deployed.Millis = float64(time.Since(started).Microseconds()) / 1000
	return deployed, nil
}

// egressRequest describes everything that a job writes to one of its clusters.
func egressRequest(p *plan.Plan, cluster int) *EgressRequest {
	c := p.Clusters[cluster]
	r := &EgressRequest{
		Job: p.Job.Name, Cluster: c.Spec, Topics: p.Topics(cluster), Compression: map[string]string{},
		Prefix: p.Job.KafkaPrefix, DeadLettersOnly: true,
	}
	for i := range p.Job.Egresses {
		e := &p.Job.Egresses[i]
		if wire.ClusterKey(e.Cluster) != c.Key {
			continue
		}
		r.TxnTimeout = max(r.TxnTimeout, e.TxnTimeout)
		r.DeadLettersOnly = r.DeadLettersOnly && e.Delivery == functions.AtLeastOnce
		if e.AnyTopic {
			r.AnyTopic, r.AnyCompression = true, e.Compression
		}
		for _, topic := range e.Topics {
			r.Compression[topic] = e.Compression
		}
	}
	return r
}

func (w *worker) openEgresses(ctx context.Context, group *errgroup.Group, d *wire.Deploy) error {
	for i, c := range w.program.Clusters {
		request := egressRequest(w.program, i)
		request.Tasks, request.Log = len(d.Tasks), w.log
		egress, err := w.config.Egress(request)
		if err != nil {
			return fmt.Errorf("open egress to %s: %w", c.Spec.Address, err)
		}
		c.Egress = egress
		group.Go(func() error { return w.report(egress.Run(ctx)) })
	}
	return nil
}

// stateRequest asks for the state of a task of a version, in no attempt yet.
func (c *Config) stateRequest(uid string, v *wire.Version, task int, log *slog.Logger) *StateRequest {
	from, to := functions.Range(task, v.Job.KeyGroups, v.Job.Parallelism)
	if planted.Is(planted.RangesOverlap) {
		to = min(to+1, v.Job.KeyGroups)
	}
	return &StateRequest{
		Backend: v.Job.State.Kind(), Job: uid, From: functions.KeyGroup(from), To: functions.KeyGroup(to),
		States: v.Dictionary.States, Undo: c.Host != nil, Reserved: min(v.Job.Placement.PerTask.Memory, c.Offers.Memory), Log: log,
	}
}

// makeTasks makes the tasks with empty state, connected to one another.
func (w *worker) makeTasks(ctx context.Context, group *errgroup.Group, d *wire.Deploy) error {
	job := w.program.Job
	w.inboxes = make([]*wire.Inbox[[]byte], job.Parallelism)
	for _, id := range d.Tasks {
		wake := make(chan struct{}, 1)
		log := w.log.With("task", id)
		request := w.config.stateRequest(w.attempt.Job, &d.Version, id, log)
		request.Attempt = w.attempt.Attempt
		request.Go = func(run func(context.Context) error) { group.Go(func() error { return w.report(run(ctx)) }) }
		state, err := w.config.openState(ctx, id, request)
		if err != nil {
			return err
		}
		t := &task{
			scope: &scope.Scope{Job: w.job, ID: id, Tasks: job.Parallelism, Groups: job.KeyGroups, Log: log, Plan: w.program}, worker: w,
			wake: wake, inbox: wire.NewInbox[[]byte](wake), commands: wire.NewInbox[command](wake), history: inspect.NewHistory(max(w.epochs.Last.Number, d.Manifest.Number)),
			timers:  state.Timers,
			account: quota.NewAccount(w.tenant),
		}
		t.meter, t.tracer = monitor.NewMeter(w.manager.instruments, t.scope), monitor.NewTracer(w.config.Tracing, t.scope)
		t.spill = queue.NewStore(w.spiller, w.limits, id, t.scope.Tasks, t.scope.Groups, func(e *queue.Event) { t.commands.Put(command{spilled: e}) })
		t.output = output.New(t.scope, t.account, &w.letters, w.manager.front.answer)
		t.queue = queue.New(t.spill)
		t.exchange = exchange.New(exchange.Config{Task: id, Tasks: t.scope.Tasks, Groups: t.scope.Groups, Attempt: w.attempt.Attempt, Queue: t.queue, Store: t.spill})
		t.state = keyed.New(t.scope, state.Backend)
		t.broadcast = keyed.NewBroadcaster(t.state, t.exchange)
		t.inspector = inspect.New(t.scope, t.state, t.output, t.history, ingress.PollRecords)
		w.local = append(w.local, t)
		w.inboxes[id] = t.inbox
		t.executor = executor.New(executor.Config{
			Scope: t.scope, State: t.state, Broadcast: t.broadcast, Queue: t.queue, Exchange: t.exchange,
			Timers: t.timers, Output: t.output, Account: t.account, Meter: t.meter, Tracer: t.tracer,
			Seed: w.seed, LocalTasks: len(d.Tasks), GuestLog: w.guestLog(id),
		})
		t.ingress = ingress.New(ingress.Config{
			Scope: t.scope, State: t.state, Queue: t.queue, Exchange: t.exchange, Executor: t.executor,
			Output: t.output, Account: t.account, Meter: t.meter, Tracer: t.tracer,
		})
		if err := t.executor.Start(); err != nil {
			return err
		}
	}
	for _, t := range w.local {
		for i, inbox := range w.inboxes {
			switch {
			case w.config.Link != nil:
				inbox = w.config.Link(w.attempt, t.scope.ID, i, w.inboxes[i])
			case w.exchange != nil:
				inbox = w.exchange.Link(t.scope.ID, i, inbox)
			}
			t.exchange.Connect(i, inbox)
		}
	}
	return nil
}

// connect makes the channels with tasks in other processes. One that breaks ends the attempt: frames would be missing.
func (w *worker) connect(ctx context.Context, group *errgroup.Group, local int) error {
	if w.config.Host == nil || local == w.width {
		return nil
	}
	var err error
	if w.exchange, err = w.config.Host.Exchange(w.attempt, w.manager.endpoint.Name(), w.places); err != nil {
		return err
	}
	group.Go(func() error {
		select {
		case <-ctx.Done():
			return nil
		case cause := <-w.exchange.Broken():
			return w.report(fmt.Errorf("channels with other tasks are lost: %w", cause))
		}
	})
	return nil
}

// restoreMessages queues the checkpoint's messages in the tasks that now own their keys, and
// returns their number, excluding spilled ones.
func (w *worker) restoreMessages(files snapshot.Files) (count int64, err error) {
	local := func(key []byte) bool { return w.owner(key) != nil }
	err = files.Messages(local, func(m *functions.Message, parked bool) {
		t := w.owner(m.Key)
		t.queue.Restore(m, parked)
		t.scope.Changed()
		count++
	}, func(segment checkpoint.Segment) {
		for _, t := range w.local {
			if t.queue.Adopt(segment) {
				t.scope.Changed()
			}
		}
	})
	return count, err
}

// restoreUnsent queues the checkpoint's unacknowledged at-least-once output for the tasks' first
// turn.
func (w *worker) restoreUnsent(files snapshot.Files) error {
	return files.Unacked(func(task int, key string, records []byte) error {
		t := w.taskAt(task % w.width)
		if t == nil || len(records) == 0 {
			return nil
		}
		cluster := slices.IndexFunc(w.program.Clusters, func(c *plan.Cluster) bool { return c.Key == key })
		if cluster < 0 {
			return plan.Fatal(fmt.Errorf("task %d has unsent at-least-once output for a Kafka cluster that version %d no longer names; roll back, wait until it is sent, and deploy again",
				t.scope.ID, w.program.Version))
		}
		return t.output.Resend(cluster, records)
	})
}

func (w *worker) owner(key []byte) *task {
	groups := w.program.Job.KeyGroups
	return w.taskAt(functions.Owner(functions.GroupOf(functions.Hash(key), groups), groups, w.width))
}

func (w *worker) taskAt(id int) *task {
	for _, t := range w.local {
		if t.scope.ID == id {
			return t
		}
	}
	return nil
}

func (w *worker) openIngresses(d *wire.Deploy, files snapshot.Files) error {
	stored, err := files.Positions()
	if err != nil {
		return fmt.Errorf("read the positions in checkpoint %d: %w", d.Manifest.Number, err)
	}
	restored := d.Version.Offsets.Restore(w.program.Job, stored.Live, stored.Retired)
	byIngress := restored.Positions
	if len(restored.Retired) > 0 {
		if w.writer.Retired, err = json.Marshal(restored.Retired); err != nil {
			return err
		}
	}
	for _, t := range w.local {
		for i := range w.program.Job.Ingresses {
			spec := &w.program.Job.Ingresses[i]
			started := stored.Started(spec.ID, byIngress[spec.ID]) && !restored.Partial[spec.ID]
			source, err := w.config.Ingress(&IngressRequest{
				Job: w.job, Spec: spec, Task: t.scope.ID, Tasks: t.scope.Tasks, Positions: byIngress[spec.ID], Started: started, Log: t.scope.Log,
			})
			if err != nil {
				return fmt.Errorf("open ingress %s: %w", spec.ID, err)
			}
			t.ingress.Add(spec, source, started)
		}
		w.epochs.Unresolved = t.ingress.TimeDependent()
		if err := w.openSchedules(t, byIngress); err != nil {
			return err
		}
	}
	return nil
}

// waitNotice is how long lane recovery may take before the JobManager is told what the job waits
// for. A slow broker needs seconds to create the first job's topics.
const waitNotice = 5 * time.Second

// recoverLanes recovers the lanes and returns the number of outboxes that were pending.
func (w *worker) recoverLanes(ctx context.Context, d *wire.Deploy) (int, error) {
	notice := time.AfterFunc(waitNotice, func() { w.send(&wire.Waiting{Attempt: w.attempt, For: w.brokers()}) })
	defer notice.Stop()
	return w.lanes.Recover(ctx, w.program, d)
}

func (w *worker) brokers() string {
	var addresses []string
	for _, c := range w.program.Clusters {
		addresses = append(addresses, addressOf(c.Spec))
	}
	text := "kafka at " + strings.Join(addresses, " and ") + ", to recover its exactly-once lanes"
	for _, c := range w.program.Clusters {
		if cause := delayOf(c.Egress); cause != "" {
			return text + ": " + cause
		}
	}
	return text
}

// openState opens an empty backend and timer index for a task.
func (c *Config) openState(ctx context.Context, task int, r *StateRequest) (*restore.State, error) {
	backend, err := c.State(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("open state of task %d: %w", task, err)
	}
	return &restore.State{Task: task, Backend: backend, Timers: timers.New(int(r.From), int(r.To), backend)}, nil
}
