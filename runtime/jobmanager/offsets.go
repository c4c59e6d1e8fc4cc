package jobmanager

import (
	"context"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// planOffsets decides which offsets next takes over from the current version of r. A new job has
// no record, and from is its savepoint, if any.
func (d *deployer) planOffsets(ctx context.Context, r *registry.Record, from *registry.Origin, next *functions.Job, rollback bool) (offsets.Carry, []RereadView) {
	change := offsets.Change{Next: next, Rollback: rollback, SameCluster: d.sameCluster(ctx, next.Namespace)}
	if r != nil {
		current := r.Version(r.Current)
		change.Current, change.Carry, from = &current.Job, current.Offsets, r.From
		for _, v := range slices.Backward(r.Versions) {
			if !v.TakenBack {
				change.History = append(change.History, &v.Job)
			}
		}
	}
	if from != nil && len(from.Versions) > 0 {
		saved := &from.Versions[len(from.Versions)-1]
		if change.History = append(change.History, saved); r == nil {
			change.Current = saved
		}
	}
	if change.Current == nil {
		return nil, nil
	}
	carry, restarts := offsets.Plan(change)
	var views []RereadView
	for _, restart := range restarts {
		views = append(views, RereadView(restart))
	}
	return carry, views
}

// sameCluster compares clusters by their IDs. A cluster that does not respond counts as the same:
// if that is wrong, the ingress detects the different topic ID and fails, while the opposite
// mistake would silently process records twice.
func (d *deployer) sameCluster(ctx context.Context, namespace string) func(a, b functions.Cluster) bool {
	ids := map[string]string{}
	id := func(c functions.Cluster) string {
		if d.clusterID == nil {
			return c.Address
		}
		if _, ok := ids[c.Address]; !ok {
			found, err := d.admittedClusterID(ctx, namespace, c)
			if err != nil {
				d.log.Warn("cannot read the Kafka cluster ID; assuming that the cluster is unchanged", "address", c.Address, "err", err)
			}
			ids[c.Address] = found
		}
		return ids[c.Address]
	}
	return func(a, b functions.Cluster) bool { return id(a) == "" || id(b) == "" || id(a) == id(b) }
}
