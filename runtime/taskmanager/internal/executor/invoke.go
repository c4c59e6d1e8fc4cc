package executor

import (
	"fmt"

	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/collections"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

// Instances holds one instance of each module of a plan, for one task.
type Instances struct {
	Plan     *plan.Plan
	invokers []plan.Invoker
	log      *functionLog
}

// NewInstances instantiates the modules of p. Any goroutine may call it.
func NewInstances(p *plan.Plan, log func(level int, text []byte)) (*Instances, error) {
	instances := &Instances{Plan: p, log: &functionLog{plan: p, write: log}}
	for i, module := range p.Modules {
		invoker, err := module.NewInvoker(instances.log.guest)
		if err != nil {
			instances.Close()
			return nil, fmt.Errorf("create an instance of module %s: %w", p.Job.Modules[i].File, err)
		}
		instances.invokers = append(instances.invokers, invoker)
	}
	return instances, nil
}

// Close frees instances that were not passed to Switch. p may be nil.
func (p *Instances) Close() {
	if p != nil {
		closeAll(p.invokers)
	}
}

func closeAll(invokers []plan.Invoker) {
	for _, invoker := range invokers {
		if invoker != nil {
			invoker.Close()
		}
	}
}

// runner owns a task's module instances and calls them.
type runner struct {
	scope    *scope.Scope
	account  *quota.Account
	state    *keyed.Store
	maps     *collections.Buffer
	log      *functionLog
	mayScout bool

	invokers []plan.Invoker // by module; nil until needed
	scouts   []scout        // by module; only with a remote backend
}

// invoke calls the guest and charges its fuel. An error means that no instance could be created.
func (r *runner) invoke(b *batch.Batch, req request) (res response, err error) {
	invoker, err := r.instance(req.module)
	if err != nil {
		return res, err
	}
	r.log.running = b
	if r.scope.Plan.HasCollections {
		res.output, res.err = r.callWithMaps(b, req, invoker)
	} else {
		res.output, res.err = invoker.Call(req.input, req.now, req.seed)
	}
	r.log.running = nil
	res.fuel = fuelOf(invoker)
	r.scope.Stats.Fuel.Add(uint64(res.fuel))
	r.account.Charge(quota.Fuel, res.fuel)
	return res, nil
}

// instance returns the instance of a module, creating it if necessary.
func (r *runner) instance(module int) (plan.Invoker, error) {
	if r.invokers[module] == nil {
		fresh, err := r.scope.Plan.Modules[module].NewInvoker(r.log.guest)
		if err != nil {
			return nil, fmt.Errorf("create an instance of module %s: %w", r.scope.Plan.Job.Modules[module].File, err)
		}
		r.account.Charge(quota.Fuel, fuelOf(fresh)) // a function that always traps pays for each restart
		r.invokers[module] = fresh
		r.scope.Stats.Warm.Store(true)
	}
	return r.invokers[module], nil
}

// replace discards an instance that failed and creates another.
func (r *runner) replace(module int) error {
	r.invokers[module].Close()
	r.invokers[module] = nil
	_, err := r.instance(module)
	return err
}

// closeInstances closes all instances, including the scouts.
func (r *runner) closeInstances() {
	closeAll(r.invokers)
	clear(r.invokers)
	for i := range r.scouts {
		r.scouts[i].close()
	}
	r.scouts = nil
}

// metered is an Invoker that reports the fuel of its last Call, or of its startup before the first.
type metered interface{ Fuel() int64 }

func fuelOf(invoker plan.Invoker) int64 {
	if guest, ok := invoker.(metered); ok {
		return guest.Fuel()
	}
	return 0
}
