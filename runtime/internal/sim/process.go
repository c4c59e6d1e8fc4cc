package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/jobcall"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// process is one life of the platform: its roles, and the network between them. In runs with takeovers JobManagers are processes of
// their own, which come and go in the network of this one.
type process struct {
	world    *world
	number   int
	network  *wire.Network
	leader   atomic.Pointer[process] // that has the JobManager who leads: itself, in runs without takeovers
	leaders  []*process              // those of JobManagers that live, when they have processes of their own; the oldest first
	ends     []*wire.Endpoint        // of a JobManager's process
	jobs     *jobmanager.Manager
	tasks    []*taskmanager.Manager
	hosts    []*process // of each of tasks: this one, in runs that lose none alone
	joined   int        // TaskManagers that there were
	ctx      context.Context
	kill     context.CancelFunc
	done     sync.WaitGroup
	dead     atomic.Bool
	blind    atomic.Bool  // reads of the disk fail
	behind   bool         // it has been replaced, and does not know
	outvoted atomic.Bool  // it has seen in the storage that another one leads
	jobCalls atomic.Int64 // that it has delivered
	lease    lease        // of its network, in runs with an election
	tenure   tenure       // of a JobManager's process

	mu       sync.Mutex // guards what follows; a leaf
	inboxes  map[place]*wire.Inbox[[]byte]
	newest   map[string]uint64 // by UID, the last attempt that has an inbox
	channels []*channel
}

// place is where a task of an attempt receives.
type place struct {
	attempt wire.Attempt
	task    int
}

// channel is the way of frames from one task to another.
type channel struct {
	attempt  wire.Attempt
	from, to int
	name     string
	sent     *wire.Inbox[[]byte]
}

// begin starts a process, which becomes the one that clients and operators speak to.
func (w *world) begin() *process {
	p := w.newProcess()
	p.network = runtime.Local()
	p.network.Carry, p.network.Lacks = p.carry, w.lacks
	var run []func()
	for range w.plan.taskManagers {
		run = append(run, w.newTaskManager(p))
	}
	own, number := p, uint64(0)
	if w.plan.has("takeovers") {
		own, number = w.newLeader(p)
	}
	start := own.lead(p, number)
	for _, t := range run {
		t()
	}
	start()
	w.processes = append(w.processes, p)
	w.front.Store(p)
	return p
}

// newTaskManager makes one more TaskManager in the network of p; what it returns starts it.
func (w *world) newTaskManager(p *process) (start func()) {
	host := p
	if w.plan.has("losses") {
		host = w.newProcess()
	}
	p.joined++
	end := p.network.Join(fmt.Sprintf("taskmanager-%d", p.joined))
	calls := jobcall.New(host.callService)
	calls.Dispatch = host.deliverJobCall(p)
	t := taskmanager.New(end, taskmanager.Config{
		Storage: w.mount(host), Log: p.log(), Ingress: host.ingress, Egress: host.egress,
		CallService: calls.Call, Endpoint: host.endpoint,
		//lint:ignore SA1019 these fields exist for this package
		Link: p.link, LittleBytes: w.plan.little, TurnRecords: turnRecords,
		State: func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return w.custody.open(end.Name(), r), nil
		},
		Modules: func(_ context.Context, m *functions.Module) (taskmanager.Module, error) {
			if side, ok := w.sides.moduleOf(m.Digest); ok && side.job.gated {
				return gated{side.job.module(w, side.release), host}, nil
			} else if ok {
				return side.job.module(w, side.release), nil
			}
			if m.File == parcelModule {
				return gated{w.parcelFunctions(), host}, nil
			}
			return gated{withBug(w.module(), m.Digest), host}, nil
		},
	})
	host.network = p.network
	host.ends = []*wire.Endpoint{end}
	p.tasks, p.hosts = append(p.tasks, t), append(p.hosts, host)
	return func() {
		host.done.Go(func() { host.ended("taskmanager", t.Run(host.ctx)) })
		host.done.Go(func() { host.ended("job calls", calls.Run(host.ctx)) })
	}
}

// lose ends one TaskManager of several, but for the first, and another one comes.
func (w *world) lose(p *process) {
	at := 1 + w.random.IntN(len(p.tasks)-1)
	w.scheduler.note("taskmanager lost")
	w.depose(p, p.hosts[at])
	p.tasks, p.hosts = slices.Delete(p.tasks, at, at+1), slices.Delete(p.hosts, at, at+1)
	w.newTaskManager(p)()
}

func (w *world) newProcess() *process {
	w.lives++
	p := &process{world: w, number: w.lives, inboxes: map[place]*wire.Inbox[[]byte]{}, newest: map[string]uint64{}}
	p.ctx, p.kill = context.WithCancel(context.Background())
	return p
}

func (p *process) log() *slog.Logger {
	if p.world.options.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(p.world.options.Log, nil)).With("process", p.number)
}

// newLeader makes the process of the next JobManager in the network of p.
func (w *world) newLeader(p *process) (own *process, number uint64) {
	w.leaderships++
	own = w.newProcess()
	own.network = p.network
	p.leaders = append(p.leaders, own)
	p.grant(own)
	return own, w.leaderships
}

