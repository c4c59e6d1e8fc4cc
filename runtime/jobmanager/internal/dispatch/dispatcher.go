// Package dispatch routes control messages, function calls and webhooks to jobs. See [Dispatcher].
package dispatch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// Dispatcher delivers everything that arrives at the JobManager, and never waits for a master.
//
// A control message goes to the inbox of its job. A function call goes straight to the task that
// owns its key, and stays in a bounded table until the task responds or the attempt ends. If the
// job is sleeping or rescaling, the call is held there until the master releases it. A webhook
// becomes a call after it has been verified.
type Dispatcher struct {
	Handovers Handovers

	Config
	calls    *callTable
	webhooks webhookQueues

	lastSurvey atomic.Uint64
	surveys    sync.Map // from ID to a chan *wire.Surveyed of capacity 1
	closed     chan struct{}
}

// Config holds the dependencies of a Dispatcher.
type Config struct {
	Endpoint        *wire.Endpoint
	Resources       string // endpoint of the ResourceManager
	RemoteResources bool   // that runs in another process
	Jobs            Jobs
	Collect         func(*master.Handle, *wire.Answer) // sees each response before its query does
	LogRefusal      func(*master.Handle, string)
	Webhook         func(*functions.Job, *functions.Webhook, *router.Call) (*router.Call, *router.Problem)
}

// Jobs finds the recipient of a message or call. A method returns nil if there is none.
type Jobs interface {
	Loaded() bool
	Accepting() bool
	All() []*master.Handle
	ByUID(uid string) *master.Handle
	InNamespace(namespace, name string) *master.Handle
	Owner(*router.Call) *master.Handle
}

// New returns a Dispatcher. The caller passes it the endpoint's messages.
func New(config Config) *Dispatcher {
	return &Dispatcher{Config: config, calls: newCallTable(), closed: make(chan struct{})}
}

// Close fails the pending surveys after the last message has been routed.
func (d *Dispatcher) Close() { close(d.closed) }

// Route handles one message. It never waits for a master.
func (d *Dispatcher) Route(r wire.Received) {
	switch c := r.Message.(type) {
	case *wire.Lost:
		d.lost(c.TaskManager)
		return
	case *wire.Gone:
		if r.From == d.Resources {
			for id := range d.surveys.Range {
				d.endSurvey(id.(uint64), nil)
			}
			for _, h := range d.Jobs.All() {
				h.ResourcesLost()
			}
		}
		d.lost(r.From)
		return
	case *wire.Here:
		if d.RemoteResources && r.From == d.Resources {
			for _, h := range d.Jobs.All() {
				h.ResourcesConnected()
			}
		}
		return
	case *wire.Leave:
		d.leaves(r.From, c.Within)
		return
	case *wire.Evicted:
		for _, uid := range c.Jobs {
			if h := d.Jobs.ByUID(uid); h != nil {
				h.Evicted(c.TaskManager, c.Reason)
			}
		}
		return
	case *wire.Call:
		d.submit(c.Call(), func(a router.Answer) {
			d.Endpoint.TrySend(c.ReplyTo, wire.NewReply(c.ID, &a)) // the caller has a deadline
		})
		return
	case *wire.Reply:
		d.calls.answer(c.ID, c.Answer())
		return
	case *wire.Surveyed:
		d.endSurvey(c.ID, c)
		return
	}
	attempt := tasklink.AttemptOf(r.Message)
	h := d.Jobs.ByUID(attempt.Job)
	if h == nil {
		tasklink.Dismiss(d.Endpoint, r.From, r.Message)
		return
	}
	if a, ok := r.Message.(*wire.Answer); ok {
		a.TaskManager = r.From
		d.Collect(h, a)
		h.Tasks.Deliver(a)
		return
	}
	h.Deliver(r.From, r.Message)
}

func (d *Dispatcher) lost(taskManager string) {
	for _, h := range d.Jobs.All() {
		h.TaskManagerLost(taskManager)
	}
}

// leaves moves all tasks off a TaskManager that is shutting down, or replies Free if it has none.
func (d *Dispatcher) leaves(taskManager string, within time.Duration) {
	all := d.Jobs.All()
	var left atomic.Int64 // jobs that may use it, plus one for this function
	left.Store(int64(len(all)) + 1)
	free := func() {
		if left.Add(-1) == 0 {
			d.Endpoint.Send(taskManager, &wire.Free{})
		}
	}
	for _, h := range all {
		h.Vacate(taskManager, within, free)
	}
	free()
}

// Survey sends a survey to the ResourceManager and waits for the response.
func (d *Dispatcher) Survey(ctx context.Context, question *wire.Survey) (*wire.Surveyed, error) {
	id, answer := d.lastSurvey.Add(1), make(chan *wire.Surveyed, 1)
	d.surveys.Store(id, answer)
	defer d.surveys.Delete(id)
	question.ID = id
	away := status.Error(status.Unavailable, "unreachable", "the ResourceManager cannot be reached right now", "the JobManager is not connected to the ResourceManager, which tracks the TaskManagers: try again")
	if !d.Endpoint.TrySend(d.Resources, question) {
		return nil, away
	}
	select {
	case found := <-answer:
		if found == nil {
			return nil, away
		}
		return found, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-d.closed:
		return nil, status.Stopping("try again after it restarts")
	}
}

// endSurvey responds to a pending survey. found is nil if the connection was lost.
func (d *Dispatcher) endSurvey(id uint64, found *wire.Surveyed) {
	if answer, pending := d.surveys.LoadAndDelete(id); pending {
		answer.(chan *wire.Surveyed) <- found
	}
}
