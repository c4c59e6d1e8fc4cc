package sim

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job "nomad" counts records, and moves between two Kafka clusters. Each has its own topic, and its
// address as its ID. The operator follows the runbook of a planned move, so no record may count twice.
const (
	nomadJob   = "nomad"
	nomadType  = "nomad/count"
	sitePrefix = "sim-site-"
)

// relocations is the operator's progress. The producer waits while a move is wanted and not done.
type relocations struct {
	wanted, done atomic.Int64 // numbers of moves
	records      atomic.Int64
}

func (r *relocations) underWay() bool { return r.wanted.Load() > r.done.Load() }

// site returns the address, ID and topic of the cluster after a number of moves.
func site(moves int64) string { return fmt.Sprint(sitePrefix, moves%2) }

func siteID(c functions.Cluster) string {
	if strings.HasPrefix(c.Address, sitePrefix) {
		return c.Address
	}
	return ""
}

func nomad() *sideJob {
	count := func(c *runtimetest.Call) error {
		n, _ := strconv.Atoi(string(c.States[0])) // 0 if absent
		c.Set(0, strconv.AppendInt(nil, int64(n+1), 10))
		c.Put(sideTopic, c.Key, c.Value)
		return nil
	}
	return &sideJob{
		name: nomadJob, namespace: "default", topic: site(0), target: nomadType,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: nomadType, States: []string{sideState}, Run: count}}
		},
		configure: func(w *world, job *functions.Job) {
			at, in := site(w.relocations.wanted.Load()), &job.Ingresses[0]
			in.Cluster.Address, in.Topics[0].Topic, job.Egresses[0].Cluster.Address = at, at, at
		},
		busy: func(w *world) bool { return w.relocations.underWay() && w.nomadCount() == w.relocations.records.Load() },
		tend: (*world).continueRelocation,
	}
}

func (w *world) configureRelocations(config *jobmanager.Config) {
	if !w.plan.has("visits") {
		return
	}
	config.ClusterID = func(_ context.Context, c functions.Cluster) (string, error) { return siteID(c), nil }
}

// checkSite fails an ingress that has positions of another cluster, as the Kafka ingress does.
func checkSite(c functions.Cluster, positions []router.Position) error {
	for _, p := range positions {
		if p.Cluster != siteID(c) {
			return fmt.Errorf("%w: %s, not %s", router.ErrOtherCluster, c.Address, p.Cluster)
		}
	}
	return nil
}

// visit produces a record, which a mirror copies to the other cluster with another offset.
func (w *world) visit() bool {
	r := &w.relocations
	if !w.established() || r.underWay() {
		return false
	}
	key := "v" + strconv.Itoa(w.random.IntN(3))
	w.logs.produce(site(r.done.Load()), key, "visit")
	for range w.random.IntN(3) {
		w.logs.produce(site(r.done.Load()+1), key, "copy")
	}
	w.scheduler.note("visit %d", r.records.Add(1))
	return true
}

// relocate begins a move, or continues one that waits for the drain or was interrupted.
func (w *world) relocate() bool {
	if !w.established() || !w.idle() {
		return false
	}
	begins := !w.relocations.underWay()
	if begins {
		w.relocations.wanted.Add(1)
	}
	gone := w.random.IntN(3) == 0
	w.wishFor("move the nomad", func(ctx context.Context, jobs *jobmanager.Manager) error { return w.moveNomad(ctx, jobs, gone) })
	return begins
}

func (w *world) continueRelocation(ctx context.Context, jobs *jobmanager.Manager) error {
	return w.moveNomad(ctx, jobs, false)
}

func (w *world) moveNomad(ctx context.Context, jobs *jobmanager.Manager, gone bool) error {
	r, job := &w.relocations, w.sides.named(nomadJob)
	if !job.busy(w) {
		return nil
	}
	moves := r.wanted.Load()
	choice := offsetplan.Move{To: site(moves), StartFrom: "latest", RenameTopics: site(moves+1) + "=" + site(moves), OldClusterGone: gone}
	if _, err := jobs.Deploy(ctx, w.sideSpec(job, 1), jobmanager.DeployOptions{Move: choice}); err != nil {
		return err
	}
	r.done.Store(moves)
	w.reach("job on another cluster")
	return nil
}

func (w *world) nomadCount() (total int64) {
	if c := w.sides.latest(nomadJob); c != nil {
		for _, value := range c.values {
			n, _ := strconv.ParseInt(value, 10, 64) // a wrong value gives a wrong total
			total += n
		}
	}
	return total
}

// nomadComplete reports whether every move has ended, and every record is counted once.
func (w *world) nomadComplete() bool {
	return !w.relocations.underWay() && w.nomadCount() == w.relocations.records.Load()
}
