package deployment

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager/internal/regroup"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// planKeyGroups checks that the savepoint of a new job can be converted to the job's key groups.
func (d *Deployer) planKeyGroups(ctx context.Context, p *plan) error {
	s, groups := p.savepoint, p.next.Job.KeyGroups
	p.from.Regrouped = s.KeyGroups != groups || deadletter.Displaced(s.Manifest())
	if s.KeyGroups == groups {
		return nil
	}
	p.view.Checked = append(p.view.Checked, fmt.Sprintf("key groups change from %d to %d", s.KeyGroups, groups))
	for _, state := range s.Dictionary.States {
		if groups > s.KeyGroups && state.Shared() && !state.Broadcast() && p.next.Job.Declares(state) {
			p.view.Checked = append(p.view.Checked, fmt.Sprintf("operator list %q starts empty in the added key groups", state.State))
		}
	}
	limit := functions.BroadcastLimit(groups)
	if limit >= functions.BroadcastLimit(s.KeyGroups) {
		return nil
	}
	request := regroup.Request{Storage: d.Storage, From: s.Manifest(), States: s.Dictionary.States}
	name, size, err := request.LargestBroadcast(ctx)
	if err != nil || size <= limit {
		return savepoints.ExplainDamage(s.Name, err)
	}
	most := s.KeyGroups
	for size <= functions.BroadcastLimit(2*most) {
		most *= 2
	}
	return status.Error(status.Conflict, "state-incompatible", "too many key groups for the broadcast state", fmt.Sprintf(
		"broadcast state %q in savepoint %s has %d bytes, but the limit with %d key groups is %d; nothing was changed\n"+
			"set keyGroups to at most %d, or remove entries and take another savepoint", name, s.Name, size, groups, limit, most))
}
