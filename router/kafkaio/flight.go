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
	// floodRecords in one request are a flood, which goes on while 50 000 records come in a second: so many come in floodLinger.
	floodRecords = 256
	// floodLinger is how long after such a request the next one to its leader leaves, unless a partition has a second batch: linger.ms of Kafka's own
	// producer. It spares requests to a broker nearby; what scenario throughput gains by it was less than its noise.
	floodLinger = 5 * time.Millisecond
	// sharedLinger is how long a request that could leave waits for the records of other tasks, whose fetches come back at about the same time. At 10 000
	// records a second that halves the requests of two tasks, and takes a millisecond off their latency: make bench-peers.
	sharedLinger = 200 * time.Microsecond
)

// flight is one produce request of the sender: the next batch of some partitions, to the leader of all of them.
type flight struct {
	leader  int32
	bytes   int
	records int
	cargo   []cargo
}

// cargo is one batch of a flight. Nobody else touches the batch until the flight is settled.
type cargo struct {
	part     *sendPart
	b        *parcel
	in       *topic
	who      recordbatch.Producer
	sequence int32
}

// plan is what there is to do at one moment.
type plan struct {
	flights  []*flight
	identify bool // a partition needs a producer id, and there is none
	look     bool
	wait     time.Duration // until there may be more to do; 0 is until somebody says so
}

// run sends until ctx is done, and joins what it started. It fails only when the cluster refuses this identity.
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

// rest waits until there is something to do; it returns false when ctx is done.
func (s *sender) rest(ctx context.Context, p *plan) bool {
	var later <-chan time.Time
	if p.wait > 0 {
		t := time.NewTimer(p.wait)
		defer t.Stop()
		later = t.C
		if s.e.cfg.Shared && p.wait <= sharedLinger && len(p.flights) == 0 { // these would wait for its processor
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

// nap holds its thread. The timers of a process that has nothing else to do take a millisecond at least, the unit of epoll_wait.
func nap(d time.Duration) {
	limit := unix.NsecToTimeval(int64(d))
	_, _ = unix.Select(0, nil, nil, nil, &limit) // what a signal cuts off is left to the timer
}

// linger says until when the leaders of ready partitions gather.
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

// plan takes what can be sent. What it gives to a flight is ready no more, and the leader is busy, until settle.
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
		s.refresh(t) // makes more partitions ready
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

// load puts the next batch of a partition into the flight to its leader. It returns false when that one is full.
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

// fly makes one request.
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

// answered is the name of an answer's topic, which later protocol versions give by its id.
func answered(req *kmsg.ProduceRequest, rt *kmsg.ProduceResponseTopic) string {
	for n := range req.Topics {
		if t := &req.Topics[n]; rt.Topic != "" && t.Topic == rt.Topic || rt.Topic == "" && t.TopicID == rt.TopicID {
			return t.Topic
		}
	}
	return ""
}

// identify makes the sender a producer, however long that takes.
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

// look asks for leaders and topics. Partitions that wait for it go on in any case: they have their own pace.
func (s *sender) look(ctx context.Context) {
	err := s.e.look(ctx) // the connections' watch tells of an outage, and Run of a refused identity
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

// lost is a topic whose records wait for what is not found, or empty. It counts the answered looks that did not find it, and
// gives the records up when there is no hope.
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

// giveUp fails what waits for a topic, or for partitions that it does not have.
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
