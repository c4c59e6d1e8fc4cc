package resourcemanager

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// byHand is the advice for a job that waits for slots in a cluster without autoscaling.
const byHand = "lower the parallelism, stop another job, or start a TaskManager"

// shortage says what a request waits for, and what may help.
func (s *slots) shortage(r *request) string {
	p := &r.Placement
	if r.outage != "" {
		return wire.OutageWait + r.outage
	}
	if why := s.memoryShortage(&r.Request); why != "" {
		return why
	}
	why := fmt.Sprintf("slots: %d needed%s", r.Tasks, wishes(p))
	able := s.managers.where(func(m *taskManager) bool { return m.labels.Have(p.Labels) })
	if len(able) == 0 && len(p.Labels) > 0 {
		return fmt.Sprintf("%s, which none of %d TaskManagers has: %s", why, len(s.managers), s.advice(p))
	}
	why += fmt.Sprintf(", %d of %d are free%s", able.roomFor(p), able.total(), able.lacking(p))
	if others := able.where(func(m *taskManager) bool { return !m.takes(p) }).room(); others > 0 {
		why += fmt.Sprintf(", and %d on TaskManagers used by other slot groups", others)
	}
	return why + ": " + s.advice(p)
}

// refusal says why a single server gives up on a request.
func (s *slots) refusal(r *request) string {
	why := fmt.Sprintf("%d slots needed, %d of %d are free: %s", r.Tasks, s.managers.room(), s.managers.total(), s.advice(&r.Placement))
	if r.outage != "" {
		why += "; idle jobs do not make room, because " + r.outage
	}
	return cmp.Or(s.memoryShortage(&r.Request), why)
}

// memoryShortage returns the reason for a request that would fit if no TaskManager were full, or "".
func (s *slots) memoryShortage(r *wire.Request) string {
	trial := s.managers.copied()
	var full []string
	for _, name := range slices.Sorted(maps.Keys(trial)) {
		if m := trial[name]; m.ceiling > 0 && m.takes(&r.Placement) {
			full, m.ceiling = append(full, name), 0
		}
	}
	if s.managers.roomFor(&r.Placement) >= r.Tasks || trial.roomFor(&r.Placement) < r.Tasks {
		return ""
	}
	if s.fixed {
		return wire.MemoryShortage + "the server has too little for more tasks: stop another job, or give the server more memory"
	}
	return fmt.Sprintf("%stoo little is left for more tasks on %s: %s", wire.MemoryShortage, strings.Join(full, ", "), s.advice(&r.Placement))
}

// missing describes how many slots a job lacks for the given number of tasks, with advice.
func (s *slots) missing(more *wire.Request, tasks int) string {
	if why := s.memoryShortage(more); why != "" {
		return why
	}
	p := &more.Placement
	free := s.managers.roomFor(p)
	return fmt.Sprintf("%d slots needed%s, of which the job has %d, and %d of %d are free%s: %d missing; %s",
		tasks, wishes(p), tasks-more.Tasks, free, s.managers.total(), s.managers.lacking(p), more.Tasks-free, s.advice(p))
}

// wishes formats a job's slot requirements, to follow the word "needed".
func wishes(p *functions.Placement) string {
	var all []string
	if len(p.Labels) > 0 {
		all = append(all, p.Labels.String())
	}
	if p.PerTask != (functions.Resources{}) {
		all = append(all, p.PerTask.String()+" each")
	}
	if len(all) == 0 {
		return ""
	}
	return " with " + strings.Join(all, " and ")
}

// lacking describes the free slots that a job cannot use, by the resource that runs out first.
func (t table) lacking(p *functions.Placement) (text string) {
	without := map[string]int{}
	for _, m := range t {
		useless := m.free() - m.freeFor(p)
		if useless == 0 || !m.takes(p) {
			continue
		}
		switch byCores, byMemory := m.unreserved().Fit(p.PerTask); {
		case byCores < byMemory:
			without["cores"] += useless
		case byMemory < byCores:
			without["memory"] += useless
		default:
			without["cores and memory"] += useless
		}
	}
	for _, what := range slices.Sorted(maps.Keys(without)) {
		text += fmt.Sprintf(", and %d without enough %s", without[what], what)
	}
	return text
}

// advice returns what the operator can do or expect if a job waits for such slots.
func (s *slots) advice(p *functions.Placement) string {
	var flags string
	if len(p.Labels) > 0 {
		flags += " --labels " + p.Labels.String()
	}
	if p.PerTask.Cores > 0 {
		flags += fmt.Sprintf(" --cores %g", p.PerTask.Cores)
	}
	if p.PerTask.Memory > 0 {
		flags += " --memory " + functions.FormatSize(p.PerTask.Memory)
	}
	suits := func(m *taskManager) bool { return m.suits(p) }
	switch {
	case s.fixed:
		return "lower the parallelism, stop another job, or add slots"
	case suits(&s.recruit): // also true without a fleet, if the job has no requirements
		return s.outlook
	case p.PerTask == functions.Resources{}:
		return byHand + " with" + flags
	case len(s.managers.where(suits)) == 0: // stopping another job would not help
		return "lower placement.perTask, or start a TaskManager with at least" + flags
	}
	return "lower the parallelism or placement.perTask, stop another job, or start a TaskManager with at least" + flags
}
