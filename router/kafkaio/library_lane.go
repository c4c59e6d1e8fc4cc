package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
)

// errRenewed reports a transaction during which the library took a new epoch without a word: that aborts what was written before.
var errRenewed = errors.New("the producer was initialised anew within a transaction")

// handOver gives the first hand to a new producer of the client library, if that is what the lane writes with. That one takes the
// transactional id from whoever has it. So the steps are those of a recovery, in their order: the first hand, the other, with which a
// lane that builds its own batches may be writing, and then the marker, which the caller reads before anything is written.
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
	who, err := identity(ctx, cl)
	if err == nil {
		l.become(who)
	}
	for l.change(); err == nil && l.hand != l.hands[0]; l.change() {
		err = l.initialise(ctx, nobody)
	}
	if err != nil {
		cl.Close()
		return err
	}
	l.library.cl = cl
	return nil
}

// identity is that of the library's producer, which is initialised if it has to be.
func identity(ctx context.Context, cl *kgo.Client) (producer, error) {
	for n := 1; ; n++ {
		id, epoch, err := cl.ProducerID(ctx)
		if err == nil {
			return producer{id, epoch}, nil
		}
		if err := retry(ctx, n, err); err != nil {
			return nobody, fmt.Errorf("initialise the producer: %w", err)
		}
	}
}

// transactByLibrary is transact with the client library's producer, which has the first hand all the time.
func (l *Lane) transactByLibrary(ctx context.Context, number uint64, outbox [][]byte) error {
	if l.library.cl == nil {
		l.began = time.Now()
		if published, err := l.again(ctx, number, outbox); published || err != nil {
			return err
		}
	}
	all, err := l.e.libraryRecords(ctx, outbox, func(t *topic, r *router.EgressRecord) int32 { return l.partition(t, r, number) })
	if err != nil {
		return err
	}
	records := slices.DeleteFunc(slices.Clone(all), func(k *kgo.Record) bool { return l.there[number][partitionKey{k.Topic, k.Partition}] })
	marker := l.markerRecord(number)
	records = append(records, libraryRecord(&marker, l.markerPartition(l.marks).id))

	l.open, l.began = true, time.Now()
	culprit, err := l.commitByLibrary(ctx, records)
	if err == nil {
		return nil
	}
	l.library.close()
	if culprit != nil || errors.Is(err, errRunRefused) {
		// The library answers a refusal with a new epoch, which the lane does not know: it would take itself for fenced, in every attempt.
		if err := l.initialise(ctx, nobody); err != nil {
			return err
		}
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
