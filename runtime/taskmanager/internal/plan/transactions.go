package plan

import (
	"slices"

	"github.com/weir-run/weir/functions"
)

// ShareTransactions routes the egresses that can share a transaction to the cluster of the first.
// The others keep their clusters, whose lanes write receipts and the output of earlier attempts.
func (p *Plan) ShareTransactions() {
	type group struct {
		kind, transaction string
		atLeastOnce       bool
	}
	carriers := map[group]int{}
	for i := range p.Job.Egresses {
		c := p.Job.Egresses[i].Connector()
		kind, err := c.Declaration()
		if err != nil || kind.Transaction == nil || c.Validate() != nil { // opening it reports an error
			continue
		}
		e := p.Egresses[c.ID]
		g := group{c.Kind, kind.Transaction(c.Settings), e.Delivery == functions.AtLeastOnce}
		if _, found := carriers[g]; !found {
			carriers[g] = e.Cluster
		}
		carrier := p.Clusters[carriers[g]]
		carrier.Carries = append(carrier.Carries, p.Clusters[e.Cluster].Key)
		e.Cluster, e.Shared = carriers[g], true
	}
}

// SharesTransactions reports whether ShareTransactions has had an effect.
func (p *Plan) SharesTransactions() bool {
	return slices.ContainsFunc(p.Clusters, func(c *Cluster) bool { return len(c.Carries) > 0 })
}

// Carrier returns the index of the cluster that gets the records for a destination's key, or -1.
func (p *Plan) Carrier(key string) int {
	// A carrier precedes the clusters that it carries.
	return slices.IndexFunc(p.Clusters, func(c *Cluster) bool { return c.Key == key || slices.Contains(c.Carries, key) })
}
