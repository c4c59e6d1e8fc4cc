package kafkaio

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// stuckTries is the consecutive failure at which a stalled partition is logged. That is after about
// 4 s, when a restart or leader election should have finished.
const stuckTries = 14

var errSilent = errors.New("the produce response omits the partition")

// settle handles a flight's response. Acknowledged batches leave their queues; others stay first.
func (s *sender) settle(f *flight, req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse, err error) {
	s.mu.Lock()
	defer s.unlock()
	delete(s.busy, f.leader)
	token(s.wake)
	if s.closed {
		return
	}
	if err == nil {
		at := 0
		for n := range resp.Topics {
			rt := &resp.Topics[n]
			name := answered(req, rt)
			for m := range rt.Partitions {
				if at = f.find(at, name, rt.Partitions[m].Partition); at < 0 {
					at = 0
					continue
				}
				s.judge(&f.cargo[at], &rt.Partitions[m])
			}
		}
	} else {
		err = s.e.requests.noResponse(f.bytes, err)
	}
	for n := range f.cargo {
		c := &f.cargo[n]
		if c.part.flying {
			if err == nil {
				err = errSilent
			}
			c.b.Detach()
			c.b.unsure = c.b.unsure || !neverSent(err)
			s.delay(c.part, err)
		}
		s.enqueue(c.part)
	}
}

// find returns the index of a partition's batch in flight, or -1. Responses are usually in order.
func (f *flight) find(at int, topic string, id int32) int {
	for n := range f.cargo {
		i := (at + n) % len(f.cargo)
		if p := f.cargo[i].part; p.flying && p.id == id && p.topic.name == topic {
			return i
		}
	}
	return -1
}

// judge handles the response for one batch.
func (s *sender) judge(c *cargo, rp *kmsg.ProduceResponseTopicPartition) {
	p, err := c.part, c.b.HandleResponse(rp.ErrorCode)
	p.flying = false
	if err == nil || errors.Is(err, kerr.DuplicateSequenceNumber) {
		s.passed(c)
		return
	}
	missing := errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
	if missing {
		p.unknown++
	} else {
		p.unknown = 0
	}
	unwritten := disowned(err) || tooLarge(err)
	renumbered := unwritten || s.e.cfg.Embedded && errors.Is(err, kerr.UnknownServerError)
	c.b.unsure = c.b.unsure || !unwritten
	switch {
	case renumbered && s.abandonUnsure(p): // the retry would have another epoch or sequence
	case disowned(err):
		s.renounce(p)
		s.delay(p, err)
	case tooLarge(err) && c.b.Count > 1:
		limit := c.b.Size() / 2
		p.topic.limit = min(p.topic.limit, limit)
		p.queue = append(c.b.split(limit, s.parcel), p.queue[1:]...)
		s.give(c.b)
	case missing && p.unknown >= unknownTries:
		s.reject(c, rp, fmt.Errorf("%w: %w", router.ErrUnknownTopic, err))
	case p.refusal.tolerates(err, s.e.refusalGrace):
		s.delay(p, err)
	case refused(err):
		s.reject(c, rp, err)
	case kconn.IsAuth(err):
		s.reject(c, rp, kconn.AuthError(err))
	case kconn.Retriable(err) || p.failures < transactTries:
		if s.e.cfg.Embedded && errors.Is(err, kerr.UnknownServerError) {
			s.renounce(p) // the write failed, as on a full disk, but a retry would count as a duplicate
		}
		s.delay(p, err)
	default:
		s.reject(c, rp, err)
	}
}

// passed removes an acknowledged batch from its queue.
func (s *sender) passed(c *cargo) {
	p := c.part
	if p.failures >= stuckTries {
		s.e.cfg.Log.Info("writes to the partition resumed", "topic", p.topic.name, "partition", p.id)
	}
	s.resetFailures(p)
	p.sequence = (p.sequence + c.b.Count) & math.MaxInt32 // as brokers wrap it
	c.b.eachShare(func(out *outgoing, from, to int32) {
		if out.open -= int(to - from); out.open == 0 {
			s.end(out, nil)
		}
	})
	p.pop()
	s.give(c.b)
}

func (s *sender) resetFailures(p *sendPart) {
	if p.failures >= delayTries {
		s.e.delays.clear(p)
	}
	p.failures, p.unknown, p.refusal = 0, 0, refusalClock{}
}

// pop removes the first batch from the queue, and keeps the backing array.
func (p *sendPart) pop() {
	n := copy(p.queue, p.queue[1:])
	p.queue[n] = nil
	p.queue = p.queue[:n]
}

// delay schedules a retry of the batch, after a metadata refresh because leaders may have moved.
func (s *sender) delay(p *sendPart, err error) {
	p.flying = false
	p.failures++
	p.after = time.Now().Add(kconn.Backoff(p.failures))
	p.stale, s.stale = true, true
	if p.failures >= delayTries {
		s.e.delays.set(p, fmt.Errorf("cannot write to %s[%d]: %w", p.topic.name, p.id, err))
	}
	if p.failures == stuckTries {
		s.e.cfg.Log.Warn("records are waiting for a partition", "topic", p.topic.name, "partition", p.id, "err", err)
	}
}

// reject drops a permanently refused batch, and fails the Sends that have records in it.
func (s *sender) reject(c *cargo, rp *kmsg.ProduceResponseTopicPartition, err error) {
	p, named := c.part, int32(-1)
	for _, e := range rp.ErrorRecords {
		if named < 0 && e.RelativeOffset >= 0 && e.RelativeOffset < c.b.Count {
			named = e.RelativeOffset
			if e.ErrorMessage != nil {
				err = fmt.Errorf("%w: %s", err, *e.ErrorMessage)
			}
		}
	}
	c.b.eachShare(func(out *outgoing, from, to int32) {
		at := from
		if named >= from && named < to {
			at = named
		}
		s.refuse(out, c.b.Index[at], to-from, p.topic.name, err)
	})
	s.forsake(p)
	p.pop()
	s.give(c.b)
}

// forsake prepares a partition to continue after a dropped batch. An earlier try may be in the log,
// so the next batch must not reuse its sequence, or the broker would discard it as a duplicate.
func (s *sender) forsake(p *sendPart) {
	tried := p.failures > 0
	if s.resetFailures(p); tried {
		s.renounce(p)
	}
}

// renounce restarts a partition's sequence under a later epoch of the same producer, so that the
// broker rejects any requests of the old epoch that are still in flight.
func (s *sender) renounce(p *sendPart) {
	if p.who == s.who && s.who != recordbatch.NoProducer {
		s.who.Epoch++
	}
	if s.who.Epoch == math.MaxInt16 || p.failures >= transactTries {
		s.who = recordbatch.NoProducer
	}
	p.who, p.sequence = s.who, 0
}

// disowned reports whether the broker has lost the producer's ID or sequence, through log
// truncation or expiry.
func disowned(err error) bool {
	for _, e := range []error{
		kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidProducerEpoch, kerr.ProducerFenced,
		kerr.InvalidProducerIDMapping, kerr.InvalidTxnState,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}
