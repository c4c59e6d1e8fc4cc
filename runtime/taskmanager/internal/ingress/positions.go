package ingress

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// timeDependent reports whether the ingress's start or end offsets depend on when they are resolved.
// A new ingress that creates topics counts too, so that they exist when the deployment returns.
func (in *Source) timeDependent() bool {
	start := in.spec.Start.Type
	creates := slices.ContainsFunc(in.spec.Topics, func(t functions.IngressTopic) bool { return t.Create > 0 })
	return in.spec.Bounded != nil || !in.started && (creates || start != "" && start != "earliest")
}

// TimeDependent returns the ID of a source whose offsets depend on when they are resolved, or "".
func (rd *Reader) TimeDependent() (id string) {
	for i := range rd.Sources {
		if in := &rd.Sources[i]; in.timeDependent() {
			id = in.spec.ID
		}
	}
	return id
}

// Unresolved returns, for a snapshot, the ID of a time-dependent source whose offsets are not
// resolved yet, or "". The job is not reported as running until a checkpoint has no such source.
func (rd *Reader) Unresolved() (id string) {
	for i := range rd.Sources {
		if in := &rd.Sources[i]; !in.resolved && in.timeDependent() {
			in.missed, id = true, in.spec.ID
		}
	}
	return id
}

// CheckStarts marks the epoch as changed when a source resolves its start offsets. Until a
// checkpoint holds them, a recovery would resolve "latest" again and skip records. It reports
// whether the job is waiting for that checkpoint.
func (rd *Reader) CheckStarts() (awaited bool) {
	for i := range rd.Sources {
		in := &rd.Sources[i]
		if in.resolved {
			continue
		}
		if _, in.resolved = in.Ingress.Positions(); in.resolved { // even with no partition: later ones start at offset 0
			rd.Scope.Changed()
			awaited = awaited || in.missed
		}
	}
	return awaited
}

// Done reports whether there are sources and all have reached their end.
func (rd *Reader) Done() bool {
	unfinished := rd.Sources.first(func(in *Source) bool { return !in.Ingress.Done() })
	return unfinished == nil && len(rd.Sources) > 0 && !rd.Replayer.Holds
}

// CheckEnd marks the epoch as changed when the sources end, so that a checkpoint reports the end
// even if it brought no record.
func (rd *Reader) CheckEnd() {
	if !rd.done && rd.Done() {
		rd.done = true
		rd.Scope.Changed()
	}
}

// Positions returns where each partition resumes. unsettled lists the sources with an unresolved
// start offset, and settled lists the resolved ones that have no partition in this task.
func (rd *Reader) Positions() (all []router.Position, unsettled, settled []string) {
	for i := range rd.Sources {
		started, whole := rd.Sources[i].Ingress.Positions()
		if whole = whole || rd.Sources[i].started; !whole {
			unsettled = append(unsettled, rd.Sources[i].spec.ID)
		} else if len(started) == 0 {
			settled = append(settled, rd.Sources[i].spec.ID)
		}
		for _, p := range started {
			if consumed, ok := rd.Sources[i].consumed[p.Partition]; ok {
				p = consumed
			}
			p.RepeatsBefore = rd.Sources[i].repeatsBefore(&p, p.Offset)
			all = append(all, p)
		}
	}
	return all, unsettled, settled
}

// Committed tells each source which of its positions a checkpoint has committed. Any goroutine may
// call it.
func (rd *Reader) Committed(positions []router.Position) {
	for i := range rd.Sources {
		var own []router.Position
		for _, p := range positions {
			if p.Ingress == rd.Sources[i].spec.ID {
				own = append(own, p)
			}
		}
		if len(own) > 0 {
			rd.Sources[i].Ingress.Committed(own)
		}
	}
}

// offset returns the next offset of a partition, or -1 if the task does not read it.
func (in *Source) offset(of router.Partition) int64 {
	if p, ok := in.consumed[of]; ok {
		return p.Offset
	}
	started, _ := in.Ingress.Positions()
	if i := slices.IndexFunc(started, func(p router.Position) bool { return p.Partition == of }); i >= 0 {
		return started[i].Offset
	}
	return -1
}
