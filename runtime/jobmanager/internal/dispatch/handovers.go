package dispatch

import (
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

// handoverTime is how long a stopped job awaits its successor.
const handoverTime = 20 * time.Second

// Handovers lists the jobs that an operator has just stopped in order to restore them from a
// savepoint, for example with other key groups. Their refusals have AwaitsSuccessor, which makes the
// listeners hold the requests. The zero value is ready for concurrent use.
type Handovers struct {
	mu   sync.Mutex
	jobs []handover
}

type handover struct {
	job   *master.Handle
	until time.Time
}

// Begin starts or extends the wait for a job's successor.
func (o *Handovers) Begin(h *master.Handle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.removeLocked(h)
	o.jobs = append(o.jobs, handover{h, time.Now().Add(handoverTime)})
}

// End ends the wait for a successor of any job with the name of h.
func (o *Handovers) End(h *master.Handle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.removeLocked(h)
}

// removeLocked also drops expired entries.
func (o *Handovers) removeLocked(h *master.Handle) {
	o.jobs = slices.DeleteFunc(o.jobs, func(e handover) bool { return e.job.Name == h.Name || time.Now().After(e.until) })
}

func (o *Handovers) find(matches func(*master.Handle) bool) *master.Handle {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range o.jobs {
		if time.Now().Before(e.until) && matches(e.job) {
			return e.job
		}
	}
	return nil
}

// owner returns the job that awaits a successor and has the function of a call, or nil. A
// subscription does not wait, because its cursor belongs to one job.
func (o *Handovers) owner(call *router.Call) *master.Handle {
	return o.find(func(h *master.Handle) bool {
		if call.Watch != nil || h.Spec().Namespace != call.Namespace {
			return false
		}
		names := jobspec.FunctionNames(h.Spec())
		return slices.Contains(names, call.Type) || slices.Contains(names, functions.WildcardOf(call.Type))
	})
}

// named returns the job with a name that awaits a successor, or nil.
func (o *Handovers) named(namespace, name string) *master.Handle {
	return o.find(func(h *master.Handle) bool { return h.Spec().Namespace == namespace && qualified.Name(h.Name) == name })
}
