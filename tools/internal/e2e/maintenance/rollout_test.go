//go:build upgrade

package maintenance

import (
	"flag"
	"fmt"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
)

var release = flag.String("release", "", "the folder with an old release's weir and modules; see tools/e2e-upgrade.sh")

// workload keeps a job busy during a rolling upgrade.
type workload interface {
	// during runs replace, which replaces one process.
	during(replace func())
	// round sends input, and returns after the job has processed it.
	round()
	// complete ends all pending work, and checks every result.
	complete()
}

// rollout is a rolling upgrade, with a round of input after each step.
type rollout struct {
	*tenant
	workload
}

// testRollouts upgrades a cluster of the old release in both orders.
func testRollouts(t *testing.T, deploy func(*cluster) rollout) {
	if *release == "" {
		t.Fatal("-release is missing; run make e2e-upgrade")
	}
	for name, steps := range map[string][]func(rollout){
		"TaskManagersFirst": {rollout.replaceTaskManagers, rollout.replaceJobManagers},
		"JobManagersFirst":  {rollout.replaceJobManagers, rollout.replaceTaskManagers},
	} {
		t.Run(name, func(t *testing.T) {
			r := deploy(startCluster(t, *release+"/weir", 3))
			r.round()
			r.round()
			for _, step := range steps {
				step(r)
				r.checkAccess()
			}
			r.cli = must(binary.Find())
			r.scale(4)
			r.complete()
		})
	}
}

func (r rollout) replaceJobManagers() {
	standby, leader := r.roles()
	r.replace(standby, "the standby")
	r.replace(leader, "the leader")
}

func (r rollout) replaceTaskManagers() {
	for n, p := range r.taskManagers {
		r.replace(p, fmt.Sprint("TaskManager ", n))
		if n == 0 {
			r.scale(5) // every TaskManager has a task
			r.scale(3) // the old release restores state that the new one wrote
		}
	}
}

func (r rollout) replace(p *binary.Server, name string) {
	r.Log("upgrading", name)
	r.during(func() {
		r.check(p.Stop())
		p.SetPath(must(binary.Find()))
		r.check(p.Restart(r.Context()))
	})
	r.round()
}

func (r rollout) scale(tasks int) {
	r.Log("rescaling to", tasks)
	r.weir(r.deployer, fmt.Sprint("scale ads-job --parallelism ", tasks))
	r.round()
}
