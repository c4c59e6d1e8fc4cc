package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

const (
	// floodRecords in one request indicate a high rate: 50,000 records a second, over floodLinger.
	floodRecords = 256
	// floodLinger delays the next request to a leader after such a request, unless a partition has
	// a second batch. It equals the Java producer's linger.ms, and saves requests to a nearby
	// broker. Its gain in the throughput scenario was below the noise.
	floodLinger = 5 * time.Millisecond
	// sharedLinger is how long a request waits for records from other tasks, whose fetches return
	// at about the same time. At 10,000 records a second, it halves the requests of two tasks and
	// cuts their latency by 1 ms (make bench-peers).
	sharedLinger = 200 * time.Microsecond
)

// flight is one produce request: the next batch of some partitions that share a leader.
type flight struct {
	leader  int32
	bytes   int
	records int
	cargo   []cargo
}

// cargo is one batch of a flight, which has exclusive use of it until settle.
type cargo struct {
	part     *sendPart
	b        *parcel
	in       *topic
	who      recordbatch.Producer
	sequence int32
}

// plan is the work that the sender can start now.
type plan struct {
	flights  []*flight
	identify bool // a partition needs a producer ID, and there is none
	look     bool
	wait     time.Duration // until more work may be due; 0 waits for wake
}

// run sends until ctx is done, and joins its goroutines. It fails only if denied a producer ID.
func (s *sender) run(ctx context.Context) error {
	var group errgroup.Group // its members handle their errors themselves
	defer group.Wait()
	for {
		p := s.plan(time.Now())
		for _, f := range p.flights {
			group.Go(func() error { s.fly(ctx, f); return nil })
		}
		if p.look {
			group.Go(func() error { s.look(ctx); return nil })
		}
		if p.identify {
			if err := s.identify(ctx); err != nil {
				if ctx.Err() != nil {
					return nil
				}
				return err
			}
			continue
		}
		if !s.rest(ctx, &p) {
			return nil
		}
	}
}

// rest waits until there may be work. It returns false when ctx is done.
func (s *sender) rest(ctx context.Context, p *plan) bool {
	var later <-chan time.Time
	if p.wait > 0 {
		t := time.NewTimer(p.wait)
		defer t.Stop()
		later = t.C
		if s.e.cfg.Shared && p.wait <= sharedLinger && len(p.flights) == 0 { // nap would delay new flights
			nap(p.wait)
		}
	}
	select {
	case <-s.wake:
	case <-later:
	case <-ctx.Done():
		return false
	}
	return true
}

// nap blocks its thread for d. Go timers in an idle process take at least 1 ms (epoll_wait's unit).
func nap(d time.Duration) {
	limit := unix.NsecToTimeval(int64(d))
	_, _ = unix.Select(0, nil, nil, nil, &limit) // if a signal interrupts it, the timer covers the rest
}

// linger sets the linger deadlines of the leaders of ready partitions.
func (s *sender) linger(now time.Time) {
	for _, part := range s.ready {
		switch leader := part.leader(); {
		case len(part.queue) > 1:
			s.lingers[leader] = now
		case len(part.queue) == 1 && s.e.cfg.Shared && s.lingers[leader].IsZero():
			s.lingers[leader] = now.Add(sharedLinger)
		}
	}
}

// plan builds the requests that can go now. Their partitions and leaders are busy until settle.
func (s *sender) plan(now time.Time) plan {
	var p plan
	later := func(at time.Time) {
		if d := at.Sub(now); p.wait == 0 || d < p.wait {
			p.wait = d
		}
	}
	s.mu.Lock()
	defer s.unlock()
	for _, t := range s.topics {
		s.refresh(t) // may make more partitions ready
	}
	s.linger(now)
	left := s.ready[:0]
	for _, part := range s.ready {
		s.expire(part, now)
		leader := part.leader()
		switch {
		case len(part.queue) == 0:
			part.queued = false
			continue
		case leader < 0:
			s.stale = true
		case part.stale:
		case now.Before(part.after):
			later(part.after)
		case part.who == recordbatch.NoProducer && s.who == recordbatch.NoProducer:
			p.identify = true
		case s.busy[leader]:
		case now.Before(s.lingers[leader]):
			later(s.lingers[leader])
		case p.load(part, leader, s.who, s.e.requests.limit()):
			part.queued, part.flying = false, true
			continue
		}
		left = append(left, part)
	}
	clear(s.ready[len(left):])
	s.ready = left
	for _, f := range p.flights {
		s.busy[f.leader] = true
		if delete(s.lingers, f.leader); f.records >= floodRecords {
			s.lingers[f.leader] = now.Add(floodLinger)
		}
	}
	switch {
	case !s.stale || s.looking:
	case now.Before(s.lookAfter):
		later(s.lookAfter)
	default:
		s.stale, s.looking, p.look = false, true, true
	}
	return p
}

