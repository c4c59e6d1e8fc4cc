package journal

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// errUnclear means that the records may be in the log, now or later.
var errUnclear = errors.New("the write may or may not have succeeded")

// appender writes to one partition, one batch at a time, and collects new records for the next. Any
// number of callers wait at most two round trips, and one sequence number deduplicates retries.
type appender struct {
	journal *Journal
	id      int32

	mu      sync.Mutex // guards queue and busy
	queue   []*entry
	busy    bool // send is running, and owns the fields below
	who     recordbatch.Producer
	counter int32 // sequence of the next record
}

// entry holds the records of one Append.
type entry struct {
	records []router.EgressRecord
	size    int
	in      *inFlight     // its batch; nil while it is queued
	done    chan struct{} // closed when offset and err are set
	offset  int64
	err     error
}

// inFlight counts the callers that wait for a batch.
type inFlight struct {
	waiting int // guarded by appender.mu
	cancel  context.CancelFunc
}

// Append atomically appends key-value pairs at consecutive offsets. A nil value is a tombstone. The
// total is limited to journalBatchBytes. It returns the first offset once all in-sync replicas, at
// least min.insync.replicas, have them. After errUnclear, they are written at most once.
func (j *Journal) Append(ctx context.Context, partition int, records ...[2][]byte) (int64, error) {
	e := &entry{done: make(chan struct{}), size: recordbatch.HeaderSize}
	now := time.Now().UnixMilli()
	for _, r := range records {
		e.records = append(e.records, router.EgressRecord{Key: r[0], Value: r[1], Time: now})
		e.size += recordbatch.RecordBound(&e.records[len(e.records)-1])
	}
	if e.size > journalBatchBytes {
		return 0, fmt.Errorf("append to %s[%d]: %w: %d bytes", j.cfg.Topic, partition, router.ErrTooLarge, e.size)
	}
	p := j.parts[partition]
	p.mu.Lock()
	p.queue = append(p.queue, e)
	begins := !p.busy
	p.busy = true
	p.mu.Unlock()
	if begins {
		j.sending.Go(func() { p.send(context.WithoutCancel(ctx)) })
	}
	select {
	case <-e.done:
		if e.err == nil {
			return e.offset, nil
		}
		return 0, fmt.Errorf("append to %s[%d]: %w", j.cfg.Topic, partition, e.err)
	case <-ctx.Done():
		return 0, fmt.Errorf("append to %s[%d]: %w", j.cfg.Topic, partition, errors.Join(p.leave(e), ctx.Err()))
	}
}

// leave withdraws an entry. If it is already in a batch, the outcome is unclear, and the batch is
// canceled when its last waiter leaves.
func (p *appender) leave(e *entry) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e.in == nil {
		p.queue = slices.DeleteFunc(p.queue, func(other *entry) bool { return other == e })
		return nil
	}
	if e.in.waiting--; e.in.waiting == 0 {
		e.in.cancel()
	}
	return errUnclear
}

// send writes batches until the queue is empty.
func (p *appender) send(ctx context.Context) {
	for {
		ctx, cancel := context.WithCancel(ctx)
		b, taken := p.take(cancel)
		if len(taken) == 0 {
			cancel()
			return
		}
		offset, err := p.produce(ctx, b)
		cancel()
		if err != nil {
			p.who = recordbatch.NoProducer // the failed batch may still have used up sequence numbers
		}
		p.mu.Lock()
		for _, e := range taken {
			e.offset, e.err = offset, err
			offset += int64(len(e.records))
			close(e.done)
		}
		p.mu.Unlock()
	}
}

func (p *appender) take(cancel context.CancelFunc) (*recordbatch.Builder, []*entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b, under := &recordbatch.Builder{}, &inFlight{cancel: cancel}
	b.Reset()
	size := 0
	for _, e := range p.queue {
		if size += e.size; size > recordbatch.TargetSize && under.waiting > 0 {
			break
		}
		for n := range e.records {
			b.Add(&e.records[n], 0, math.MaxInt)
		}
		e.in = under
		under.waiting++
	}
	taken := slices.Clone(p.queue[:under.waiting])
	p.queue = slices.Delete(p.queue, 0, under.waiting)
	p.busy = len(taken) > 0
	return b, taken
}

// produce retries a batch until it succeeds or fails permanently. The broker deduplicates retries
// by sequence number, as long as the producer ID is the same.
func (p *appender) produce(ctx context.Context, b *recordbatch.Builder) (int64, error) {
	b.Finish(nil, 0)
	unclear := false
	for n := 1; ; n++ {
		offset, err := p.try(ctx, b)
		if err == nil {
			p.counter = (p.counter + b.Count) & math.MaxInt32 // as brokers wrap it
			return offset, nil
		}
		unclear = unclear || p.who != recordbatch.NoProducer && doubtful(err)
		// The broker has lost the producer's state and wrote nothing, so a new ID is safe.
		if forgotten(err) && !unclear && p.who != recordbatch.NoProducer {
			p.who = recordbatch.NoProducer
			err = errForgotten
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			if unclear {
				return 0, fmt.Errorf("%w: %w", errUnclear, err)
			}
			return 0, kconn.AuthError(err)
		}
		if err := p.journal.look(ctx); errors.Is(err, router.ErrTopicGone) {
			return 0, err
		}
	}
}

var errForgotten = errors.New("the broker no longer knows this producer ID")

// doubtful reports whether a batch may be in the log despite err. Either there was no response, or
// the broker may have appended it and then lost leadership or its disk while replicating.
func doubtful(err error) bool {
	var said *kerr.Error
	if !errors.As(err, &said) || said == kerr.UnknownServerError {
		return true
	}
	// These two errors occur before anything is written.
	return said.Retriable && said != kerr.NotEnoughReplicas && said != kerr.LeaderNotAvailable
}

// forgotten reports whether a broker has lost a producer's ID or last sequence number.
func forgotten(err error) bool {
	return errors.Is(err, kerr.UnknownProducerID) || errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch)
}

func (p *appender) try(ctx context.Context, b *recordbatch.Builder) (int64, error) {
	if p.who == recordbatch.NoProducer {
		who, err := topiclog.NewProducer(ctx, p.journal.cl)
		if err != nil {
			return 0, fmt.Errorf("request a producer ID: %w", err)
		}
		p.who, p.counter = who, 0
	}
	leader, t, err := p.journal.leader(p.id)
	if err != nil {
		return 0, err
	}
	b.Seal(p.who, p.counter)
	return topiclog.ProduceOne(ctx, leader, t, p.id, b)
}
