package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// errRenewed reports that franz-go silently bumped the epoch, which aborts the earlier writes.
var errRenewed = errors.New("the producer was reinitialised during a transaction")

// handOver gives the first hand to a new franz-go producer, if Library is set. The caller must read
// the marker before writing.
func (l *Lane) handOver(ctx context.Context) error {
	if !l.e.cfg.Library {
		return nil
	}
	l.hand = l.hands[0]
	cl, err := l.e.newLibraryProducer(kgo.TransactionalID(l.hand.id), kgo.TransactionTimeout(l.timeout()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithHooks(&l.endings))
	if err != nil {
		return err
	}
	if err := l.seize(ctx, cl); err != nil {
		cl.Close()
		return err
	}
	l.library.cl, l.library.log, l.library.delays = cl, l.e.cfg.Log.With("lane", l.id), &l.e.delays
	return nil
}

// seize lets a new producer take the first hand's ID, which fences any holder. The other hand
// verifies that the lane is still ours: before each try, so that a lane replaced during an outage
// does not fence its successor, and afterwards, so that one replaced meanwhile publishes nothing.
func (l *Lane) seize(ctx context.Context, cl *kgo.Client) error {
	for n := 1; ; n++ {
		if err := l.renewOther(ctx); err != nil {
			return err
		}
		try, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
		id, epoch, err := cl.ProducerID(try)
		cancel()
		if err == nil {
			l.become(recordbatch.Producer{ID: id, Epoch: epoch})
			return l.renewOther(ctx)
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return fmt.Errorf("initialise the producer: %w", err)
		}
	}
}

// renewOther is renew for the hand that is not current, if there is one.
func (l *Lane) renewOther(ctx context.Context) error {
	if len(l.hands) == 1 {
		return nil
	}
	l.change()
	defer l.change()
	return l.renew(ctx)
}

// identity returns the ID and epoch of a franz-go producer, initialising it if needed.
func identity(ctx context.Context, cl *kgo.Client) (recordbatch.Producer, error) {
	for n := 1; ; n++ {
		id, epoch, err := cl.ProducerID(ctx)
		if err == nil {
			return recordbatch.Producer{ID: id, Epoch: epoch}, nil
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return recordbatch.NoProducer, fmt.Errorf("initialise the producer: %w", err)
		}
	}
}

// transactByLibrary is transact with franz-go's producer, which always uses the first hand.
func (l *Lane) transactByLibrary(ctx context.Context, number uint64, outbox [][]byte) error {
	if err := l.skipLastEpochs(ctx); err != nil {
		return err
	}
	if l.library.cl == nil {
		l.began = time.Now()
		// An egress that has adopted the lane may have no metadata yet.
		if _, err := l.e.topic(ctx, []byte(l.e.markerTopic())); err != nil {
			return fmt.Errorf("topic %s: %w", l.e.markerTopic(), err)
		}
		if published, err := l.again(ctx, number, outbox); published || err != nil {
			return err
		}
	}
	all, err := l.e.libraryRecords(ctx, outbox, func(t *topic, r *router.EgressRecord) int32 { return l.partition(t, r, number) })
	if err != nil {
		return err
	}
	records := slices.DeleteFunc(slices.Clone(all), func(k *kgo.Record) bool { return l.there[number][partitionKey{k.Topic, k.Partition}] })
	marker := l.markers.record(number)
	records = append(records, libraryRecord(&marker, l.markers.partition().id))

	l.open, l.began = true, time.Now()
	culprit, err := l.commitByLibrary(ctx, records)
	if err == nil {
		return nil
	}
	l.library.close()
	if culprit != nil || errors.Is(err, errRunRefused) {
		// franz-go bumps the epoch after a refusal. Unless the lane takes a new one, it would
		// appear fenced in every attempt.
		if err := l.handOver(ctx); err != nil {
			return err
		}
		l.library.close() // the marker was not read for this producer
	}
	if at := slices.Index(all, culprit); at >= 0 { // the marker is not a record of the outbox
		return &router.Refused{Record: at, Topic: culprit.Topic, Err: err}
	}
	return err
}

// commitByLibrary runs one transaction. Its results are those of libraryWriter.write.
func (l *Lane) commitByLibrary(ctx context.Context, records []*kgo.Record) (*kgo.Record, error) {
	cl := l.library.cl
	if err := cl.BeginTransaction(); err != nil {
		return nil, fmt.Errorf("begin a transaction: %w", err)
	}
	if culprit, err := l.library.write(ctx, records); err != nil {
		return culprit, err
	}
	who, err := identity(ctx, cl)
	if err != nil {
		return nil, err
	}
	if who != l.who {
		l.who = who
		return nil, errRenewed
	}
	for _, k := range records {
		l.passed(partitionKey{k.Topic, k.Partition}, k.Offset, 1)
	}
	before := l.endings.Load()
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return nil, fmt.Errorf("end the transaction: %w", err)
	}
	if who, err = identity(ctx, cl); err != nil { // transaction version 2 has bumped the epoch
		return nil, err
	}
	l.become(who)
	// write may have closed the client on cancellation. For a repeated EndTxn, see hand.echo.
	if ctx.Err() != nil || !l.implicit && l.endings.Load() > before+1 {
		l.library.close()
	}
	return nil, nil
}
