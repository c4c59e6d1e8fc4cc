package restores

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// planOutput says what repeated work does to each egress, and removes version checks on request.
func (s *Service) planOutput(ctx context.Context, p *planned) {
	job, plan := &p.target.Job, p.view.Replay
	job.Egresses = slices.Clone(job.Egresses)
	for i := range job.Egresses {
		e := &job.Egresses[i]
		switch {
		case plan == nil:
		case s.Appends == nil || s.Appends(ctx, e):
			plan.Appends = append(plan.Appends, e.ID)
		default:
			plan.Upserts = append(plan.Upserts, e.ID)
		}
		kind, err := e.Connector().Declaration()
		if err != nil || kind.VersionField == "" || e.Cluster.Settings.Text(kind.VersionField) == "" {
			continue
		}
		p.view.Versioned = append(p.view.Versioned, e.ID)
		if p.IgnoreVersions {
			settings := *e.Cluster.Settings
			settings.Values = maps.Clone(settings.Values)
			delete(settings.Values, kind.VersionField)
			e.Cluster.Settings, p.edited = &settings, true
		}
	}
	if plan != nil {
		p.need(len(plan.Appends) > 0 && p.RepeatedOutput == "", "--repeated-output publish|skip",
			"the output to "+strings.Join(plan.Appends, ", ")+" stays published, so the replay either adds its own or writes none")
	}
}
