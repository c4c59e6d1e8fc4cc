package kafkaio

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// target is the lane's output to one topic.
type target struct {
	t     *topic
	limit int        // of a batch, in bytes
	split int        // lower limit after the broker rejected a batch; 0 is none
	parts []*outPart // by partition
}

// outPart is the lane's output to one partition.
type outPart struct {
	partitionKey
	sequences [maxHands]int32        // of the next batch of each hand
	batches   []*recordbatch.Builder // of the current outbox
	sent      int                    // how many of them are acknowledged
}

// stage builds the batches of an outbox and its marker.
func (l *Lane) stage(ctx context.Context, number uint64, outbox [][]byte) error {
	for _, p := range l.staged {
		l.recycle(p)
	}
	l.staged = l.staged[:0]
	there, index := l.there[number], int32(0)
	var to *target
	for _, b := range outbox {
		for r, err := range router.EgressRecords(b) {
			if err != nil {
				return err
			}
			if to == nil || to.t.Name != string(r.Topic) {
				t, err := l.e.destination(ctx, r, int(index))
				if err != nil {
					return err
				}
				to = l.target(t)
			}
			p := to.parts[l.partition(to.t, r, number)]
			if len(there) == 0 || !there[p.partitionKey] {
				l.put(p, r, index, to.limit)
			}
			index++
		}
	}
	marker, key := l.markers.record(number), l.markers.partition()
	l.put(l.outputs(key.topic, int(key.id)+1).parts[key.id], &marker, index, recordbatch.TargetSize)
	for _, p := range l.staged {
		codec := ""
		if t := l.e.known(p.topic); t != nil {
			codec = t.codec
		}
		for _, b := range p.batches {
			b.Finish(l.e.compressors[codec], recordbatch.AttrTransactional)
		}
	}
	return nil
}

// destination returns a record's topic. index identifies the record if the topic is refused.
func (e *Egress) destination(ctx context.Context, r *router.EgressRecord, index int) (*topic, error) {
	t, err := e.topic(ctx, r.Topic)
	switch {
	case err == nil:
		return t, nil
	case errors.Is(err, router.ErrUnknownTopic), errors.Is(err, kerr.TopicAuthorizationFailed):
		return nil, &router.Refused{Record: index, Topic: string(r.Topic), Err: err}
	}
	return nil, fmt.Errorf("look up topic %s: %w", r.Topic, err) // not the record's fault
}

// topic returns a topic's metadata. It waits for an unknown one, since a starting broker knows few.
func (e *Egress) topic(ctx context.Context, name []byte) (*topic, error) {
	if m := e.topics.Load(); m != nil {
		if t := m.of(name); t != nil {
			return t, nil
		}
	}
	e.want(string(name))
	for n, missing := 1, 0; missing < unknownTries; n++ {
		err := e.look(ctx)
		if err != nil && !kconn.Retriable(err) {
			return nil, err
		}
		if t := e.known(string(name)); t != nil {
			return t, nil
		}
		if err = errors.Join(err, e.unsure(string(name))); err == nil { // only conclusive responses count
			missing++
		} else if n == stuckTries {
			e.cfg.Log.Warn("records are waiting for a topic or partition leader", "topic", string(name), "err", err)
		}
		if err := kconn.Pause(ctx, n); err != nil {
			return nil, err
		}
	}
	if err := e.denied(string(name)); err != nil {
		return nil, err
	}
	return nil, router.ErrUnknownTopic
}

func (l *Lane) partition(t *topic, r *router.EgressRecord, number uint64) int32 {
	if r.Key == nil {
		return lanePartition(l.id, number, len(t.Leaders))
	}
	return keyPartition(r.Key, len(t.Leaders))
}

// target returns the lane's output to a topic, updated with t.
func (l *Lane) target(t *topic) *target {
	to := l.outputs(t.Name, len(t.Leaders))
	to.t, to.limit = t, min(t.maxBytes, recordbatch.TargetSize)
	if to.split > 0 {
		to.limit = min(to.limit, to.split)
	}
	return to
}

// outputs returns the lane's output to a topic, with at least this many partitions.
func (l *Lane) outputs(topic string, partitions int) *target {
	to := l.targets[topic]
	if to == nil {
		to = &target{}
		l.targets[topic] = to
	}
	for id := len(to.parts); id < partitions; id++ {
		to.parts = append(to.parts, &outPart{partitionKey: partitionKey{topic, int32(id)}})
	}
	return to
}

func (l *Lane) put(p *outPart, r *router.EgressRecord, index int32, limit int) {
	if len(p.batches) > 0 && p.batches[len(p.batches)-1].Add(r, index, limit) {
		return
	}
	if len(p.batches) == 0 {
		l.staged = append(l.staged, p)
	}
	b, ok := l.pool.Get().(*recordbatch.Builder)
	if !ok {
		b = &recordbatch.Builder{}
	}
	b.Reset()
	b.Add(r, index, limit)
	p.batches = append(p.batches, b)
}

// recycle pools a partition's batches for the next outbox. One or two GC cycles free any excess.
func (l *Lane) recycle(p *outPart) {
	for i, b := range p.batches {
		if p.batches[i] = nil; !b.Shared {
			l.pool.Put(b)
		}
	}
	p.batches, p.sent = p.batches[:0], 0
}
