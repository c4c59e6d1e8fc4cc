package kafkaio

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// Send implements router.Egress. It does not limit the records in flight: they are in the caller's
// snapshot, and the caller pauses its ingress if there are too many. Records are sent while Run is
// active, and Close fails those that are still unacknowledged.
func (e *Egress) Send(encoded []byte, done func(error)) {
	e.activity.use()
	e.sender.accept(encoded, done)
}

// sender is the at-least-once output of an egress. Send appends each record to its partition's
// batch. Each leader has at most one request in flight, with the next batch of every partition that
// it leads. Records that arrive meanwhile form the next request, which lingers if the last was
// large. So a single record leaves within sharedLinger, a high rate yields large batches, and a
// partition's batches stay in order. The producer ID, epoch and sequence only guard against
// duplicate or late writes. Pipelining would gain little, since a broker serves a connection's
// requests serially.
type sender struct {
	e    *Egress
	wake chan struct{} // capacity 1: run may have work
	pool sync.Pool     // *parcel
	once bool          // it serves SendOnce

	mu        sync.Mutex           // guards the fields below, and all topics and partitions
	who       recordbatch.Producer // for partitions that start; NoProducer until one is obtained
	topics    map[string]*sendTopic
	ready     []*sendPart         // have a batch, and no request in flight
	busy      map[int32]bool      // leaders with a request in flight
	lingers   map[int32]time.Time // by leader, the earliest time for the next request
	stale     bool                // the metadata needs a refresh
	looking   bool                // a refresh is running
	looks     int                 // consecutive refreshes that left something unknown
	lookAfter time.Time
	over      []*outgoing // finished Sends, for unlock to notify
	closed    bool
}

type sendTopic struct {
	name     string
	asOf     *topics // the metadata that seen comes from
	seen     *topic  // nil if unknown
	parts    []*sendPart
	sticky   int // partition for keyless records, until its batch is full or sent
	maxBytes int // of seen
	limit    int // of a batch, in bytes
	parked   []parked
	missing  int // consecutive refreshes that missed it while records waited
}

// parked is a record whose topic is unknown. Its bytes are valid until its Send finishes.
type parked struct {
	record []byte
	index  int32
	out    *outgoing
}

type sendPart struct {
	topic    *sendTopic
	id       int32
	who      recordbatch.Producer // NoProducer before the first batch
	sequence int32                // of the next batch
	queue    []*parcel
	flying   bool      // queue[0] is in flight
	queued   bool      // in sender.ready
	stale    bool      // waits for a metadata refresh
	failures int       // consecutive
	unknown  int       // consecutive failures with an unknown topic or partition
	after    time.Time // earliest time for the next try
	refusal  refusalClock
}

// outgoing tracks one Send.
type outgoing struct {
	done func(error)
	open int // records that are not acknowledged
	over bool
	err  error

	dropped int   // records of a SendOnce that were dropped
	cause   error // of the last of them
}

func newSender(e *Egress) *sender {
	return &sender{e: e, wake: make(chan struct{}, 1), who: recordbatch.NoProducer, topics: map[string]*sendTopic{}, busy: map[int32]bool{}, lingers: map[int32]time.Time{}}
}

// unlock releases the lock, and then calls the callbacks of finished Sends.
func (s *sender) unlock() {
	over := s.over
	s.over = nil
	s.mu.Unlock()
	for _, out := range over {
		out.done(out.err)
	}
}

// end finishes a Send, unless it has already finished.
func (s *sender) end(out *outgoing, err error) {
	if !out.over {
		out.over, out.err = true, err
		s.over = append(s.over, out)
	}
}

// refuse fails records. That ends a Send, with an error that names the record at index.
func (s *sender) refuse(out *outgoing, index, records int32, topic string, err error) {
	if out.over {
		return
	}
	if s.once {
		s.abandon(out, int(records), topic, err)
		return
	}
	err = fmt.Errorf("send record %d to %s: %w", index, topic, err)
	if refused(err) {
		err = fmt.Errorf("%w: %w", router.ErrRefused, err)
	}
	s.end(out, err)
}

func (s *sender) accept(encoded []byte, done func(error)) {
	s.submit(encoded, &outgoing{done: done, open: 1}) // the 1 keeps it open until submit has parsed everything
}

func (s *sender) submit(encoded []byte, out *outgoing) {
	s.mu.Lock()
	defer s.unlock()
	if s.closed {
		s.end(out, fmt.Errorf("send: %w", kgo.ErrClientClosed))
		return
	}
	var r router.EgressRecord
	var t *sendTopic
	was := len(s.ready)
	for index := int32(0); len(encoded) > 0; index++ {
		n, err := router.ParseEgress(encoded, &r)
		if err != nil {
			s.end(out, fmt.Errorf("send: %w", err))
			return
		}
		if t == nil || t.name != string(r.Topic) {
			t = s.topic(r.Topic)
		}
		out.open++
		if t.seen == nil {
			t.parked = append(t.parked, parked{encoded[:n], index, out})
			s.stale = true
		} else {
			s.append(t, &r, n, index, out)
		}
		encoded = encoded[n:]
	}
	if out.open--; out.open == 0 {
		s.end(out, nil)
	}
	if s.stale || len(s.ready) > was {
		token(s.wake)
	}
}

