package restores

import (
	"context"
	"fmt"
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
		p.planStaleRows()
	}
}

// planStaleRows needs a choice if a restore has abandoned the point. That restore has rewritten rows
// for input from before the point, which this one does not replay.
func (p *planned) planStaleRows() {
	point, upserts := p.then.Manifest.Number, p.view.Replay.Upserts
	for _, back := range p.info.Record.Returns {
		if back.To < point && point <= back.From {
			p.need(len(upserts) > 0 && !p.AcceptStaleRows, "--accept-stale-rows", fmt.Sprintf(
				"the restore to point %d has rewritten rows of %s, and they keep those values until the job next writes them; "+
					"to make them match the state instead, deploy the code that you want, and restore point %[1]d with --keep-code",
				back.To, strings.Join(upserts, ", ")))
			return
		}
	}
}
