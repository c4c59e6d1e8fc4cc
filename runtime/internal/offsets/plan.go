// Package offsets decides where the ingresses of a job resume after its version changes.
//
// Checkpoints store offsets by ingress ID. If a user changes an ID in module.yaml, they carry over
// only with keepOffsetsOf. IDs also change without the user naming them, in a rollback and when a
// module is deployed without module.yaml; offsets then carry over by cluster and topic. The JobManager
// calls [Plan] and stores the result with the version. TaskManagers apply it with [Carry.Restore].
package offsets

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
)

// Carry lists the sources of earlier versions whose offsets a version takes over or retains.
type Carry []Transfer

// ForSavepoint returns the transfers that have a recipient as JSON, or nil if there are none.
func (c Carry) ForSavepoint() []byte {
	c = slices.DeleteFunc(slices.Clone(c), func(t Transfer) bool { return len(t.To) == 0 })
	if len(c) == 0 {
		return nil
	}
	text, _ := json.Marshal(c) // cannot fail for strings
	return text
}

// Transfer gives the offsets of a source to the ingresses in To. Offsets that no ingress takes stay
// in the checkpoints, so that a rollback finds them.
type Transfer struct {
	Source
	To []string `json:"to,omitempty"`
}

// Source is one topic or pattern of one ingress.
type Source struct {
	Ingress string `json:"ingress"`
	Topic   string `json:"topic,omitempty"`
	Pattern string `json:"pattern,omitempty"`
}

// Change describes a deploy or a rollback.
type Change struct {
	Next     *functions.Job
	Current  *functions.Job
	Carry    Carry            // that of the current version
	History  []*functions.Job // all retained versions, newest first
	Rollback bool
	// SameCluster reports whether two different addresses lead to one Kafka cluster.
	SameCluster func(a, b functions.Cluster) bool
}

// Restart is a topic or pattern that the job has read, and now reads from the start position.
type Restart struct {
	Ingress, Topic, Start string
	// Undecided has the ingresses that last read it, unless ignoreOffsetsOf names them.
	Undecided []Reader
}

// Reader is an ingress that has read the input of another.
type Reader struct {
	Ingress string
	// Obstacle says why its offsets cannot be kept, or is empty.
	Obstacle string
}

// planner holds the inputs of a change. earlier includes current, and is sorted by age.
type planner struct {
	Change
	next, current, earlier []input
	automatic              bool
}

// Plan returns the Carry of the next version, and the topics that it reads again.
func Plan(c Change) (carry Carry, restarts []Restart) {
	p := planner{
		Change: c, next: inputs(c.Next), current: inputs(c.Current), earlier: inputs(append([]*functions.Job{c.Current}, c.History...)...),
		automatic: c.Rollback || derived(c.Next) || derived(c.Current),
	}
	heirs := map[Source][]string{}
	for _, in := range p.next {
		givers := p.pendingGivers(in)
		if !slices.ContainsFunc(p.current, in.same) {
			readers := p.readers(in)
			chosen := p.givers(in, readers)
			if restart, found := p.restart(in, readers, chosen); found {
				restarts = append(restarts, restart)
			}
			givers = append(givers, slices.DeleteFunc(chosen, func(old input) bool { return p.continues(old, in) })...)
		}
		for _, old := range givers {
			if !slices.Contains(heirs[old.Source], in.Ingress) {
				heirs[old.Source] = append(heirs[old.Source], in.Ingress)
			}
		}
	}
	for _, old := range p.earlier {
		_, listed := carry.find(old.Source)
		if !listed && (len(heirs[old.Source]) > 0 || !has(p.next, old.Source) && p.stored(old)) {
			carry = append(carry, Transfer{old.Source, heirs[old.Source]})
		}
	}
	return carry, restarts
}

// pendingGivers repeats the transfers of the current version, which may not have taken a checkpoint yet.
func (p *planner) pendingGivers(in input) []input {
	return filter(p.earlier, func(old input) bool {
		previous, _ := p.Carry.find(old.Source)
		return slices.Contains(previous.To, in.Ingress) && old.overlaps(in) && slices.ContainsFunc(p.current, func(now input) bool {
			return now.Ingress == in.Ingress && now.overlaps(old) && now.overlaps(in)
		})
	})
}

