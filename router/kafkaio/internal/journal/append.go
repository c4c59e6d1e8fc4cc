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

// errUnclear says that records may be in the log, or may come to be.
var errUnclear = errors.New("the write may or may not have succeeded")

// appender appends to one partition of a journal: one batch at a time, with what came meanwhile in the next. So many callers
// wait for two round trips at most, and a sequence number is enough for a broker to take a batch once.
type appender struct {
	journal *Journal
	id      int32

	mu      sync.Mutex // guards queue and busy
	queue   []*entry
	busy    bool // send runs, to which the rest belongs
	who     recordbatch.Producer
	counter int32 // sequence of the next record
}

// entry is what one Append brings.
type entry struct {
	records []router.EgressRecord
	size    int
	in      *inFlight     // the batch that took it; nil while it is in the queue
	done    chan struct{} // closed when offset and err are set
	offset  int64
	err     error
}

// inFlight is a batch under way with those who wait for it.
type inFlight struct {
	waiting int // guarded by appender.mu
	cancel  context.CancelFunc
}

// Append appends records, each with a key and a value or without one (nil), in one piece: all of them have offsets that
// follow one another, or none is there. They may have journalBatchBytes together. It returns the first offset when all replicas
// that are in sync have them, of which there are as many as the topic asks for. After errUnclear they may be there, once.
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

// leave takes an entry out of the queue. It is unclear what becomes of one that is in a batch, which is given up with the last of
// those who wait for it.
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

// send sends what is queued until there is nothing.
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
			p.who = recordbatch.NoProducer // records may have its next sequence all the same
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

// take makes the next batch.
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

// produce sends a batch until it is known whether it is there. Its sequence number keeps a broker from taking it twice, as long as
// it is the same producer's.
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
		if forgotten(err) && !unclear && p.who != recordbatch.NoProducer { // the broker has nothing of this producer, and took nothing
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

// doubtful says that a batch may be in the log in spite of err. There was no answer, or one that a broker also gives when it has
// appended the batch, and is deposed or loses its disk while it waits for the other replicas.
func doubtful(err error) bool {
	var said *kerr.Error
	if !errors.As(err, &said) || said == kerr.UnknownServerError {
		return true
	}
	return said.Retriable && said != kerr.NotEnoughReplicas && said != kerr.LeaderNotAvailable // which come before anything is written
}

// forgotten says that a broker does not know a producer, or its last sequence.
func forgotten(err error) bool {
	return errors.Is(err, kerr.UnknownProducerID) || errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch)
}

// try sends a batch once.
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
