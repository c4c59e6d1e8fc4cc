package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// spareEpochs is how many of the last epochs of a producer ID stay unused.
const spareEpochs = 8

var errExpired = errors.New("the transactional ID has expired")

// initialise acquires the hand's transactional ID with a new epoch, which fences the previous
// holder and ends its open transaction. Unless as is NoProducer, only the current holder succeeds.
func (l *Lane) initialise(ctx context.Context, as recordbatch.Producer) error {
	l.library.close() // it is fenced too
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &l.hand.id
	req.ProducerID, req.ProducerEpoch = as.ID, as.Epoch
	for n := 1; ; n++ {
		req.TransactionTimeoutMillis = int32(min(l.timeout().Milliseconds(), math.MaxInt32))
		resp, err := kconn.Request[*kmsg.InitProducerIDResponse](ctx, l.cl, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			who := recordbatch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
			l.expired = l.expired || !succeeds(who, as)
			l.become(who)
			return nil
		}
		if errors.Is(err, kerr.InvalidTransactionTimeout) && l.timeout() > l.e.cfg.TxnTimeout {
			l.patience /= 2 // the broker has a lower maximum
			continue
		}
		if err := l.retry(ctx, n, fmt.Errorf("initialise transactional ID %s: %w", l.hand.id, err)); err != nil {
			return err
		}
	}
}

// succeeds reports whether a broker has derived next from previous, which shows that no other
// producer held the ID in between. For an expired ID, a broker accepts any producer and starts again.
func succeeds(next, previous recordbatch.Producer) bool {
	exhausted := previous.Epoch >= math.MaxInt16-1
	return exhausted || next.ID == previous.ID && next.Epoch > previous.Epoch
}

// giveUp aborts any open transaction and bumps the epoch, so that late requests are rejected. It
// aborts first because, with transaction version 1, initialising during one fences the caller.
func (l *Lane) giveUp(ctx context.Context) error {
	if l.open {
		// If fenced, leave the new holder alone. initialise runs into any other error again.
		if err := l.end(ctx, false); fenced(err) {
			return err
		}
	}
	l.echo = true // until the new epoch: the broker's sequences may be ahead of the lane's
	return l.initialise(ctx, l.who)
}

// skipLastEpochs makes the broker assign a new producer ID while no transaction is open. With
// transaction version 2, some brokers cannot abort a transaction in the last epoch of an ID
// (KAFKA-19367, KAFKA-20090), and a busy lane reaches that epoch every few minutes.
func (l *Lane) skipLastEpochs(ctx context.Context) error {
	for l.implicit && !l.e.cfg.Embedded && l.who.Epoch >= math.MaxInt16-spareEpochs {
		if err := l.initialise(ctx, l.who); err != nil {
			return err
		}
	}
	return nil
}

// become adopts a producer ID and epoch with no open transaction, and resets the sequences.
func (l *Lane) become(who recordbatch.Producer) {
	l.who, l.open, l.echo, l.head = who, false, false, 0
	for _, to := range l.targets {
		for _, p := range to.parts {
			p.sequences[l.hand.number] = 0
		}
	}
}
