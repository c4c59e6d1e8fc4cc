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

// errRenewed reports a transaction during which the library took a new epoch without a word: that aborts what was written before.
var errRenewed = errors.New("the producer was reinitialised during a transaction")

// handOver gives the first hand to a new producer of the client library, if that is what the lane writes with. The caller reads the marker
// before anything is written.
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

// seize has a new producer take the first hand, which it does from whoever has it. The other hand tells whether the lane is still this one's:
// before each try, so that one which was taken over in an outage leaves its successor alone, and afterwards, so that one which was taken over
// during the try publishes nothing.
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

// renewOther is renew for the hand whose turn it is not, if there is one.
func (l *Lane) renewOther(ctx context.Context) error {
	if len(l.hands) == 1 {
		return nil
	}
	l.change()
	defer l.change()
	return l.renew(ctx)
}

// identity is that of the library's producer, which is initialised if it has to be.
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

// transactByLibrary is transact with the client library's producer, which has the first hand all the time.
func (l *Lane) transactByLibrary(ctx context.Context, number uint64, outbox [][]byte) error {
	if err := l.skipLastEpochs(ctx); err != nil {
		return err
	}
	if l.library.cl == nil {
		l.began = time.Now()
		if _, err := l.e.topic(ctx, []byte(l.e.markerTopic())); err != nil { // an egress that has adopted the lane may know no topic yet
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
		// The library answers a refusal with a new epoch, which the lane does not know: it would take itself for fenced, in every attempt.
		if err := l.handOver(ctx); err != nil {
			return err
		}
		l.library.close() // no marker is read for it
	}
	if at := slices.Index(all, culprit); at >= 0 { // a marker is none of the outbox's records
		return &router.Refused{Record: at, Topic: culprit.Topic, Err: err}
	}
	return err
}

// commitByLibrary is one transaction. Its results are those of libraryWriter.write.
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
	if who, err = identity(ctx, cl); err != nil { // with transaction version 2 it has the next epoch
		return nil, err
	}
	l.become(who)
	if ctx.Err() != nil || !l.implicit && l.endings.Load() > before+1 { // write may have closed it; see hand.echo
		l.library.close()
	}
	return nil, nil
}
