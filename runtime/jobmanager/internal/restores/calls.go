package restores

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/rules"
)

// planCalls decides whether the replay holds service calls. It can do so only if it can tell repeated
// input from new input. Otherwise the operator must accept that calls take effect again.
func (p *planned) planCalls() error {
	var services []string
	for _, v := range p.versionsSince() {
		for _, s := range v.Job.Services {
			services = append(services, s.ID)
		}
	}
	if len(services) == 0 {
		return nil
	}
	view := p.view
	if p.input != nil && len(view.NewSnapshots) == 0 && len(p.crossing) == 0 && !p.AcceptRepeats {
		p.input.HoldsCalls, view.HoldsCalls = true, true
		for _, s := range p.target.Job.Services {
			if s.RemembersKeys > 0 {
				view.RememberKeys = append(view.RememberKeys, s.ID)
			}
		}
		return nil
	}
	view.RepeatsCalls = true
	// Without kept input, 0.5.0 needed no flag, so a job with its rules gets only the plan's warning.
	needsFlag := p.input != nil || len(p.crossing) > 0 || rules.RestoreNeedsConsent.In(&p.info.Version.Job)
	if p.AcceptRepeats || p.DryRun || !needsFlag {
		return nil
	}
	cause := "the job keeps no input"
	if len(p.crossing) > 0 {
		cause = "the job has moved to another Kafka cluster since then"
	} else if p.input != nil {
		cause = "a new snapshot repeats input that the job has not kept"
	}
	slices.Sort(services)
	return refuse("%s, so Weir cannot hold the calls that it repeats to %s; nothing was changed\n"+
		"add --accept-repeats to send them: a call can take effect twice, so a customer can be charged or paid twice",
		cause, strings.Join(slices.Compact(services), ", "))
}