// lead makes the JobManager of a process the one that leads in the network of in; what it returns starts it.
func (p *process) lead(in *process, number uint64) (start func()) {
	w, log := p.world, p.log()
	p.ends = []*wire.Endpoint{p.network.Join(runtime.LeaderName(runtime.ResourceManager, number)), nil}
	resources := resourcemanager.New(p.ends[0], resourcemanager.Config{Fixed: true, Log: log})
	p.ends[1] = p.network.Join(runtime.LeaderName(runtime.JobManager, number))
	config := jobmanager.Config{
		Storage: w.mount(p), Cores: 2, Dispatch: p.sendRedrive, Log: log, Inline: w.plan.inline, Behind: w.plan.lacking,
		RequestBudget: requestBudget, AwaitInput: p.awaitInput,
		Check:   func(context.Context, *functions.Job) ([]string, error) { return nil, p.comes("check") },
		Letters: w.logs.letters, Logs: p.listLogs,
		Superseded: func(context.Context) (bool, error) {
			over := in.leader.Load() != p || w.front.Load() != in
			if over { // a step of its own, or a replaced leader would look a thousand times in each second
				p.outvoted.Store(true)
				return true, p.comes("superseded")
			}
			return false, nil
		},
	}
	w.configureBackups(&config)
	w.configureRelocations(&config)
	w.configureWallets(&config)
	p.jobs = jobmanager.New(p.ends[1], config)
	in.leader.Store(p)
	return func() {
		p.done.Go(func() { p.ended("resourcemanager", resources.Run(p.ctx)) })
		p.done.Go(func() { p.ended("jobmanager", p.jobs.Run(p.ctx)) })
	}
}

// succeed has another JobManager lead in the network of p. The one before ends, or lives on and does not know.
func (w *world) succeed(p *process, livesOn bool) {
	for _, older := range slices.Clone(p.leaders) {
		if !livesOn || older != p.leader.Load() {
			w.depose(p, older)
		}
	}
	w.appoint(p)
}

// appoint has another JobManager lead in the network of p, whoever else does.
func (w *world) appoint(p *process) {
	for _, older := range p.leaders {
		older.behind = true
	}
	own, number := w.newLeader(p)
	own.lead(p, number)()
	w.wish = nil
}

// depose ends the process of a JobManager, or of a TaskManager alone.
func (w *world) depose(p, part *process) {
	w.scheduler.settle()
	part.dead.Store(true)
	part.kill()
	w.scheduler.sweep(part, false)
	part.done.Wait()
	for _, e := range part.ends {
		p.network.Leave(e)
	}
	p.leaders = slices.DeleteFunc(p.leaders, func(other *process) bool { return other == part })
}

func (p *process) ended(role string, err error) {
	if err != nil && !p.dead.Load() && !errors.Is(err, checkpoint.ErrExists) {
		p.world.violate("roles", "%s of process %d ended: %v", role, p.number, err)
	}
}

// comes makes what an operator does next a step of its own: behind an answer of a role, who goes on first, the role or the
// operator, would be Go's choice.
func (p *process) comes(what string) error {
	if p.world.scheduler.hold(p, client, fmt.Sprintf("%d/operator/%s", p.number, what)) == died {
		return errDied
	}
	return nil
}

// after is comes, unless the operator's last request has failed with err.
func (p *process) after(what string, err error) error {
	if err != nil {
		return err
	}
	return p.comes(what)
}

// replaced reports whether the process of a TaskManager has been left behind.
func (p *process) replaced() bool { return p.network != p.world.front.Load().network }

// carry holds control messages. Those to and from the ResourceManager go at once: who is late there is lost, and the seed says who is.
func (p *process) carry(from, to string, message wire.Message, deliver func()) {
	p.world.meter.control(message)
	for _, end := range []string{from, to} {
		if role, _ := wire.ParseLeader(end); role == runtime.ResourceManager {
			deliver()
			return
		}
	}
	switch m := message.(type) {
	case *wire.Deploy:
		p.world.noteDeploy(fmt.Sprintf("%d/%s", p.number, from), m)
		p.world.checkRelease(to, m)
	case *wire.Failed:
		if strings.Contains(m.Error, "exceeded its credit") {
			p.world.violate("credit", "%s", m.Error)
		}
	case *wire.Fold:
		if !m.Only.IsZero() && p.world.lacks(to, wire.FeatureRangeCompaction) {
			p.world.violate("attempt", "%s cannot restrict %s to key groups", to, m.Name)
		}
	case *wire.Follow:
		if to == p.world.plan.older {
			p.world.violate("attempt", "%s runs an older release, and is told to hold a standby", to)
		}
	case *wire.Complete:
		p.world.manifests.completes(m)
	case *wire.Query:
		if m.Load != nil && m.Load.Calls == wire.CallsViaJobManager {
			p.world.sleep.drowsy.Store(true)
		}
	case *wire.Answer:
		// Forwarded log lines are dropped. Go's scheduler decides whether a line makes the heartbeat
		// of the same instant, so a step for them would not replay.
		if m.ID == 0 && len(m.Logs) > 0 {
			return
		}
	}
	p.world.scheduler.add(&pending{
		lane: fmt.Sprintf("%d/control/%s>%s", p.number, from, to), what: reflect.TypeOf(message).Elem().Name(), kind: control, process: p, between: [2]string{from, to}, job: jobOf(message), rank: rankOf(message),
		happen: func(v verdict) {
			if v != died {
				deliver()
			}
		},
	})
}

