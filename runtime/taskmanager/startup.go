package taskmanager

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/dryrun"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/eventtime"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/heat"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/inspect"
	"github.com/weir-run/weir/runtime/taskmanager/internal/kept"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// startup builds a worker's tasks from a checkpoint. It holds what only that step needs.
type startup struct {
	stored *quota.Job // see openGauge
	worker *worker
	config *Config // open adapters only through this; see Config.grantedTo
	deploy *wire.Deploy
	group  *errgroup.Group // runs the attempt's goroutines
	plan   *plan.Plan
	replay *inputlog.Replay

	// All tasks share these.
	seed    uint64
	limiter *output.LogLimiter
}

func newStartup(w *worker, group *errgroup.Group, d *wire.Deploy) *startup {
	return &startup{worker: w, config: w.manager.config.grantedTo(&d.Version), deploy: d, group: group, seed: rand.Uint64(), limiter: &output.LogLimiter{Quiet: w.manager.config.QuietFailures}}
}

// run prepares everything up to the start of the tasks. Pending outboxes are published before it
// returns. After an error, worker.close releases whatever was opened.
func (s *startup) run(ctx context.Context) (*wire.Deployed, error) {
	w, began := s.worker, time.Now()
	if err := s.link(ctx); err != nil {
		return nil, err
	}
	if err := s.openEgresses(ctx); err != nil {
		return nil, err
	}
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	if err := s.makeTasks(ctx); err != nil {
		return nil, err
	}
	w.openAccount(backendOf(&s.deploy.Version))
	result, err := s.recover(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range w.lanes.Publishers() {
		done := func(number uint64) { w.events.Put(func() { w.published(p, number) }) }
		s.group.Go(func() error { return w.report(p.Run(ctx, done)) })
	}
	w.phase = deployed
	for _, t := range w.tasks {
		t.observe()
		result.Keys += t.scope.Stats.Keys.Load()
	}
	result.Millis = float64(time.Since(began).Microseconds()) / 1000
	return result, nil
}

// link loads the deployed version.
func (s *startup) link(ctx context.Context) (err error) {
	w := s.worker
	config := *s.config
	if s.deploy.Lazy {
		config.Modules = plan.Lazily(config.Modules)
	}
	s.plan, err = config.linkPlan(ctx, w.attempt.Job, &s.deploy.Version)
	w.versions.current = s.plan
	w.versions.hold(s.plan)
	if err != nil {
		return loadError{err}
	}
	s.plan.Code, s.plan.Accepted = s.deploy.Manifest.Code, s.deploy.Manifest.Accepted
	if s.deploy.SharedTransactions && s.plan.Shadow == nil {
		s.plan.ShareTransactions()
	}
	w.gateway.plan.Store(s.plan)
	w.writer = snapshot.Writer{
		Job: s.plan.Job.Name, Storage: &w.recent, Send: w.send, Tracing: s.config.Tracing,
		Clusters: s.plan.Clusters, SplitBytes: splitFactor * s.config.LittleBytes,
		Name: func(id string) string { return w.fileName("data", id) },
	}
	return nil
}

// startSpiller starts the Spiller of one task. The tasks' file numbers interleave, so they are unique.
func (s *startup) startSpiller(ctx context.Context, task int) *queue.Spiller {
	w, tasks := s.worker, s.plan.Job.Parallelism
	name := func(sequence int) string { return w.fileName("spill", strconv.Itoa((sequence-1)*tasks+task+1)) }
	spiller := queue.NewSpiller(&w.storage, name, func(err error) { w.events.Put(func() { w.spilled(ctx, err) }) })
	s.group.Go(func() error { return spiller.RunWrites(ctx) })
	s.group.Go(func() error { return w.report(spiller.RunReads(ctx)) })
	return spiller
}

func (s *startup) openEgresses(ctx context.Context) error {
	w := s.worker // the egresses must not retain s
	for i, c := range s.plan.Clusters {
		request := egressRequest(s.plan, i)
		request.Tasks, request.Log = len(s.deploy.Tasks), s.worker.log
		request.Restored = s.deploy.Manifest.Number
		request.Savepoint, request.SavepointCookies = formerCookies(s.plan, s.deploy.Manifest, c.Key)
		request.ClusterID, request.Moved = publisher.ClusterID(s.plan, s.deploy.Manifest, c.Key), s.deploy.Manifest.Moved[c.Key]
		request.Refuse = func(refusals []router.Refusal) { w.refuse(i, refusals) }
		egress, err := s.config.Egress(request)
		if err != nil {
			return fmt.Errorf("open egress to %s: %w", c.Spec.Address, err)
		}
		c.Egress = egress
		s.group.Go(func() error { return s.worker.report(egress.Run(ctx)) })
	}
	w.clusters.Store(&s.plan.Clusters)
	return s.openEncoders(ctx)
}

func (s *startup) openEncoders(ctx context.Context) (err error) {
	for i := range s.plan.Job.Egresses {
		spec := &s.plan.Job.Egresses[i]
		if spec.Format == "" {
			continue
		}
		if s.config.Encoder == nil {
			return plan.Fatal(fmt.Errorf("egress %s has a format, but this TaskManager has no encoders", spec.ID))
		}
		if s.plan.Egresses[spec.ID].Encoder, err = s.config.Encoder(ctx, s.plan.Job, spec); err != nil {
			return fmt.Errorf("open egress %s: %w", spec.ID, err)
		}
	}
	return nil
}

// connect opens the channels to tasks in other processes. A broken channel ends the attempt,
// because frames may be lost.
func (s *startup) connect(ctx context.Context) error {
	if s.config.Host == nil || len(s.deploy.Tasks) == s.plan.Job.Parallelism {
		return nil
	}
	open := s.config.Host.Exchange
	if s.deploy.Trunks {
		open = s.config.Host.Trunks
	}
	var err error
	if s.worker.remote, err = open(s.worker.attempt, s.worker.manager.endpoint.Name(), s.deploy.Places); err != nil {
		return err
	}
	s.group.Go(func() error {
		select {
		case <-ctx.Done():
			return nil
		case cause := <-s.worker.remote.Broken():
			return s.worker.report(fmt.Errorf("%w: %w", errPeerLost, cause))
		}
	})
	return nil
}

// makeTasks creates the tasks with empty state and connects them.
func (s *startup) makeTasks(ctx context.Context) error {
	w := s.worker
	inboxes := make([]*wire.Inbox[[]byte], s.plan.Job.Parallelism) // nil for remote tasks
	for _, id := range s.deploy.Tasks {
		request := s.config.stateRequest(w.attempt.Job, &s.deploy.Version, id, w.log.With("task", id))
		request.Attempt = w.attempt.Attempt
		for _, writer := range s.deploy.Manifest.Writers {
			if writer.Number == request.Attempt {
				request.Token = writer.Token
			}
		}
		request.Go = func(run func(context.Context) error) { s.group.Go(func() error { return w.report(run(ctx)) }) }
		state, err := s.config.openState(ctx, id, request)
		if err != nil {
			return err
		}
		t := s.newTask(ctx, state, request.Log)
		w.tasks, inboxes[id] = append(w.tasks, t), t.inbox
		if !s.deploy.Lazy {
			if err := t.executor.Start(); err != nil {
				return err
			}
		}
		if err := t.executor.OpenRemote(s.config.Endpoint, t.wake); err != nil {
			return err
		}
		t.inspector.Describe = t.executor.Remote.Describe
		if t.executor.Remote != nil {
			t.executor.Remote.RespondToRead = t.inspector.RespondToRead
		}
	}
	s.connectTasks(inboxes)
	return nil
}

// newTask wires up the components of one task.
func (s *startup) newTask(ctx context.Context, state *restore.State, log *slog.Logger) *task {
	w, job, id, wake := s.worker, s.plan.Job, state.Task, make(chan struct{}, 1)
	t := &task{
		worker:   w,
		scope:    &scope.Scope{Job: job.Name, ID: id, Tasks: job.Parallelism, Groups: job.KeyGroups, Log: log, Plan: s.plan},
		wake:     wake,
		inbox:    wire.NewInbox[[]byte](wake),
		commands: wire.NewInbox[command](wake),
		timers:   state.Timers,
		history:  inspect.NewHistory(max(w.epochs.Last.Number, s.deploy.Manifest.Number)),
		account:  quota.NewAccount(w.gateway.tenant),
	}
	s.openGauge(t)
	t.scope.Restored, t.scope.LastRestore = s.deploy.Manifest.Restored != 0, s.deploy.Manifest.Restored
	t.scope.Warnings.Wake, t.scope.Log = wake, t.scope.Warnings.Logger(log)
	if job.Autoscale != nil {
		t.scope.Load.TrackGroups(id, job.Parallelism, job.KeyGroups)
	}
	t.clock = eventtime.New(t.scope, t.timers, s.deploy.Manifest.EventTime)
	t.meter = monitor.NewMeter(w.manager.instruments, w.attempt, t.scope)
	t.tracer = monitor.NewTracer(s.config.Tracing, t.scope)
	limits := queue.NewLimits(s.config.Spill.Memory, s.config.Spill.Disk)
	t.spill = queue.NewStore(s.startSpiller(ctx, id), limits, id, job.Parallelism, job.KeyGroups, func(e *queue.Event) {
		t.commands.Put(command{spilled: e})
	})
	t.queue = queue.New(t.spill)
	t.exchange = exchange.New(exchange.Config{
		Task: id, Tasks: job.Parallelism, Groups: job.KeyGroups, Attempt: w.attempt.Attempt,
		Queue: t.queue, Store: t.spill,
	})
	t.output = output.New(t.scope, t.account, s.limiter, w.manager.front.answer)
	t.output.Letters.SetJobFull(!job.UsesKafka() && deadletter.PauseInput(job, s.deploy.Manifest.Letters))
	t.output.Letters.Restored = s.deploy.Manifest.Letters
	t.output.SetJobLog(w.guestLog(t))
	if s.plan.Shadow != nil {
		t.output.DryRun = dryrun.NewRecorder(t.scope, state.Backend, &s.deploy.Version.Dictionary)
	} else {
		t.scope.Secret, t.scope.TimeRestarts = s.deploy.Manifest.Secret, s.deploy.Manifest.TimeRestarts
		t.scope.Provisional = s.deploy.Manifest.RanAt == 0
		t.scope.Report = report.NewRecorder(s.deploy.Manifest, job.Parallelism)
	}
	t.state = keyed.New(t.scope, state.Backend)
	t.broadcast = keyed.NewBroadcaster(t.state, t.exchange)
	t.inspector = inspect.New(t.scope, t.state, t.timers, t.output, t.history, ingress.PollRecords)
	t.calls = outbound.New(outbound.Config{
		Scope: t.scope, State: t.state, Timers: t.timers, Queue: t.queue, Route: t.exchange.Route, Output: t.output,
		Account: t.account, Meter: t.meter, Tracer: t.tracer, Send: s.config.CallService, Wake: wake,
		Attempt: w.attempt, Rates: &w.manager.rates, LocalTasks: s.deploy.Tasks, RestoredAt: s.deploy.Manifest.RestoredAt,
	})
	t.inspector.Decide, t.inspector.Gauge = t.calls.Holds.Decide, t.growth.gauge
	t.scope.FlatMaps.Store(!s.deploy.PagedMaps)
	t.scope.NoTransfers.Store(!s.deploy.WindowTransfers)
	t.executor = executor.New(effects.Task{
		Scope: t.scope, State: t.state, Broadcast: t.broadcast, Queue: t.queue, Exchange: t.exchange,
		Timers: t.timers, Output: t.output, Calls: t.calls, Account: t.account, Meter: t.meter, Tracer: t.tracer,
		Capture: new(capture.Recorder), Heat: new(heat.Sampler), Gauge: t.growth.gauge,
	}, guest.Config{
		Seed: s.seed, LocalTasks: len(s.deploy.Tasks), Log: t.scope.Warnings.JobLog(w.guestLog(t)),
		Load: s.config.Modules, Go: s.group.Go, Attempt: ctx, Memory: w.manager.config.Memory, Short: t.noteShortage,
	})
	t.keeper, t.replayer = kept.New(t.executor, t.clock)
	t.ingress = &ingress.Reader{Task: t.executor.Task, Executor: t.executor, Keeper: t.keeper, Replayer: t.replayer, TurnRecords: w.manager.config.TurnRecords}
	t.timerWait = ingress.NewCatchUp(t.ingress, s.deploy.Manifest)
	if t.scope.CatchUp.Active {
		t.spill.Mark = loading.CatchUp
	}
	t.serveSubscriptions(max(w.epochs.Last.Number, s.deploy.Manifest.Number))
	return t
}
