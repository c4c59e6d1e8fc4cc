package taskmanager

import (
	"fmt"

	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// prepared is a version ready to take over in one task.
type prepared struct {
	program  *plan.Plan
	invokers []Invoker
}

// close frees instances that no task has taken.
func (p *prepared) close() {
	if p != nil {
		closeAll(p.invokers)
	}
}

func closeAll(invokers []Invoker) {
	for _, invoker := range invokers {
		if invoker != nil { // else the task rests
			invoker.Close()
		}
	}
}

// instances makes one instance per module for a task.
func instances(p *plan.Plan, log func(level int, text []byte)) ([]Invoker, error) {
	var invokers []Invoker
	for i, module := range p.Modules {
		invoker, err := module.NewInvoker(log)
		if err != nil {
			closeAll(invokers)
			return nil, fmt.Errorf("instance of module %s: %w", p.Job.Modules[i].File, err)
		}
		invokers = append(invokers, invoker)
	}
	return invokers, nil
}

// switchModules puts an upcoming version in place, behind the barrier: what the epoch before it recorded is processed by
// the new version, also after a recovery from that epoch.
func (t *task) switchModules(version int) {
	if t.scope.Plan.Version == version {
		return // with an epoch that failed
	}
	if t.upcoming == nil || t.upcoming.program.Version != version {
		t.worker.fail(fmt.Errorf("switch to version %d, which is not prepared", version))
		return
	}
	t.closeInstances()
	t.named, t.maps = named{}, Maps{}
	t.scope.Plan, t.invokers, t.upcoming = t.upcoming.program, t.upcoming.invokers, nil
	t.batches = make([]invocation, len(t.scope.Plan.Modules))
	t.scope.Stats.Warm.Store(true)
}
