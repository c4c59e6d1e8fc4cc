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

// initialise takes the hand's transactional id, with an epoch above every earlier one: who held it is fenced, and what
// was left open is ended before this returns. As somebody, it succeeds only for the present holder.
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
			l.patience /= 2 // the broker has another maximum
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

// giveUp ends what is open without its records, and gives the producer a new epoch, so that nothing late of it is taken. It
// aborts first: a broker of transaction version 1 ends a transaction that initialise finds open by fencing its own producer.
func (l *Lane) giveUp(ctx context.Context) error {
	if l.open {
		// Another holder must not be asked to step back; whatever else went wrong, initialise meets too.
		if err := l.end(ctx, false); fenced(err) {
			return err
		}
	}
	l.echo = true // until there is a new epoch: the broker may have records of this one that the lane's sequences do not count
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

// become takes an identity, of which no transaction is open; sequences start again.
func (l *Lane) become(who recordbatch.Producer) {
	l.who, l.open, l.echo, l.head = who, false, false, 0
	for _, to := range l.targets {
		for _, p := range to.parts {
			p.sequences[l.hand.number] = 0
		}
	}
}