// load adds a partition's next batch to its leader's flight. It returns false if that is full.
func (p *plan) load(part *sendPart, leader int32, who recordbatch.Producer, limit int) bool {
	var f *flight
	for _, one := range p.flights {
		if one.leader == leader {
			f = one
		}
	}
	b := part.queue[0]
	if f == nil {
		f = &flight{leader: leader}
		p.flights = append(p.flights, f)
	} else if f.bytes+b.Size() > limit {
		return false
	}
	if part.who == recordbatch.NoProducer {
		part.who, part.sequence = who, 0
	}
	b.tried = true
	f.bytes += b.Size()
	f.records += int(b.Count)
	f.cargo = append(f.cargo, cargo{part, b, part.topic.seen, part.who, part.sequence})
	return true
}

func (s *sender) fly(ctx context.Context, f *flight) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, topiclog.ProduceTimeoutMillis
	for _, c := range f.cargo {
		if c.b.Bytes == nil {
			c.b.Finish(s.e.compressors[c.in.codec], 0)
		}
		c.b.Seal(c.who, c.sequence)
		topiclog.AddBatch(req, &c.in.Topic, c.part.id, c.b.Bytes)
	}
	s.e.hold()
	defer s.e.release()
	resp, err := kconn.Request[*kmsg.ProduceResponse](ctx, s.e.watch.Broker(s.e.cl, f.leader), req)
	s.settle(f, req, resp, err)
}

// answered returns the name of a response's topic. Later protocol versions send only its ID.
func answered(req *kmsg.ProduceRequest, rt *kmsg.ProduceResponseTopic) string {
	for n := range req.Topics {
		if t := &req.Topics[n]; rt.Topic != "" && t.Topic == rt.Topic || rt.Topic == "" && t.TopicID == rt.TopicID {
			return t.Topic
		}
	}
	return ""
}

// identify obtains a producer ID, and retries for as long as the error is retriable.
func (s *sender) identify(ctx context.Context) error {
	s.e.hold()
	defer s.e.release()
	for n := 1; ; n++ {
		who, err := topiclog.NewProducer(ctx, s.e.cl)
		if err == nil {
			s.mu.Lock()
			s.who = who
			s.mu.Unlock()
			return nil
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return fmt.Errorf("request a producer ID: %w", kconn.AuthError(err))
		}
	}
}

// look refreshes the metadata. Waiting partitions resume even if that fails; they back off anyway.
func (s *sender) look(ctx context.Context) {
	err := s.e.look(ctx) // the Monitor logs outages, and Run reports denied access
	s.mu.Lock()
	defer s.unlock()
	s.looking = false
	s.looks++
	for _, t := range s.topics {
		s.refresh(t)
		for _, p := range t.parts {
			p.stale = false
		}
	}
	if name := s.lost(err == nil); name == "" {
		s.looks = 0
		s.e.delays.clear(s)
	} else if s.stale = true; s.looks == stuckTries {
		s.e.delays.set(s, fmt.Errorf("topic %s is missing or has a partition without a leader", name))
		s.e.cfg.Log.Warn("records are waiting for a topic or partition leader", "topic", name, "err", errors.Join(err, s.e.unsure(name)))
	}
	s.lookAfter = time.Now().Add(kconn.Backoff(s.looks))
	token(s.wake)
}

// lost returns a topic whose records wait for a missing partition or leader, or "". It counts the
// conclusive refreshes that missed it, and fails the records after unknownTries or a denial.
func (s *sender) lost(looked bool) string {
	found := ""
	for _, t := range s.topics {
		waits, gone := len(t.parked) > 0, t.missing >= unknownTries-1
		answered := looked && s.e.unsure(t.name) == nil
		for _, p := range t.parts {
			if len(p.queue) > 0 && !p.flying && p.leader() < 0 {
				found = t.name
				waits = waits || p.absent()
			}
		}
		switch err := s.e.denied(t.name); {
		case !waits:
			t.missing = 0
		case !answered || err == nil && !gone:
			found = t.name
			if answered {
				t.missing++
			}
		default:
			if t.missing = 0; err == nil {
				err = router.ErrUnknownTopic
			}
			s.giveUp(t, err)
		}
	}
	return found
}

// giveUp fails the records that wait for an unknown topic or a nonexistent partition.
func (s *sender) giveUp(t *sendTopic, err error) {
	for _, w := range t.parked {
		s.refuse(w.out, w.index, 1, t.name, err)
	}
	t.parked = nil
	for _, p := range t.parts {
		if !p.flying && p.absent() {
			s.drop(p, err)
		}
	}
}