// readers returns the inputs of earlier versions that may have read records which in reads.
func (p *planner) readers(in input) []input {
	return filter(p.earlier, func(old input) bool {
		switch a, b := old.spec, in.spec; {
		case !old.overlaps(in):
			return false
		case p.continues(old, in):
			return true
		case a.Settings != nil: // only the connector knows what its settings select
			return a.ID == b.ID || !has(p.next, old.Source) || maps.Equal(a.Settings.Values, b.Settings.Values)
		case a.Redis != nil:
			return a.Redis.Database == b.Redis.Database
		case a.Kafka() && (a.ID == b.ID || slices.Contains(b.KeepOffsetsOf, a.ID)): // another cluster may be a mirror
			return true
		default:
			return a.File != nil || a.Cluster.Address == b.Cluster.Address || p.SameCluster(a.Cluster, b.Cluster)
		}
	})
}

// continues reports whether in has the offsets of old without a transfer.
func (p *planner) continues(old, in input) bool { return old.Ingress == in.Ingress && old.age == 0 }

// stored reports whether checkpoints still have the offsets of an input.
func (p *planner) stored(old input) bool {
	_, retained := p.Carry.find(old.Source)
	return retained || has(p.current, old.Source)
}

// givers returns the readers at whose offsets in resumes. A reader that the user names stands for all
// readers of its topic, because Restore finds the one that has read last.
func (p *planner) givers(in input, readers []input) []input {
	givers := filter(readers, func(old input) bool { return p.continues(old, in) })
	for _, old := range readers {
		named := slices.ContainsFunc(readers, func(r input) bool {
			return slices.Contains(in.spec.KeepOffsetsOf, r.Ingress) && r.covers(old, in)
		})
		automatic := p.automatic && (in.spec.File == nil || old.Ingress == in.Ingress || old.reads == in.reads)
		if (named || automatic) && !p.continues(old, in) && !p.ignores(in, old) && p.obstacle(old, in, givers) == "" {
			givers = append(givers, old)
		}
	}
	return givers
}

// ignores reports whether the user wants in to disregard the offsets of old. The choice of a version
// applies when it is deployed, not when a rollback returns to it.
func (p *planner) ignores(in, old input) bool {
	return !p.Rollback && slices.Contains(in.spec.IgnoreOffsetsOf, old.Ingress)
}

// obstacle says why in cannot take the offsets of old in addition to those of givers, or returns "".
func (p *planner) obstacle(old, in input, givers []input) string {
	own, file := old.Ingress == in.Ingress, in.spec.File != nil
	stillReads := func(n input) bool {
		return n.Ingress == old.Ingress && (file || n.overlaps(old) && n.overlaps(in))
	}
	replaced := func(newer input) bool { return newer.Source == old.Source && newer.age < old.age }
	switch {
	case !p.stored(old) || slices.ContainsFunc(p.earlier, replaced):
		return "are no longer stored"
	case in.spec.Settings != nil && !(own && p.Rollback):
		return "cannot be taken over in this kind of ingress"
	case !own && slices.ContainsFunc(p.next, stillReads):
		return "are still in use"
	case file && (has(p.current, in.Source) || len(givers) > 0 && !givers[0].covers(old, in)):
		return "cannot be merged with those of other files"
	}
	return ""
}

// restart describes what in reads again, if anything.
func (p *planner) restart(in input, readers, givers []input) (r Restart, found bool) {
	superseded := func(old input) bool {
		return slices.ContainsFunc(readers, func(newer input) bool { return newer.age < old.age && newer.covers(old, in) })
	}
	for _, old := range readers {
		resumes := slices.ContainsFunc(givers, func(g input) bool { return g.covers(old, in) && (p.automatic || !superseded(g)) })
		if resumes || superseded(old) {
			continue
		}
		found = true
		listed := slices.ContainsFunc(r.Undecided, func(u Reader) bool { return u.Ingress == old.Ingress })
		if !listed && !p.ignores(in, old) {
			r.Undecided = append(r.Undecided, Reader{old.Ingress, p.obstacle(old, in, givers)})
		}
	}
	r.Ingress, r.Topic, r.Start = in.Ingress, cmp.Or(in.Topic, in.Pattern), cmp.Or(in.spec.Start.Type, "earliest")
	if slices.ContainsFunc(p.current, func(old input) bool { return old.Ingress == in.Ingress }) {
		r.Start = "earliest" // as for any topic that is added to a running ingress
	}
	return r, found
}

// derived reports whether the user chose none of the job's ingress IDs.
func derived(job *functions.Job) bool {
	return !slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool { return !in.DerivedID() })
}

func (c Carry) find(s Source) (Transfer, bool) {
	for _, t := range c {
		if t.Source == s {
			return t, true
		}
	}
	return Transfer{}, false
}
