// Package positions compares a job's stored positions with the logs of its sources, and resolves an
// operator's choice of new ones. See [Table].
package positions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// OtherCluster is the problem of a position that only a move can replace.
const OtherCluster = "the address leads to another Kafka cluster"

// maxProblems limits the partitions that an error lists.
const maxProblems = 20

// Read returns the positions at which the Kafka ingresses of job resume from m, by ingress. carry is
// that of job's version.
func Read(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest, job *functions.Job, carry offsets.Carry) (map[string][]router.Position, error) {
	stored, err := offsets.ReadStored(ctx, storage, m)
	if err != nil {
		return nil, fmt.Errorf("read the positions in checkpoint %d: %w", m.Number, err)
	}
	all, kafka := carry.Restore(job, stored.Live, stored.Retired).Positions, map[string][]router.Position{}
	for i := range job.Ingresses {
		if in := &job.Ingresses[i]; in.Kafka() {
			kafka[in.ID] = slices.DeleteFunc(all[in.ID], func(p router.Position) bool { return !offsets.Reads(in, p.Topic) })
		}
	}
	return kafka, nil
}

// Table has a sorted entry for each partition that has a position or a log.
type Table []*entry

type entry struct {
	offsetplan.Row
	old     *router.Position
	log     *router.Log
	dropped bool // the topic that replaces the old one lacks the partition

	repeatsBefore int64 // see MarkRepeats
}

type stream struct{ ingress, topic string }

func (e *entry) stream() stream { return stream{e.Ingress, e.Topic} }

// sameLog reports whether a position can be an offset in a log of the same name.
func sameLog(p *router.Position, log *router.Log) bool {
	if p.Cluster != log.Cluster && p.Cluster != "" && log.Cluster != "" {
		return false
	}
	return p.TopicID == log.TopicID || p.TopicID == [16]byte{} || log.TopicID == [16]byte{}
}

// positionIn returns the position at an offset of a log.
func positionIn(log *router.Log, offset int64) router.Position {
	return router.Position{Partition: log.Partition, Cluster: log.Cluster, TopicID: log.TopicID, Offset: offset, LeaderEpoch: -1}
}