// jobOf returns the UID of the job that a message concerns, or "".
func jobOf(message wire.Message) string {
	if field := reflect.ValueOf(message).Elem().FieldByName("Job"); field.Kind() == reflect.String {
		return field.String()
	}
	return ""
}

// rankOf orders messages that several goroutines send on one way at the same time. What tasks want goes ahead of what their worker tells, and
// as each of them says it, the less pressing first; what readers ask goes behind the orders of the job.
func rankOf(message wire.Message) (rank int) {
	switch m := message.(type) {
	case *wire.Want:
		for bit, set := range []bool{m.Lone, !m.Deferrable, m.Urgent, m.Awaited} {
			if !set {
				rank -= 1 << bit
			}
		}
		return rank - 1
	case *wire.Followed:
		return 1
	case *wire.Query:
		if m.Key != nil {
			return 1 + int(uint16(functions.Hash(m.Key)))
		}
		return 1
	}
	return 0
}

// link is where frames from a task to another go: they wait to be delivered.
func (p *process) link(attempt wire.Attempt, from, to int, inbox *wire.Inbox[[]byte]) *wire.Inbox[[]byte] {
	p.mu.Lock()
	defer p.mu.Unlock()
	if inbox != nil {
		p.inboxes[place{attempt, to}] = inbox
		p.newest[attempt.Job] = max(p.newest[attempt.Job], attempt.Attempt)
	}
	if from == to && !wire.IsTrunkEnd(to) {
		return inbox
	}
	c := &channel{attempt: attempt, name: fmt.Sprintf("%d.%d/%d>%d", p.world.life(attempt.Job), attempt.Attempt, from, to), from: from, to: to, sent: wire.NewInbox[[]byte](nil)}
	p.channels = append(p.channels, c)
	return c.sent
}

// drain takes what tasks have sent, and holds it.
func (p *process) drain() {
	p.mu.Lock()
	channels := p.channels
	p.mu.Unlock()
	for _, c := range channels {
		frames := c.sent.Take(nil)
		// The order in which tasks wrote to a trunk is Go's, and not the seed's. Barriers sort last.
		slices.SortStableFunc(frames, func(a, b []byte) int { return cmp.Compare(parsed(a).From, parsed(b).From) })
		for _, b := range frames {
			p.world.meter.frame(c, b)
			p.world.scheduler.add(&pending{
				lane: fmt.Sprintf("%d/frame/%s", p.number, c.name), kind: frame, process: p,
				happen: func(verdict) { p.world.arrive(p, c, b) },
			})
		}
	}
}

// arrive brings a frame to its task. One of an attempt that has ended comes to the task that has its number in the attempt
// that runs instead, as on a connection that was opened again, and perhaps once more later. It comes to no other job: a
// channel is opened with the uid, and frames have only the number of the attempt.
func (w *world) arrive(p *process, c *channel, b []byte) {
	to := p
	if p.dead.Load() {
		to = w.front.Load()
	}
	to.mu.Lock()
	newest := wire.Attempt{Job: c.attempt.Job, Attempt: to.newest[c.attempt.Job]}
	late, inbox := to != p || c.attempt != newest, to.inboxes[place{newest, c.to}]
	to.mu.Unlock()
	if late {
		w.reach("late frame")
		if w.scheduler.random.IntN(3) == 0 {
			again := slices.Clone(b) // b is the task's
			w.scheduler.add(&pending{
				lane: "late/" + c.name, kind: frame,
				happen: func(verdict) { w.arrive(p, c, again) },
			})
		}
	}
	if inbox != nil {
		inbox.Put(b)
	}
}

// end kills a process: nothing of it is left but frames on their way, and, when its machine stays up, what it wrote.
func (w *world) end(p *process, power bool) {
	p.drain()
	w.scheduler.settle()
	parts := append([]*process{p}, p.leaders...)
	for _, host := range p.hosts {
		if host != p {
			parts = append(parts, host)
		}
	}
	for _, part := range parts {
		part.dead.Store(true)
		part.kill()
	}
	for _, part := range parts {
		w.scheduler.sweep(part, power)
	}
	for _, part := range parts {
		part.done.Wait()
	}
	p.drain()
	if power {
		w.disk.crash()
		if w.plan.has("tears") {
			w.disk.undelete(w.random)
		}
	} else {
		w.disk.flush()
	}
	w.disk.look()
	for i, other := range w.processes {
		if other == p {
			w.processes = append(w.processes[:i], w.processes[i+1:]...)
			break
		}
	}
}
