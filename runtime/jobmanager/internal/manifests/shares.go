package manifests

import (
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// layout divides the key groups of an attempt into shares. Each is compacted by one TaskManager.
type layout struct {
	shares  []share
	written map[string]checkpoint.GroupSet // by TaskManager, the key groups of its tasks
	holders map[checkpoint.GroupSet][]int  // cache of sharesOf
}

type share struct {
	worker string
	groups checkpoint.GroupSet // empty means all
}

// newLayout gives each TaskManager the key groups of its tasks. One of an older release cannot
// restrict a compaction to key groups, so the others take its groups. If there are no others, the
// first compacts the whole job.
func newLayout(workers map[string][]int, keyGroups int, ranged func(worker string) bool) layout {
	l := layout{written: map[string]checkpoint.GroupSet{}, holders: map[checkpoint.GroupSet][]int{}}
	names, parallelism := slices.Sorted(maps.Keys(workers)), 0
	older := slices.DeleteFunc(slices.Clone(names), ranged)
	if len(names) == 1 || len(older) == len(names) {
		l.shares = []share{{worker: names[0]}}
		return l
	}
	for _, tasks := range workers {
		parallelism += len(tasks)
	}
	for _, name := range names {
		for _, task := range workers[name] {
			l.written[name] = checkpoint.UnionOf(l.written[name], checkpoint.GroupRange(functions.Range(task, keyGroups, parallelism)))
		}
		if !slices.Contains(older, name) {
			l.shares = append(l.shares, share{name, l.written[name]})
		}
	}
	for i, name := range older {
		s := &l.shares[i%len(l.shares)]
		s.groups = checkpoint.UnionOf(s.groups, l.written[name])
	}
	return l
}

// sharesOf returns the shares of which a file may hold key groups.
func (l *layout) sharesOf(ref checkpoint.FileRef) []int {
	found, ok := l.holders[ref.Groups]
	if !ok {
		for i, s := range l.shares {
			if ref.Groups.IsZero() || s.groups.IsZero() || s.groups.Common(ref.Groups) > 0 {
				found = append(found, i)
			}
		}
		l.holders[ref.Groups] = found
	}
	return found
}

// divide returns the files of each share, for decisions only: a file of several shares has its size
// divided among them. The caller must not change the result.
func (l *layout) divide(refs []checkpoint.FileRef) [][]checkpoint.FileRef {
	if len(l.shares) == 1 {
		return [][]checkpoint.FileRef{refs}
	}
	divided := make([][]checkpoint.FileRef, len(l.shares))
	for _, ref := range refs {
		holders := l.sharesOf(ref)
		n := int64(max(len(holders), 1))
		ref.Length, ref.Rest = ref.Length/n, ref.Rest/n
		for _, i := range holders {
			divided[i] = append(divided[i], ref)
		}
	}
	return divided
}

// connected returns a share and those that the files link to it, directly or not, in order. Files
// span several shares after a rescale or a move.
func (l *layout) connected(first int, refs []checkpoint.FileRef) []int {
	found := map[int]bool{first: true}
	for before := 0; before < len(found); {
		before = len(found)
		for _, ref := range refs {
			if holders := l.sharesOf(ref); slices.ContainsFunc(holders, func(i int) bool { return found[i] }) {
				for _, i := range holders {
					found[i] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// filesOf returns the files that may hold key groups of any of the shares.
func (l *layout) filesOf(refs []checkpoint.FileRef, shares ...int) (found []checkpoint.FileRef) {
	for _, ref := range refs {
		if overlap(l.sharesOf(ref), shares) {
			found = append(found, ref)
		}
	}
	return found
}

func overlap(a, b []int) bool {
	return slices.ContainsFunc(a, func(i int) bool { return slices.Contains(b, i) })
}
