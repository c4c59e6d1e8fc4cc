package publisher

import (
	"slices"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Destination returns the key of the cluster that gets the output which a checkpoint holds for key.
//
// They differ after a move. They also differ if a version replaces the address of a Kafka cluster while
// output is pending. The egress then verifies that the new address leads to the same cluster.
func Destination(p *plan.Plan, m *checkpoint.Manifest, key string) string {
	readdressed := false
	for i := range m.Lanes {
		lane := &m.Lanes[i]
		if lane.Cluster == key && lane.MovedTo != "" {
			return lane.MovedTo
		}
		readdressed = readdressed || lane.Cluster == key && lane.ClusterID != "" && len(lane.Outboxes) > 0
	}
	if !readdressed || p.Carrier(key) >= 0 || m.Moved[key] != 0 { // the markers of a moved lane are tied to its key
		return key
	}
	for _, c := range p.Clusters {
		used := slices.ContainsFunc(m.Lanes, func(l checkpoint.Lane) bool { return l.Cluster == c.Key })
		if c.Spec.Kafka() && !used && m.Moved[c.Key] == 0 {
			return c.Key
		}
	}
	return key
}

// ClusterID returns the ID that the cluster with a key must have, or "" if any will do.
func ClusterID(p *plan.Plan, m *checkpoint.Manifest, key string) string {
	seen := map[string]bool{}
	for i := range m.Lanes {
		if lane := &m.Lanes[i]; lane.ClusterID != "" && !seen[lane.Cluster] {
			seen[lane.Cluster] = true
			if Destination(p, m, lane.Cluster) == key {
				return lane.ClusterID
			}
		}
	}
	return ""
}

func (p *Publisher) clusterID() string {
	if egress, ok := p.cluster.Egress.(router.Clustered); ok {
		return egress.ClusterID()
	}
	return ""
}
