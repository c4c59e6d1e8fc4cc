// Package feed has the parts that ingresses with a background reader share: the handover of records
// to the task, and waiting for an unavailable server.
package feed

import (
	"context"

	"github.com/weir-run/weir/router"
)

// BatchRecords is the number of records that a reader should put in a batch: one poll of a task.
const BatchRecords = 512

// queuedBatches limits how far readers run ahead of the task.
const queuedBatches = 2

// Batch is a run of records of one partition. It may be empty.
type Batch struct {
	Topic     int
	Records   []router.Record
	Invalid   map[int]error // by index in Records
	HighWater int64
	Missing   int // reported with the last record; see router.Fetch
	// After returns the position after the first n records.
	After func(n int) router.Position
}

// Add appends a record, which is invalid if err is not nil.
func (b *Batch) Add(r router.Record, err error) {
	if err != nil {
		if b.Invalid == nil {
			b.Invalid = map[int]error{}
		}
		b.Invalid[len(b.Records)] = err
	}
	b.Records = append(b.Records, r)
}

// Queue implements Ready and Poll of router.Ingress for batches that other goroutines read.
type Queue struct {
	batches chan *Batch
	ready   chan struct{}
	current *Batch
	taken   int // records of current
	fetch   router.Fetch
}

// NewQueue returns an empty queue.
func NewQueue() *Queue {
	return &Queue{batches: make(chan *Batch, queuedBatches), ready: make(chan struct{}, 1)}
}

// Put waits for room and hands b over. It drops b if ctx ends first, and the caller must then stop.
func (q *Queue) Put(ctx context.Context, b *Batch) {
	select {
	case q.batches <- b:
		Signal(q.ready)
	case <-ctx.Done():
	}
}

// Signal puts a token in a channel unless it is full.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Ready has a token after a batch was added.
func (q *Queue) Ready() <-chan struct{} { return q.ready }

// Poll returns up to limit records, or nil.
func (q *Queue) Poll(limit int) *router.Fetch {
	if q.fetch = (router.Fetch{}); q.current == nil {
		select {
		case q.current = <-q.batches:
			q.taken = 0
		default:
			return nil
		}
	}
	b, from := q.current, q.taken
	if q.taken = min(from+max(limit, 1), len(b.Records)); q.taken == len(b.Records) {
		q.current = nil
	}
	next := b.After(q.taken)
	q.fetch = router.Fetch{Partition: next.Partition, Topic: b.Topic, Records: b.Records[from:q.taken], Next: next, HighWater: b.HighWater}
	if q.current == nil {
		q.fetch.Missing = b.Missing
	}
	if b.Invalid != nil {
		q.fetch.Records = nil
		for i := from; i < q.taken; i++ {
			if err := b.Invalid[i]; err != nil {
				q.fetch.Rejected = append(q.fetch.Rejected, router.Rejected{Record: b.Records[i], Cause: err.Error(), Final: true})
			} else {
				q.fetch.Records = append(q.fetch.Records, b.Records[i])
			}
		}
	}
	return &q.fetch
}
