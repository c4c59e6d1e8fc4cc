// Package runcode tracks which module each workflow run is on. See [List].
package runcode

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// List has the code that the runs of a checkpoint may be on. Manifests share it, so its methods
// return copies.
//
// A module that keeps code (see [abi.Edition.KeepsCode]) is listed when it is deployed, and marks its
// runs with its entry's ID. A module of an earlier edition marks none, and its deployment has checked
// that it can continue all unmarked runs. It is listed, as the owner of those, when a module that
// keeps code replaces it. So no run has to be touched by a deployment.
//
// The JobManager and the tasks both derive the list of a new version with Deploy. Only the JobManager
// removes entries, once it has counted no runs on them.
type List []checkpoint.RunCode

// ID identifies a workflow in a module. It is stored, so it must not change.
func ID(name functions.TypeName, digest string) uint64 {
	return functions.Hash([]byte(name.String()+" "+digest)) | 1
}

// Deploy returns the list after next has replaced previous, which may be nil. If that is a rollback,
// withdrawn has the digests of the modules that it withdraws. The counts are reset.
func (l List) Deploy(previous, next *functions.Job, withdrawn ...string) List {
	old := l
	l = l.Uncounted()
	for i := range l {
		l[i].Current, l[i].Keeps = false, false
	}
	keeps := rules.RunsKeepCode.In(next)
	before := workflowsOf(previous, keeps)
	for _, code := range workflowsOf(next, keeps) {
		at := slices.IndexFunc(before, func(c checkpoint.RunCode) bool { return c.Workflow == code.Workflow })
		if marks(&code) {
			if at >= 0 && !marks(&before[at]) {
				l.entry(before[at]).Unmarked = true
			} else if at >= 0 && l.ByID(before[at].ID) != nil {
				l.entry(before[at])
			}
			l.entry(code)
		}
		for i := range l {
			if c := &l[i]; c.Workflow == code.Workflow {
				c.Current, c.Unmarked, c.Keeps = c.ID == code.ID, c.Unmarked && marks(&code), keeps && marks(&code)
			}
		}
	}
	for i := range l {
		c := &l[i]
		c.Withdrawn = !c.Current && (c.Withdrawn || slices.Contains(withdrawn, c.Digest))
	}
	l.setDue(old, before, next.Workflows.RunsBehind == functions.MoveRunsBehind)
	return l
}

// entry returns the entry with the ID of code, which it adds if necessary. It updates what children need.
func (l *List) entry(code checkpoint.RunCode) *checkpoint.RunCode {
	c := l.ByID(code.ID)
	if c == nil {
		*l = append(*l, code)
		return &(*l)[len(*l)-1]
	}
	c.Reports = c.Reports || code.Reports // an earlier release does not store it
	if code.Version != 0 {
		c.Version, c.With = code.Version, code.With
	}
	return c
}

// workflowsOf returns the entries of a job, which may be nil. With children, they can start children.
func workflowsOf(job *functions.Job, children bool) (all List) {
	for i := 0; job != nil && i < len(job.Modules); i++ {
		m := &job.Modules[i]
		for index := 0; m.Description != nil && index < len(m.Description.Functions); index++ {
			f := &m.Description.Functions[index]
			if f.Workflow == nil {
				continue
			}
			c := checkpoint.RunCode{ID: ID(f.Type, m.Digest), Workflow: f.Type, Digest: m.Digest, Index: uint16(index), Edition: int(m.Edition())}
			c.Reports = m.Description.ReportsReads
			if children && marks(&c) {
				c.Version, c.With = slices.Max(f.Workflow.Versions), strings.Join(otherModules(job, m.Digest), " ")
			}
			all = append(all, c)
		}
	}
	return all
}

func otherModules(job *functions.Job, digest string) (others []string) {
	for i := range job.Modules {
		if m := &job.Modules[i]; !m.Remote() && m.Digest != digest {
			others = append(others, m.Digest)
		}
	}
	return others
}

func marks(c *checkpoint.RunCode) bool { return abi.Edition(c.Edition).KeepsCode() }

// Counted reports whether an entry is listed only for the sake of its runs. The others are those to
// which new runs are added, so counting costs an ordinary run nothing.
func Counted(c checkpoint.RunCode) bool { return !c.Current || !marks(&c) }

// Of returns the entry of a run. It returns nil if the run is on the current code, and that is not
// listed. A run without code starts on the current code.
func (l List) Of(name functions.TypeName, run *workflow.Run) *checkpoint.RunCode {
	for i := 0; i < len(l) && run.HasCode(); i++ {
		if c := &l[i]; c.ID == run.Code || run.Code == 0 && c.Unmarked && c.Workflow == name {
			return c
		}
	}
	return nil
}

// Uncounted returns the list with counts of zero.
func (l List) Uncounted() List {
	l = slices.Clone(l)
	for i := range l {
		l[i].RunCount = checkpoint.RunCount{}
	}
	return l
}

// Add returns the list with changed counts.
func (l List) Add(changes Counts) List {
	l = slices.Clone(l)
	for i := range l {
		if change, ok := changes[l[i].ID]; ok && Counted(l[i]) {
			l[i].RunCount = sum(l[i].RunCount, change)
		}
	}
	return l
}

// InUse returns the entries that are needed at a time in Unix milliseconds. The counts must be valid.
// A finished run needs its code until it expires, because it still answers queries. A run that
// keeps its code also needs that of the children which it may start.
func (l List) InUse(now int64) (used List) {
	hasOwnRuns := func(c *checkpoint.RunCode) bool { return !Counted(*c) || c.Runs != 0 || c.Until > now }
	hasRuns := func(c *checkpoint.RunCode) bool {
		return hasOwnRuns(c) || slices.ContainsFunc(l, func(from checkpoint.RunCode) bool { return from.Due == c.ID && hasOwnRuns(&from) })
	}
	forChildren := l.modulesForChildren(hasRuns)
	for i := range l {
		if c := &l[i]; hasRuns(c) || c.Version != 0 && forChildren[c.Digest] {
			used = append(used, *c)
		}
	}
	return used
}

// Needed returns the entries that a checkpoint needs at a time in Unix milliseconds.
func Needed(m *checkpoint.Manifest, now int64) List {
	if m.PausedRuns == nil {
		return m.Code
	}
	return List(m.Code).InUse(now)
}

// Counts holds counts of runs, or their changes, by the ID of their code.
type Counts map[uint64]checkpoint.RunCount

// Note adds a run on c, which may be nil, n times.
func (s *Counts) Note(c *checkpoint.RunCode, run *workflow.Run, n int64) {
	switch {
	case c == nil || !Counted(*c):
	case run.Status.Finished():
		s.Merge(Counts{c.ID: {Until: run.Expires}})
	default:
		s.Merge(Counts{c.ID: {Runs: n}})
	}
}

// Merge adds other to s.
func (s *Counts) Merge(other Counts) {
	for id, count := range other {
		if *s == nil {
			*s = Counts{}
		}
		(*s)[id] = sum((*s)[id], count)
	}
}

func sum(a, b checkpoint.RunCount) checkpoint.RunCount {
	return checkpoint.RunCount{Runs: a.Runs + b.Runs, Until: max(a.Until, b.Until)}
}