// topic returns the output to a topic, with the latest cached metadata.
func (s *sender) topic(name []byte) *sendTopic {
	t := s.topics[string(name)]
	if t == nil {
		t = &sendTopic{name: string(name)}
		s.topics[t.name] = t
		if _, declared := s.e.declared[t.name]; !declared {
			s.e.want(t.name)
		}
	}
	s.refresh(t)
	return t
}

// refresh applies new metadata to a topic, and batches the records that were parked for it.
func (s *sender) refresh(t *sendTopic) {
	all := s.e.topics.Load()
	if all == t.asOf {
		return
	}
	t.asOf, t.seen = all, all.byName[t.name]
	if t.seen == nil || len(t.seen.Leaders) == 0 {
		t.seen = nil
		return
	}
	if t.seen.maxBytes != t.maxBytes {
		t.maxBytes = t.seen.maxBytes
		t.limit = min(t.maxBytes, recordbatch.TargetSize)
	}
	for id := int32(len(t.parts)); int(id) < len(t.seen.Leaders); id++ {
		t.parts = append(t.parts, &sendPart{topic: t, id: id, who: recordbatch.NoProducer})
	}
	t.sticky %= len(t.seen.Leaders)
	waited := t.parked
	t.parked = nil
	var r router.EgressRecord
	for _, w := range waited {
		if w.out.over { // the caller owns its bytes again
			continue
		}
		if n, err := router.ParseEgress(w.record, &r); err != nil {
			s.end(w.out, fmt.Errorf("send: %w", err))
		} else {
			s.append(t, &r, n, w.index, w.out)
		}
	}
}

// append adds a record to its partition's batch. size is its encoded size.
func (s *sender) append(t *sendTopic, r *router.EgressRecord, size int, index int32, out *outgoing) {
	if size > kconn.MaxRequestBytes && size > t.maxBytes {
		s.refuse(out, index, 1, t.name, fmt.Errorf("%w: the limit is %d bytes and the record has %d", router.ErrTooLarge, t.maxBytes, size))
		return
	}
	p := t.part(r, size)
	b := p.open()
	if b == nil || !b.Add(r, index, t.limit) {
		b = s.parcel()
		b.Add(r, index, t.limit)
		p.queue = append(p.queue, b)
		if len(p.queue) > 1 && !p.flying {
			token(s.wake) // a full batch does not linger
		}
	}
	b.share(out)
	s.enqueue(p)
}

func (t *sendTopic) part(r *router.EgressRecord, size int) *sendPart {
	leaders := t.seen.Leaders
	if r.Key != nil {
		return t.parts[keyPartition(r.Key, len(leaders))]
	}
	if b := t.parts[t.sticky].open(); b == nil || b.Size()+size > t.limit {
		for range leaders { // prefer a partition with a leader
			t.sticky = (t.sticky + 1) % len(leaders)
			if leaders[t.sticky] >= 0 {
				break
			}
		}
	}
	return t.parts[t.sticky]
}

// open returns the batch that still accepts records, or nil.
func (p *sendPart) open() *parcel {
	if n := len(p.queue); n > 0 && !p.queue[n-1].tried {
		return p.queue[n-1]
	}
	return nil
}

// leader returns the partition's leader, or -1.
func (p *sendPart) leader() int32 {
	if t := p.topic.seen; t != nil && int(p.id) < len(t.Leaders) {
		return t.Leaders[p.id]
	}
	return -1
}

// absent reports whether the partition is missing from the metadata.
func (p *sendPart) absent() bool {
	return p.topic.seen == nil || int(p.id) >= len(p.topic.seen.Leaders)
}

func (s *sender) enqueue(p *sendPart) {
	if !p.queued && !p.flying && len(p.queue) > 0 {
		p.queued = true
		s.ready = append(s.ready, p)
	}
}

// drop fails all records queued for a partition, including those in flight.
func (s *sender) drop(p *sendPart, err error) {
	for _, b := range p.queue {
		b.eachShare(func(out *outgoing, from, to int32) { s.refuse(out, b.Index[from], to-from, p.topic.name, err) })
	}
	p.queue = nil
	s.forsake(p)
}

// close fails all unfinished Sends.
func (s *sender) close() {
	s.mu.Lock()
	defer s.unlock()
	s.closed, s.ready = true, nil
	for _, t := range s.topics {
		s.giveUp(t, kgo.ErrClientClosed)
		for _, p := range t.parts {
			s.drop(p, kgo.ErrClientClosed)
		}
	}
}

// refused reports whether err is a permanent rejection of a record.
func refused(err error) bool {
	for _, e := range []error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.TopicAuthorizationFailed,
		kerr.UnsupportedForMessageFormat, kerr.InvalidTopicException, kerr.UnsupportedCompressionType, kerr.PolicyViolation,
		kerr.InvalidRequiredAcks, router.ErrUnknownTopic, router.ErrTooLarge,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
