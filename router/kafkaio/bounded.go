package kafkaio

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// nothing is the Position.End of a partition that was empty at its bound. 0 would mean unbounded.
const nothing = -1

// bounds tracks the progress of a bounded ingress, guarded by Ingress.mu. The ingress reads only
// the partitions that a topic had when it was first discovered.
type bounds struct {
	topics map[string]bool // topics whose partitions are known
	all    bool            // topics includes every named topic
	open   int             // partitions of this task that Poll has not finished
}

// limit returns the exclusive end offset of s.
func (s *source) limit() int64 {
	switch end := s.start.End; {
	case end > 0:
		return end
	case end == nothing:
		return 0
	}
	return math.MaxInt64
}

// Done implements router.Ingress.
func (i *Ingress) Done() bool {
	if i.cfg.Ingress.Bounded == nil {
		return false
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.settled && i.bounds.all && i.bounds.open == 0 && len(i.finder.resume) == 0
}

// closed reports whether a new partition of a topic is too late for a bounded ingress.
func (i *Ingress) closed(topic string) bool {
	if i.cfg.Ingress.Bounded == nil || !i.finder.started {
		return false
	}
	return i.bounds.topics[topic] || i.rules[i.rules.match(topic)].pattern != nil
}

// ends resolves missing end offsets into finder.ends. It returns an error if any stays unknown.
func (i *Ingress) ends(ctx context.Context, found []partitionKey) error {
	i.finder.ends = nil
	bound := i.cfg.Ingress.Bounded
	if bound == nil {
		return nil
	}
	var endless []partitionKey
	var topics []string
	for _, key := range found {
		if src := i.sources[key]; src == nil || src.start.End == 0 {
			endless = append(endless, key)
			if !slices.Contains(topics, key.topic) {
				topics = append(topics, key.topic)
			}
		}
	}
	if len(topics) == 0 {
		return nil
	}
	var err error
	switch bound.Type {
	case "latest":
		// Not the last stable offset, which would omit records after an open transaction.
		i.finder.ends, err = listed(i.adm.ListEndOffsets(ctx, topics...))
	case "timestamp":
		i.finder.ends, err = listed(i.adm.ListOffsetsAfterMilli(ctx, bound.Time.UnixMilli(), topics...))
	default:
		err = fmt.Errorf("%w: bounded type %q", router.ErrStart, bound.Type)
	}
	for _, key := range endless {
		if _, ok := i.finder.ends[key]; !ok {
			return unanswered("end", key, err)
		}
	}
	return nil
}

// bind sets a partition's end, if unset, before its first fetch. The caller holds mu.
func (i *Ingress) bind(src *source) {
	if i.cfg.Ingress.Bounded == nil {
		return
	}
	if src.start.End == 0 {
		if src.start.End = i.finder.ends[src.key()]; src.start.End == 0 {
			src.start.End = nothing
		}
	}
	if src.at.offset < src.limit() {
		i.bounds.open++
	}
}

// know records the topics that a discovery round has seen. The caller holds mu.
func (i *Ingress) know(topics map[string]kconn.TopicMetadata) {
	for name, t := range topics {
		if i.rules.match(name) >= 0 && t.Err == nil && !t.Internal && len(t.Leaders) > 0 {
			i.bounds.topics[name] = true
		}
	}
	i.bounds.all = !slices.ContainsFunc(i.rules, func(r rule) bool { return r.pattern == nil && !i.bounds.topics[r.topic] })
}

func (i *Ingress) finish() {
	i.mu.Lock()
	i.bounds.open--
	i.mu.Unlock()
}
