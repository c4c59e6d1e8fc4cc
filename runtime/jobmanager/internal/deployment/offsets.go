package deployment

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// admittedClusterID reads a cluster's ID if the namespace may use the cluster. The cluster of an
// earlier version or a savepoint may no longer be allowed, and connecting sends its credentials.
func (d *Deployer) admittedClusterID(ctx context.Context, namespace string, cluster functions.Cluster) (string, error) {
	if err := d.Policy.Admit(&functions.Job{Namespace: namespace, Ingresses: []functions.Ingress{{Cluster: cluster}}}, nil); err != nil {
		return "", err
	}
	return d.ClusterID(ctx, cluster)
}

// planOffsets decides which offsets next takes over from the current version of r. A new job has
// no record, and from is its savepoint, if any.
func (d *Deployer) planOffsets(ctx context.Context, r *registry.Record, from *registry.Origin, next *functions.Job, rollback bool) (offsets.Carry, []offsets.Restart) {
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
		if r == nil {
			change.Current, change.Carry = &from.Versions[len(from.Versions)-1], from.Offsets
		}
		for i := range slices.Backward(from.Versions) {
			change.History = append(change.History, &from.Versions[i])
		}
	}
	if change.Current == nil {
		return nil, nil
	}
	return offsets.Plan(change)
}

// sameCluster compares clusters by their IDs. A cluster that does not respond counts as the same:
// if that is wrong, the ingress detects the different topic ID and fails, while the opposite
// mistake would silently process records twice.
func (d *Deployer) sameCluster(ctx context.Context, namespace string) func(a, b functions.Cluster) bool {
	ids := map[string]string{}
	id := func(c functions.Cluster) string {
		if d.ClusterID == nil {
			return c.Address
		}
		if _, ok := ids[c.Address]; !ok {
			found, err := d.admittedClusterID(ctx, namespace, c)
			if err != nil {
				d.Log.Warn("cannot read the Kafka cluster ID; assuming that the cluster is unchanged", "address", c.Address, "err", err)
			}
			ids[c.Address] = found
		}
		return ids[c.Address]
	}
	return func(a, b functions.Cluster) bool { return id(a) == "" || id(b) == "" || id(a) == id(b) }
}

// checkRereads refuses, or warns of, input that a job with state would read again although the user has
// not chosen that.
func (i inheritance) checkRereads(next *functions.Job, report *deployplan.Plan) error {
	current, states := i.previous()
	var lines []string
	for _, r := range i.rereads {
		if len(r.Undecided) > 0 && len(states) > 0 && !i.survey.Places(r.Ingress) {
			lines = append(lines, describeReread(next, r))
		}
	}
	switch {
	case len(lines) == 0:
		return nil
	case i.shadow || !rules.RefuseRereads.In(next) && !(i.rollback && rules.RefuseRereads.In(current)):
		report.Warnings = append(report.Warnings, lines...)
		return nil
	case i.rollback:
		lines = append(lines, "a rollback cannot change module.yaml, so deploy that version with your choice")
	}
	return status.Error(status.Conflict, "offsets-undecided", "this version would read input again", "nothing was changed\n"+strings.Join(lines, "\n"))
}

func describeReread(job *functions.Job, r offsets.Restart) string {
	in := job.Ingresses[slices.IndexFunc(job.Ingresses, func(in functions.Ingress) bool { return in.ID == r.Ingress })]
	input := "topic " + r.Topic
	switch {
	case in.File != nil:
		input = fmt.Sprintf("%q", in.File.Path)
	case in.Redis != nil:
		input = "stream " + r.Topic
	case in.Settings != nil:
		input = "its source"
	}
	var all, keepable, choices []string
	for _, reader := range r.Undecided {
		all = append(all, reader.Ingress)
		if reader.Obstacle == "" {
			keepable = append(keepable, reader.Ingress)
		} else {
			choices = append(choices, fmt.Sprintf("the offsets of %s %s", reader.Ingress, reader.Obstacle))
		}
	}
	if len(keepable) > 0 {
		choices = append(choices, fmt.Sprintf("to continue at the old offsets, add keepOffsetsOf: [%s] to ingress %s", strings.Join(keepable, ", "), in.ID))
	}
	readers, effect := strings.Join(all, ", "), "records can take effect twice"
	if r.Start != "earliest" {
		effect = "records can be skipped or take effect twice"
	}
	return fmt.Sprintf("ingress %s starts %s at %s, without the offsets that ingress %s has reached, so %s\n%s\nto start at %[3]s, add ignoreOffsetsOf: [%[4]s] to ingress %[1]s",
		in.ID, input, r.Start, readers, effect, strings.Join(choices, "\n"))
}
