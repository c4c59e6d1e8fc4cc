package jobmanager

import (
	"fmt"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// dispatcher delivers everything that arrives at the JobManager, and never waits for a master.
//
// A control message goes to the inbox of its job. A function call goes straight to the task that
// owns its key, and stays in a bounded table until the task responds or the attempt ends. If the
// job is sleeping or rescaling, the call is held there until the master releases it. A webhook
// becomes a call after it has been verified.
type dispatcher struct {
	dispatchConfig
	calls    *calls
	surveys  surveys
	webhooks webhookQueues
}

// dispatchConfig holds the dependencies of a Dispatcher.
type dispatchConfig struct {
	endpoint        *wire.Endpoint
	resources       string // endpoint of the ResourceManager
	remoteResources bool   // that runs in another process
	jobs            dispatchJobs
	collect         func(*master.Handle, *wire.Answer) // sees each response before its query does
	webhook         func(*functions.Job, *functions.Webhook, *router.Call) (*router.Call, *router.Problem)
}

// dispatchJobs finds the recipient of a message or call. A method returns nil if there is none.
type dispatchJobs interface {
	Loaded() bool
	Accepting() bool
	All() []*master.Handle
	ByUID(uid string) *master.Handle
	InNamespace(namespace, name string) *master.Handle
	Owner(*router.Call) *master.Handle
}

// newDispatcher returns a Dispatcher. The caller passes it the endpoint's messages.
func newDispatcher(config dispatchConfig) *dispatcher {
	return &dispatcher{dispatchConfig: config, calls: newCalls(), surveys: surveys{over: make(chan struct{})}}
}

// close fails the pending surveys after the last message has been routed.
func (d *dispatcher) close() { close(d.surveys.over) }

// route handles one message. It never waits for a master.
func (d *dispatcher) route(r wire.Received) {
	switch c := r.Message.(type) {
	case *wire.Lost:
		d.lost(c.TaskManager)
		return
	case *wire.Gone:
		if r.From == d.resources {
			d.surveys.lost()
			for _, h := range d.jobs.All() {
				h.ResourcesLost()
			}
		}
		d.lost(r.From)
		return
	case *wire.Here:
		if d.remoteResources && r.From == d.resources {
			for _, h := range d.jobs.All() {
				h.ResourcesConnected()
			}
		}
		return
	case *wire.Leave:
		d.leaves(r.From)
		return
	case *wire.Call:
		d.take(c.Call(), func(a router.Answer) {
			d.endpoint.TrySend(c.ReplyTo, wire.NewReply(c.ID, &a)) // the caller has a deadline
		})
		return
	case *wire.Reply:
		d.calls.answer(c.ID, c.Answer())
		return
	case *wire.Surveyed:
		d.surveys.answer(c)
		return
	}
	attempt := tasklink.AttemptOf(r.Message)
	h := d.jobs.ByUID(attempt.Job)
	if h == nil {
		tasklink.Dismiss(d.endpoint, r.From, r.Message)
		return
	}
	if a, ok := r.Message.(*wire.Answer); ok {
		a.TaskManager = r.From
		d.collect(h, a)
		h.Tasks.Deliver(a)
		return
	}
	h.Deliver(r.From, r.Message)
}

func (d *dispatcher) lost(taskManager string) {
	for _, h := range d.jobs.All() {
		h.TaskManagerLost(taskManager)
	}
}

// leaves moves all tasks off a TaskManager that is shutting down, or replies Free if it has none.
func (d *dispatcher) leaves(taskManager string) {
	all := d.jobs.All()
	var left atomic.Int64 // jobs that may use it, plus one for this function
	left.Store(int64(len(all)) + 1)
	free := func() {
		if left.Add(-1) == 0 {
			d.endpoint.Send(taskManager, &wire.Free{})
		}
	}
	for _, h := range all {
		h.Vacate(taskManager, free)
	}
	free()
}

// take forwards a call to its task, bypassing the master. It calls respond exactly once, unless the
// returned ID is forgotten first.
func (d *dispatcher) take(call *router.Call, respond func(router.Answer)) (id uint64) {
	if !d.jobs.Accepting() {
		respond(starting())
		return 0
	}
	if job, webhook, ok := call.Webhook(); ok {
		d.takeWebhook(*call, job, webhook, respond)
		return 0
	}
	h := d.jobs.Owner(call)
	if h == nil {
		respond(status.Rejection(status.NotFound, "function-not-running", "no running job has this function",
			fmt.Sprintf("function %s is not deployed in namespace %s; see weir jobs", call.Type, call.Namespace)))
		return 0
	}
	if h.Holding() {
		return d.hold(h, call, respond)
	}
	r := h.Tasks.Route()
	if r == nil {
		respond(turnAway(h, call.Type))
		return 0
	}
	id, ok := d.calls.put(&waitingCall{attempt: r.Attempt, bytes: len(call.Body) + len(call.Ext), respond: respond})
	if !ok {
		respond(status.Rejection(status.Unavailable, "overloaded", "the JobManager has too many calls to forward",
			"the request was not sent: try again, preferably on a TaskManager's data plane"))
		return 0
	}
	d.forward(h, r, id, call)
	return id
}
