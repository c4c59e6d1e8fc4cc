// Package runtimetest runs the roles in one process over things that a test controls: functions written in Go behind the
// real ABI, logs in memory in place of Kafka, storage that loses what was not synced. A crash is the end of every goroutine
// and of everything that was not durable.
//
// It hides no protocol: the roles are the product's own. It is not a simulation, for its schedule is Go's.
package runtimetest

import (
	"bytes"
	"context"
	"fmt"
	"hash/fnv"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// Broker is a log in memory: topics with partitions, exactly-once lanes by marker. It outlives crashes of the roles.
type Broker struct {
	mu      sync.Mutex
	topics  map[string][][]Record
	markers map[string]uint64
	holder  map[string]int // fencing: the newest holder of a lane
	waiters []chan struct{}
	// Recovering is called when a lane has fenced who held it before.
	Recovering func(lane string)
	// Prepared is called when an outbox is prepared, before its epoch is decided.
	Prepared func(lane string, number uint64)
	// Discarded is called when what was prepared is given up.
	Discarded func(lane string)
	// Publish is called before an outbox is published; an error fails the publication.
	Publish func(lane string, number uint64) error
	// Refuse is asked for every record of an outbox; an error is the broker's refusal for good.
	Refuse func(*router.EgressRecord) error
}

// Record is one record of a Broker's topic.
type Record struct {
	Key, Value []byte
	Headers    map[string]string
	Time       time.Time // of an input record; the default is the Unix epoch
}

// NewBroker makes a broker with topics of so many partitions.
func NewBroker(partitions int, topics ...string) *Broker {
	b := &Broker{topics: map[string][][]Record{}, markers: map[string]uint64{}, holder: map[string]int{}}
	for _, t := range topics {
		b.topics[t] = make([][]Record, partitions)
	}
	return b
}

func partitionOf(key []byte, n int) int {
	h := fnv.New32a()
	_, _ = h.Write(key) // never fails
	return int(h.Sum32() % uint32(n))
}

// Produce appends a record by key.
func (b *Broker) Produce(topic, key string, value []byte) {
	b.ProduceRecord(topic, Record{Key: []byte(key), Value: value})
}

// ProduceRecord appends records with their headers, by key: all of them before any is read.
func (b *Broker) ProduceRecord(topic string, records ...Record) {
	b.mu.Lock()
	for _, r := range records {
		b.append(topic, r)
	}
	waiters := b.waiters
	b.mu.Unlock()
	for _, w := range waiters {
		select {
		case w <- struct{}{}:
		default:
		}
	}
}

func (b *Broker) append(topic string, r Record) {
	partitions := b.topics[topic]
	if partitions == nil {
		panic("runtimetest: no topic " + topic)
	}
	p := partitionOf(r.Key, len(partitions))
	partitions[p] = append(partitions[p], r)
}

// Records returns a topic's records, partition by partition.
func (b *Broker) Records(topic string) []Record {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []Record
	for _, p := range b.topics[topic] {
		all = append(all, p...)
	}
	return all
}

// Count is how many records a topic has.
func (b *Broker) Count(topic string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.topics[topic] {
		n += len(p)
	}
	return n
}

// Ingress opens the part of an ingress that a task reads; it fits taskmanager.Config.
func (b *Broker) Ingress(r *taskmanager.IngressRequest) (router.Ingress, error) {
	in := &ingress{broker: b, request: r, ready: make(chan struct{}, 1)}
	topic := r.Spec.Topics[0].Topic
	b.mu.Lock()
	defer b.mu.Unlock()
	for p := range b.topics[topic] {
		if p%r.Tasks != r.Task {
			continue
		}
		position := router.Position{Partition: router.Partition{Ingress: r.Spec.ID, Topic: topic, ID: int32(p)}}
		if r.Spec.Bounded != nil {
			position.End = int64(len(b.topics[topic][p]))
		}
		for _, known := range r.Positions {
			if known.Partition == position.Partition {
				position = known
			}
		}
		in.next = append(in.next, position)
		in.initial = append(in.initial, int64(len(b.topics[topic][p])))
	}
	in.start = append(in.start, in.next...)
	b.waiters = append(b.waiters, in.ready)
	in.ready <- struct{}{}
	return in, nil
}

// logs fits jobmanager.Config.
func (b *Broker) logs(_ context.Context, in *functions.Ingress, _ time.Time) (all []router.Log, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	topic := in.Topics[0].Topic
	for p, records := range b.topics[topic] {
		partition := router.Partition{Ingress: in.ID, Topic: topic, ID: int32(p)}
		all = append(all, router.Log{Partition: partition, End: int64(len(records)), Group: -1, AtTime: -1})
	}
	return all, nil
}

type ingress struct {
	broker      *Broker
	request     *taskmanager.IngressRequest
	start, next []router.Position
	initial     []int64 // the ends when it was opened
	ready       chan struct{}
	turn        int
	fetch       router.Fetch
}

func (i *ingress) Load() router.Load {
	var remaining int64
	for n, end := range i.initial {
		remaining += max(end-i.next[n].Offset, 0)
	}
	return router.Load{Done: remaining == 0, Remaining: remaining}
}

func (i *ingress) Run(ctx context.Context) error        { <-ctx.Done(); return nil }
func (i *ingress) Ready() <-chan struct{}               { return i.ready }
func (i *ingress) Positions() ([]router.Position, bool) { return i.start, true }
func (i *ingress) Committed([]router.Position)          {}

// Done holds for a bounded ingress that has handed out what each partition had when it was first opened.
func (i *ingress) Done() bool {
	for _, p := range i.next {
		if p.Offset < p.End {
			return false
		}
	}
	return i.request.Spec.Bounded != nil
}

func (i *ingress) Poll(limit int) *router.Fetch {
	i.broker.mu.Lock()
	defer i.broker.mu.Unlock()
	for range i.next {
		i.turn = (i.turn + 1) % len(i.next)
		p := &i.next[i.turn]
		log := i.broker.topics[p.Topic][p.ID]
		if i.request.Spec.Bounded != nil {
			log = log[:max(p.End, 0)]
		}
		if int(p.Offset) >= len(log) {
			continue
		}
		i.fetch = router.Fetch{Partition: p.Partition, HighWater: int64(len(log))}
		for len(i.fetch.Records) < limit && int(p.Offset) < len(log) {
			r := log[p.Offset]
			record := router.Record{Key: r.Key, Value: r.Value, Offset: p.Offset, Time: max(r.Time.UnixMilli(), 0)}
			for name, value := range r.Headers {
				record.Headers = append(record.Headers, router.Header{Key: name, Value: []byte(value)})
			}
			i.fetch.Records = append(i.fetch.Records, record)
			p.Offset++
		}
		i.fetch.Next = *p
		return &i.fetch
	}
	return nil
}

// Egress opens a job's way out; it fits taskmanager.Config.
func (b *Broker) Egress(*taskmanager.EgressRequest) (router.Egress, error) {
	return &egress{broker: b}, nil
}

type egress struct{ broker *Broker }

func (e *egress) Run(ctx context.Context) error { <-ctx.Done(); return nil }
func (e *egress) Close() error                  { return nil }
func (e *egress) Check(r *router.EgressRecord) error {
	e.broker.mu.Lock()
	defer e.broker.mu.Unlock()
	if e.broker.topics[string(r.Topic)] == nil {
		return router.ErrUnknownTopic
	}
	return nil
}

func (e *egress) Send(batch []byte, done func(error)) {
	e.broker.mu.Lock()
	err := e.broker.write(batch)
	e.broker.mu.Unlock()
	done(err)
}

func (b *Broker) write(batch []byte) error {
	for r, err := range router.EgressRecords(batch) {
		if err != nil {
			return err
		}
		record := Record{Key: append([]byte(nil), r.Key...), Value: append([]byte(nil), r.Value...), Headers: map[string]string{}}
		for k, v := range router.Headers(r.Ext) {
			record.Headers[string(k)] = string(v)
		}
		b.append(string(r.Topic), record)
	}
	return nil
}

func (e *egress) Lane(id string) (router.Lane, error) { return &lane{broker: e.broker, id: id}, nil }

type lane struct {
	broker   *Broker
	id       string
	term     int
	head     uint64 // prepared
	prepared []byte
}

// Prepare implements router.Lane: what is published under the same number has to be the same.
func (l *lane) Prepare(_ context.Context, number uint64, outbox [][]byte) {
	l.head, l.prepared = number, bytes.Join(outbox, nil)
	if l.broker.Prepared != nil {
		l.broker.Prepared(l.id, number)
	}
}

// Discard implements router.Lane.
func (l *lane) Discard(context.Context) {
	if l.head != 0 && l.broker.Discarded != nil {
		l.broker.Discarded(l.id)
	}
	l.head, l.prepared = 0, nil
}

func (l *lane) Cookie() []byte { return nil }
func (l *lane) Close() error   { return nil }

func (l *lane) Recover(_ context.Context, known bool, last uint64, _ []byte, pending []router.Pending) error {
	l.broker.mu.Lock()
	l.broker.holder[l.id]++
	l.term = l.broker.holder[l.id]
	marker, marked := l.broker.markers[l.id]
	if !marked {
		l.broker.markers[l.id] = 0
	}
	l.broker.mu.Unlock()
	if l.broker.Recovering != nil {
		l.broker.Recovering(l.id)
	}
	if known && !marked || marker > last {
		return fmt.Errorf("lane %s has marker %d (%v), manifest %d: %w", l.id, marker, marked, last, router.ErrMarker)
	}
	for _, p := range pending {
		if p.Number > marker {
			if err := l.publish(p.Number, p.Outbox); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *lane) Publish(_ context.Context, number uint64, outbox [][]byte) error {
	if l.head == number && !bytes.Equal(l.prepared, bytes.Join(outbox, nil)) {
		return fmt.Errorf("lane %s publishes under %d what was not prepared", l.id, number)
	}
	l.head = 0
	return l.publish(number, outbox)
}

func (l *lane) publish(number uint64, outbox [][]byte) error {
	if l.broker.Publish != nil {
		if err := l.broker.Publish(l.id, number); err != nil {
			return err
		}
	}
	if err := l.broker.refused(number, outbox); err != nil {
		return err
	}
	l.broker.mu.Lock()
	defer l.broker.mu.Unlock()
	if l.broker.holder[l.id] != l.term {
		return fmt.Errorf("lane %s is fenced", l.id)
	}
	if l.broker.markers[l.id] >= number {
		return fmt.Errorf("lane %s publishes %d after %d", l.id, number, l.broker.markers[l.id])
	}
	for _, chunk := range outbox {
		if err := l.broker.write(chunk); err != nil {
			return err
		}
	}
	l.broker.markers[l.id] = number
	return nil
}

// refused asks Refuse about every record before any is written: a transaction is written whole or not at all.
func (b *Broker) refused(number uint64, outbox [][]byte) error {
	if b.Refuse == nil {
		return nil
	}
	index := 0
	for _, chunk := range outbox {
		for r, err := range router.EgressRecords(chunk) {
			if err != nil {
				return err
			}
			if err := b.Refuse(r); err != nil {
				return &router.Refused{Number: number, Record: index, Topic: string(r.Topic), Err: err}
			}
			index++
		}
	}
	return nil
}
