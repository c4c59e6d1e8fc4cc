// Package runcode tracks which module each workflow run is on. See [List].
package runcode

import (
	"slices"

	"github.com/weir-run/weir/functions"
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

// Deploy returns the list after next has replaced previous, which may be nil. The counts are reset.
func (l List) Deploy(previous, next *functions.Job) List {
	l = l.Uncounted()
	for i := range l {
		l[i].Current = false
	}
	before := workflowsOf(previous)
	for _, code := range workflowsOf(next) {
		at := slices.IndexFunc(before, func(c checkpoint.RunCode) bool { return c.Workflow == code.Workflow })
		if !marks(&code) {
			for i := range l {
				if l[i].Workflow == code.Workflow {
					l[i].Unmarked, l[i].Current = false, l[i].ID == code.ID
				}
			}
			continue
		}
		if at >= 0 && !marks(&before[at]) {
			l.entry(before[at]).Unmarked = true
		}
		l.entry(code).Current = true
	}
	return l
}

// entry returns the entry with the ID of code, which it adds if necessary.
func (l *List) entry(code checkpoint.RunCode) *checkpoint.RunCode {
	at := slices.IndexFunc(*l, func(c checkpoint.RunCode) bool { return c.ID == code.ID })
	if at < 0 {
		at, *l = len(*l), append(*l, code)
	}
	return &(*l)[at]
}

func workflowsOf(job *functions.Job) (all List) {
	for i := 0; job != nil && i < len(job.Modules); i++ {
		m := &job.Modules[i]
		for index := 0; m.Description != nil && index < len(m.Description.Functions); index++ {
			if f := &m.Description.Functions[index]; f.Workflow != nil {
				all = append(all, checkpoint.RunCode{ID: ID(f.Type, m.Digest), Workflow: f.Type, Digest: m.Digest, Index: uint16(index), Edition: int(m.Edition())})
			}
		}
	}
	return all
}

func marks(c *checkpoint.RunCode) bool { return abi.Edition(c.Edition).KeepsCode() }

// Counted reports whether an entry is listed only for the sake of its runs. The others are those to
// which new runs are added, so counting costs an ordinary run nothing.
func Counted(c checkpoint.RunCode) bool { return !c.Current || !marks(&c) }

// Of returns the entry of a run. It returns nil if the run is on the current code, and that is not
// listed. A run without a journal starts on the current code.
func (l List) Of(name functions.TypeName, run *workflow.Run) *checkpoint.RunCode {
	for i := 0; i < len(l) && run.Entries > 0; i++ {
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
// A finished run needs its code until it expires, because it still answers queries.
func (l List) InUse(now int64) (used List) {
	for _, c := range l {
		if !Counted(c) || c.Runs != 0 || c.Until > now {
			used = append(used, c)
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