// Compare pairs positions and logs by ingress, topic and partition.
func Compare(old []router.Position, logs []router.Log) Table {
	entries := map[router.Partition]*entry{}
	at := func(p router.Partition) *entry {
		if entries[p] == nil {
			entries[p] = &entry{Row: offsetplan.Row{Ingress: p.Ingress, Topic: p.Topic, Partition: p.ID}}
		}
		return entries[p]
	}
	for _, p := range old {
		at(p.Partition).old = &p
	}
	for _, log := range logs {
		at(log.Partition).log = &log
	}
	replaced := map[stream]bool{}
	for _, e := range entries {
		if e.old != nil && e.log != nil && !sameLog(e.old, e.log) {
			replaced[e.stream()] = true
		}
	}
	for _, e := range entries {
		e.Replaced = replaced[e.stream()]
		e.describe()
	}
	return slices.SortedFunc(maps.Values(entries), func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.Ingress, b.Ingress), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

func (e *entry) describe() {
	if e.old != nil {
		e.Position = &e.old.Offset
	}
	if e.log == nil {
		e.Problem = "the partition does not exist"
		return
	}
	e.Start, e.End = &e.log.Start, &e.log.End
	switch {
	case e.old != nil && e.old.Cluster != e.log.Cluster && e.old.Cluster != "" && e.log.Cluster != "":
		e.Problem = OtherCluster
	case e.Replaced:
		e.Problem = "the topic was re-created"
	case e.old == nil:
	case e.old.Offset < e.log.Start:
		e.Problem = "unread records were deleted"
	case e.old.Offset > e.log.End:
		e.Problem = "the log ends before the position"
	default:
		e.Lag = new(e.log.End - e.old.Offset)
	}
}

// AcrossClusters declares that no position belongs to a log, whatever their names. The positions
// without a log are dropped.
func (t Table) AcrossClusters() Table {
	for _, e := range t {
		e.Replaced, e.dropped, e.Problem, e.Lag = true, e.log == nil, "", nil
	}
	return t
}

// Choose gives the selected partitions their new offsets. Its error lists those without a valid one.
func (t Table) Choose(c Choice, selected func(*offsetplan.Row) bool) error {
	var problems []string
	named, changed, count := map[string]bool{}, map[stream]bool{}, 0
	for _, e := range t {
		if !selected(&e.Row) || e.Replaced && e.log == nil {
			continue
		}
		named[e.Name()], changed[e.stream()] = true, true
		count++
		if err := e.choose(c); err != nil {
			problems = append(problems, fmt.Sprintf("%s of ingress %s: %v", e.Name(), e.Ingress, err))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Offsets)) {
		if !named[name] {
			problems = append(problems, name+": there is no such partition among those selected")
		}
	}
	for _, e := range t { // an ingress cannot read two topics of one name
		if !e.Replaced || !changed[e.stream()] {
			continue
		}
		e.dropped = e.log == nil
		if !e.dropped && !selected(&e.Row) {
			problems = append(problems, fmt.Sprintf("%s of ingress %s: the topic was re-created, so all its partitions need an offset", e.Name(), e.Ingress))
		}
	}
	switch {
	case c.Offset != nil && count > 1:
		return fmt.Errorf("one offset cannot apply to %d partitions; select one, or list them like %s=%d", count, t[0].Name(), *c.Offset)
	case len(problems) > maxProblems:
		problems = append(problems[:maxProblems], fmt.Sprintf("and %d more", len(problems)-maxProblems))
	case len(problems) == 0:
		return nil
	}
	return errors.New(strings.Join(problems, "\n"))
}

func (e *entry) choose(c Choice) error {
	if e.log == nil {
		return errors.New("it does not exist; create it, or remove the topic from module.yaml")
	}
	offset, err := c.in(e.log, e.Name())
	if err != nil {
		return err
	}
	e.New = &offset
	if !e.Replaced {
		from := *cmp.Or(e.Position, e.Start)
		e.Skipped, e.Repeated = max(offset-from, 0), max(min(from, e.log.End)-offset, 0)
	}
	return nil
}

// Rows describes all partitions.
func (t Table) Rows() []offsetplan.Row {
	rows := make([]offsetplan.Row, len(t))
	for i, e := range t {
		rows[i] = e.Row
	}
	return rows
}

// Changed returns the entries that Choose has changed.
func (t Table) Changed() Table {
	return slices.DeleteFunc(slices.Clone(t), func(e *entry) bool { return e.New == nil && !e.dropped })
}

// Positions returns where each partition resumes. A watermark never moves back, so it stays.
func (t Table) Positions() (all []router.Position) {
	for _, e := range t {
		switch {
		case e.New != nil:
			p := positionIn(e.log, *e.New)
			if e.old != nil {
				p.OnTimeFrom = e.old.OnTimeFrom
			}
			if e.old != nil && !e.Replaced {
				p.End, p.RepeatsBefore = e.old.End, min(e.old.RepeatsBefore, e.log.End)
			}
			p.RepeatsBefore = max(p.RepeatsBefore, e.repeatsBefore)
			all = append(all, p)
		case e.old != nil && !e.dropped:
			all = append(all, *e.old)
		}
	}
	return all
}

// MarkRepeats makes Positions record which records may repeat. That follows a position through
// deployments, so their calls are held even if another ingress reads them, or reads them much later.
func (t Table) MarkRepeats() {
	for _, e := range t {
		if e.Replaced && e.MayRepeat() {
			e.repeatsBefore = e.log.End
		} else if e.MayRepeat() {
			e.repeatsBefore = *e.New + e.Repeated
		}
	}
}

// Repeating returns the ingresses that may read records which the job has processed.
func (t Table) Repeating() (ingresses []string) {
	for _, e := range t {
		if e.MayRepeat() {
			ingresses = append(ingresses, e.Ingress)
		}
	}
	return slices.Compact(ingresses)
}
