package preflight

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

const (
	// maxFields limits the losses that are described for one state or handler, and maxNames those that
	// a refusal offers to accept. The keys of a map inside a value can count as fields, so there can be
	// thousands.
	maxFields, maxNames = 10, 100

	// uncheckedName accepts a version whose check has failed.
	uncheckedName = "unchecked state"
)

// strict reports whether the change has the rules of 0.6.0. A rollback does not opt out of them.
func (c *Change) strict() bool {
	return rules.RefuseLosses.In(c.Next) || c.Rollback && rules.RefuseLosses.In(c.Current)
}

// verdict collects the losses of a change, and refuses it unless the user has accepted them.
type verdict struct {
	change   *Change
	report   *Report
	accepted *deployplan.Acceptances

	lines, advice []string
	refusing      []string // the names of the losses that refuse the change
	unaccepted    bool     // a listed loss is not accepted by name
	failure       error    // has ended a check that could refuse the change
}

func newVerdict(c *Change, report *Report) *verdict {
	lines := c.Next.AcceptLoss
	if c.Rollback { // they were written for another change
		lines = nil
	}
	v := &verdict{change: c, report: report, accepted: deployplan.NewAcceptances(c.Current.AcceptLoss, lines)}
	for name := range strings.Lines(c.Accepted) {
		v.accepted.Add(strings.TrimSpace(name))
	}
	return v
}

// add lists a loss with its description. Unless refuses is set, it is only a warning.
func (v *verdict) add(loss deployplan.Loss, text string, refuses bool) {
	v.judge(&loss, refuses)
	v.list(&loss, text)
}

// judge names a loss, and decides whether it is accepted or refuses the change.
func (v *verdict) judge(loss *deployplan.Loss, refuses bool) {
	loss.Name = deployplan.NameOf(loss)
	loss.Accepted = v.accepted.Accept(loss.Name)
	if refuses && !loss.Accepted && v.canRefuse() && len(v.refusing) < maxNames && !slices.Contains(v.refusing, loss.Name) {
		v.refusing = append(v.refusing, loss.Name)
	}
}

func (v *verdict) canRefuse() bool { return !v.change.AcceptLoss && !v.change.Recheck }

// list adds a judged loss to the report.
func (v *verdict) list(loss *deployplan.Loss, text string) {
	if loss.Accepted {
		text += " (accepted)"
	}
	v.report.Losses, v.lines = append(v.report.Losses, *loss), append(v.lines, text)
	v.unaccepted = v.unaccepted || !loss.Accepted
}

// advise says how to avoid the losses.
func (v *verdict) advise(advice string) {
	if !slices.Contains(v.advice, advice) {
		v.advice = append(v.advice, advice)
	}
}

// fail reports a check that could not be completed.
func (v *verdict) fail(err error, refuses bool) {
	if refuses && v.canRefuse() && !v.accepted.Accept(uncheckedName) {
		v.failure = err
		return
	}
	v.report.Warnings = append(v.report.Warnings, "cannot check whether this version loses data: "+err.Error())
}

// close completes the report, and returns the refusal, if any.
func (v *verdict) close() error {
	if v.change.Saved == nil { // the lines for the parts of a savepoint are used before the plan
		v.report.Notes = append(v.report.Notes, v.accepted.Notes()...)
	}
	if last := len(v.lines) - 1; v.unaccepted && len(v.advice) > 0 {
		v.lines[last] += "\n" + strings.Join(v.advice, "\n")
	}
	switch {
	case len(v.refusing) > 0:
		return status.Error(status.Conflict, "state-loss", "this version would lose data",
			fmt.Sprintf("nothing was changed\n%s\n%s", strings.Join(v.lines, "\n"), v.howToAccept(v.refusing...)))
	case v.failure != nil:
		return status.Error(status.Unavailable, "state-unchecked", "cannot check the stored state",
			fmt.Sprintf("%v; nothing was changed\ntry again; without the check, the version could lose any data\n%s", v.failure, v.howToAccept(uncheckedName)))
	}
	v.report.Warnings = append(v.report.Warnings, v.lines...)
	return nil
}

func (v *verdict) howToAccept(names ...string) string {
	c := v.change
	job := qualified.Join(qualified.Name(c.Next.Name), c.Next.Namespace) // whichever namespace the CLI has
	if c.Override {
		job += " " + overrideFlag
	}
	switch {
	case c.Rollback:
		return v.accepted.Command(fmt.Sprintf("weir rollback %s --to %d", job, c.Version), names)
	case c.Promotion:
		return v.accepted.Command("weir shadow promote "+job, names)
	}
	return v.accepted.Setting(names)
}
