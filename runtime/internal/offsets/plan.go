// Package offsets decides where the ingresses of a job resume after its version changes.
//
// Checkpoints store offsets by ingress ID. A user who changes an ID in module.yaml asks for a
// replay. IDs also change without the user naming them, in a rollback and when a module is deployed
// without module.yaml; offsets then carry over by cluster and topic. The JobManager calls [Plan]
// and stores the result with the version. TaskManagers apply it with [Carry.Restore].
package offsets

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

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
	History  []*functions.Job // all retained versions
	Rollback bool
	// SameCluster reports whether two different addresses lead to one Kafka cluster.
	SameCluster func(a, b functions.Cluster) bool
}

// Restart is a topic or pattern that the job has read, and now reads from the start position.
type Restart struct{ Ingress, Topic, Start string }

// Plan returns the Carry of the next version, and the topics that it reads again.
func Plan(c Change) (carry Carry, restarts []Restart) {
	next, current := inputs(c.Next), inputs(c.Current)
	automatic := c.Rollback || derived(c.Next) || derived(c.Current)
	readBefore, resumes := map[Source]bool{}, map[Source]bool{}
	for _, old := range inputs(append([]*functions.Job{c.Current}, c.History...)...) {
		previous, retained := c.Carry.find(old.Source)
		live, stays := has(current, old.Source), has(next, old.Source)
		transfer := Transfer{Source: old.Source}
		for _, in := range next {
			if !old.overlaps(in.Source) {
				continue
			}
			own := old.Ingress == in.Ingress
			switch {
			case slices.Contains(previous.To, in.Ingress) && has(current, in.Source):
				// The current version may not have taken a checkpoint yet.
				transfer.To = append(transfer.To, in.Ingress)
			case has(current, in.Source), own && live:
			case old.spec.Cluster.Address != in.spec.Cluster.Address && !c.SameCluster(old.spec.Cluster, in.spec.Cluster):
				continue
			case automatic && (live || retained) && (own || !stays):
				transfer.To = append(transfer.To, in.Ingress)
			default:
				readBefore[in.Source] = true
				continue
			}
			resumes[in.Source] = true
		}
		if len(transfer.To) > 0 || !stays && (live || retained) {
			carry = append(carry, transfer)
		}
	}
	for _, in := range next {
		if readBefore[in.Source] && !resumes[in.Source] {
			start := cmp.Or(in.spec.Start.Type, "earliest")
			if slices.ContainsFunc(current, func(old input) bool { return old.Ingress == in.Ingress }) {
				start = "earliest" // as for any topic that is added to a running ingress
			}
			restarts = append(restarts, Restart{in.Ingress, cmp.Or(in.Topic, in.Pattern), start})
		}
	}
	return carry, restarts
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

type input struct {
	Source
	spec *functions.Ingress
}

// inputs returns the distinct sources of the jobs, each with the first ingress that has it.
func inputs(jobs ...*functions.Job) (all []input) {
	seen := map[Source]bool{}
	for _, job := range jobs {
		for i := range job.Ingresses {
			spec := &job.Ingresses[i]
			for _, t := range spec.Topics {
				if s := (Source{spec.ID, t.Topic, t.Pattern}); !seen[s] {
					seen[s], all = true, append(all, input{s, spec})
				}
			}
		}
	}
	return all
}

func has(all []input, s Source) bool {
	return slices.ContainsFunc(all, func(in input) bool { return in.Source == s })
}

func (s Source) matches(topic string) bool {
	if s.Pattern == "" {
		return s.Topic == topic
	}
	matched, _ := regexp.MatchString("^(?:"+s.Pattern+")$", topic) // validated with the job
	return matched
}

// overlaps reports whether a topic may belong to both sources. Two patterns are compared by their
// literal prefixes, which can give a false positive but no false negative.
func (s Source) overlaps(other Source) bool {
	switch {
	case s.Pattern == "":
		return other.matches(s.Topic)
	case other.Pattern == "":
		return s.matches(other.Topic)
	}
	a, b := s.prefix(), other.prefix()
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

func (s Source) prefix() (prefix string) {
	if re, err := regexp.Compile(s.Pattern); err == nil {
		prefix, _ = re.LiteralPrefix()
	}
	return prefix
}
