package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

const (
	// brokerPause is the broker's add.partitions.to.txn.retry.backoff.ms: the delay of a produce
	// request that arrives while the previous commit is still completing.
	brokerPause = 20 * time.Millisecond
	// waryEpochs is for how many epochs after such a delay a lane polls for its commit to complete
	// before it writes. With 10 ms epochs on a busy machine, alternating runs measured a publish
	// p90 of 6.6 ms instead of 45 ms. A lane whose commits keep up never polls.
	waryEpochs = 100
	// waryGap is the time between commits from which a lane never polls. The previous commit is then
	// complete, and a slow write has some other cause.
	waryGap = 75 * time.Millisecond
)

// splitError reports that a batch is too large for its topic, although each record may fit.
type splitError struct {
	topic string
	limit int // the batch size to try next
}

func (e *splitError) Error() string { return "batch is too large for topic " + e.topic }

// Unwrap marks the error as not retriable.
func (e *splitError) Unwrap() error { return kerr.MessageTooLarge }

// transact writes an outbox and its marker, unless Prepare has, and commits them. It returns nil
// only if the broker confirms the commit. After any error, only the marker shows the outcome.
func (l *Lane) transact(ctx context.Context, number uint64, outbox [][]byte) error {
	if l.head == 0 || l.head != number || time.Since(l.began) > l.timeout() { // the broker may have aborted it
		if err := l.write(ctx, number, outbox); err != nil {
			return err
		}
	}
	l.head = 0
	if err := l.end(ctx, true); err != nil {
		return err
	}
	l.change()
	return nil
}

// write stages an outbox and its marker, and writes them in a new transaction, which stays open.
func (l *Lane) write(ctx context.Context, number uint64, outbox [][]byte) error {
	if l.open || l.echo { // abort the stale transaction
		if err := l.giveUp(ctx); err != nil {
			return err
		}
	}
	if err := l.skipLastEpochs(ctx); err != nil {
		return err
	}
	if l.expired {
		return errExpired
	}
	if err := l.stage(ctx, number, outbox); err != nil {
		return err
	}
	l.open, l.began = true, time.Now()
	if !l.implicit {
		keys := make([]partitionKey, len(l.staged))
		for n, p := range l.staged {
			keys[n] = p.partitionKey
		}
		if err := l.addPartitions(ctx, keys); err != nil {
			return err
		}
	}
	l.told()
	start := time.Now()
	if err := l.send(ctx); err != nil {
		return err
	}
	if time.Since(start) >= brokerPause {
		l.wary = waryEpochs
	}
	return nil
}

// watch polls in the background until the coordinator has completed the acknowledged commit. Before
// that, the broker cannot add partitions to the next transaction, and delays a produce request by
// brokerPause. This affects only latency, not correctness.
func (l *Lane) watch(ctx context.Context) {
	telling := make(chan bool, 1)
	l.telling = telling
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{l.hand.id}
	cl := l.cl  // the goroutine may outlive the hold
	go func() { // ends within brokerPause and one request; told and Close join it
		slow := false
		defer func() { telling <- slow }()
		for range int(brokerPause / kconn.FirstBackoff) {
			if kconn.Pause(ctx, 1) != nil {
				return
			}
			resp, err := kconn.Request[*kmsg.DescribeTransactionsResponse](ctx, cl, req)
			if err != nil || len(resp.TransactionStates) != 1 || !strings.HasPrefix(resp.TransactionStates[0].State, "Prepare") {
				return
			}
			slow = true
		}
	}()
}

// told waits for the current hand's watch, if any.
func (l *Lane) told() {
	if l.telling != nil {
		if <-l.telling {
			l.wary = waryEpochs
		}
		l.telling = nil
	}
}

func (l *Lane) allTold() {
	for range l.hands {
		l.told()
		l.change()
	}
}

// addPartitions registers the transaction's partitions with its coordinator.
func (l *Lane) addPartitions(ctx context.Context, keys []partitionKey) error {
	byTopic := map[string][]int32{}
	for _, key := range keys {
		byTopic[key.topic] = append(byTopic[key.topic], key.id)
	}
	for n, unknown := 1, 0; ; n++ {
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch = l.hand.id, l.who.ID, l.who.Epoch
		for name, ids := range byTopic {
			t := kmsg.NewAddPartitionsToTxnRequestTopic()
			t.Topic, t.Partitions = name, ids
			req.Topics = append(req.Topics, t)
		}
		resp, err := kconn.Request[*kmsg.AddPartitionsToTxnResponse](ctx, l.cl, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					// OPERATION_NOT_ATTEMPTED is only a consequence of another partition's error.
					if e := kerr.ErrorForCode(p.ErrorCode); e != nil && (err == nil || errors.Is(err, kerr.OperationNotAttempted)) {
						err = fmt.Errorf("%s[%d]: %w", t.Topic, p.Partition, e)
					}
				}
			}
		}
		if err == nil {
			return nil
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			unknown++
		}
		if unknown >= unknownTries || errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("%w: %w", router.ErrRefused, err)
		}
		if err := l.retry(ctx, n, fmt.Errorf("add partitions to the transaction: %w", err)); err != nil {
			return err
		}
	}
}

// endings counts the EndTxn requests sent, including franz-go's own retries.
type endings struct{ atomic.Int64 }

// OnBrokerWrite is the client's hook after it writes a request, before it reads the response.
func (e *endings) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, written int, _, _ time.Duration, _ error) {
	if key == int16(kmsg.EndTxn) && written > 0 {
		e.Add(1)
	}
}

// end commits or aborts the transaction, and retries until it gets a response. EndTxn is idempotent
// as long as the producer has not started another transaction.
func (l *Lane) end(ctx context.Context, commit bool) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = l.hand.id, l.who.ID, l.who.Epoch, commit
	before := l.endings.Load()
	for n := 1; ; n++ {
		resp, err := kconn.Request[*kmsg.EndTxnResponse](ctx, l.cl, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			l.open, l.echo = false, !l.implicit && l.endings.Load() > before+1
			if l.implicit && resp.ProducerID >= 0 { // each transaction gets a new epoch
				l.become(recordbatch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch})
			}
			frequent := time.Since(l.ended) < waryGap
			l.ended = time.Now()
			if l.implicit && l.wary > 0 && frequent {
				l.wary--
				l.watch(ctx)
			}
			return nil
		}
		if err := l.retry(ctx, n, fmt.Errorf("end the transaction: %w", err)); err != nil {
			return err
		}
	}
}

// send produces all staged batches: one per partition at a time, and to all leaders in parallel.
func (l *Lane) send(ctx context.Context) error {
	failures, unknown, looked := 0, 0, false
	var throttled refusalClock
	for {
		requests := l.requests()
		if requests == nil {
			return nil
		}
		answers := l.produce(ctx, requests)
		var soft error
		for n, r := range requests {
			err := l.acknowledge(r, answers[n])
			if err == nil {
				continue
			}
			// Retrying a throttled batch is cheaper than rewriting the transaction.
			if !kconn.Retriable(err) && !(errors.Is(err, kerr.PolicyViolation) && throttled.tolerates(err, min(l.e.refusalGrace, l.timeout()/4))) {
				return err
			}
			soft = err
		}
		if soft == nil && len(requests) > 0 {
			if failures >= stuckTries {
				l.e.cfg.Log.Info("exactly-once output resumed", "lane", l.id)
			}
			failures, unknown = 0, 0
			continue
		}
		if soft == nil {
			soft = l.missing(looked)
		}
		if failures >= delayTries {
			l.e.delays.set(l, soft)
		}
		if failures++; failures == stuckTries {
			l.e.cfg.Log.Warn("exactly-once output is waiting for a partition", "lane", l.id, "err", soft)
		}
		if errors.Is(soft, kerr.UnknownTopicOrPartition) || errors.Is(soft, kerr.UnknownTopicID) || kconn.IsAuth(soft) {
			if unknown++; unknown >= unknownTries {
				return fmt.Errorf("%w: %w", router.ErrRefused, soft)
			}
		}
		if err := kconn.Pause(ctx, failures); err != nil {
			return err
		}
		if !errors.Is(soft, kerr.ConcurrentTransactions) {
			err := l.e.look(ctx)
			if err != nil && !kconn.Retriable(err) {
				return err
			}
			looked = err == nil
		}
	}
}

// produce sends requests in parallel. The last needs no goroutine, which saves a small commit two
// wakeups.
func (l *Lane) produce(ctx context.Context, requests []*produceRequest) []answer {
	answers := make([]answer, len(requests))
	var group sync.WaitGroup
	for n, r := range requests {
		send := func() {
			answers[n].resp, answers[n].err = kconn.Request[*kmsg.ProduceResponse](ctx, l.e.watch.Broker(l.cl, r.leader), r.req)
		}
		if n < len(requests)-1 {
			group.Go(send)
		} else {
			send()
		}
	}
	group.Wait()
	return answers
}

// missing returns the error for unsent batches without a leader. It reports a nonexistent partition
// only if the last refresh succeeded.
func (l *Lane) missing(looked bool) error {
	var headless error
	for _, p := range l.staged {
		if p.sent == len(p.batches) {
			continue
		}
		if looked && l.e.lacks(p.partitionKey) {
			return fmt.Errorf("produce to %s[%d]: %w", p.topic, p.id, l.e.unknown(p.topic))
		}
		headless = fmt.Errorf("produce to %s[%d]: %w", p.topic, p.id, kerr.LeaderNotAvailable)
	}
	return headless
}

// produceRequest is a request for one leader with the next batch of some partitions.
type produceRequest struct {
	leader int32
	req    *kmsg.ProduceRequest
	parts  []*outPart
	bytes  int
}

type answer struct {
	resp *kmsg.ProduceResponse
	err  error
}

// requests returns the requests for each partition's next batch. The result is nil if all are sent,
// and empty if no remaining partition has a leader.
func (l *Lane) requests() []*produceRequest {
	var all []*produceRequest
	left := false
	for _, p := range l.staged {
		if p.sent == len(p.batches) {
			continue
		}
		left = true
		t := l.e.known(p.topic)
		if !t.has(p.id) || t.Leaders[p.id] < 0 {
			continue
		}
		leader := t.Leaders[p.id]
		b := p.batches[p.sent]
		var to *produceRequest
		for _, r := range all {
			if r.leader == leader && r.bytes+len(b.Bytes) <= l.e.requests.limit() {
				to = r
			}
		}
		if to == nil {
			req := kmsg.NewPtrProduceRequest()
			req.TransactionID, req.Acks, req.TimeoutMillis = &l.hand.id, -1, topiclog.ProduceTimeoutMillis
			to = &produceRequest{leader: leader, req: req}
			all = append(all, to)
		}
		b.Seal(l.who, p.sequences[l.hand.number])
		to.add(t, p, b)
	}
	if left && all == nil {
		all = []*produceRequest{}
	}
	return all
}

func (r *produceRequest) add(t *topic, p *outPart, b *recordbatch.Builder) {
	r.parts = append(r.parts, p)
	r.bytes += len(b.Bytes)
	topiclog.AddBatch(r.req, &t.Topic, p.id, b.Bytes)
}

// acknowledge advances a request's partitions past their accepted batches. Among the other batches'
// errors, it returns a non-retriable one in preference to a retriable one.
func (l *Lane) acknowledge(r *produceRequest, a answer) error {
	if a.err != nil {
		for _, p := range r.parts {
			p.batches[p.sent].Detach()
		}
		return l.e.requests.noResponse(r.bytes, a.err)
	}
	var soft, hard error
	for _, rt := range a.resp.Topics {
		for _, rp := range rt.Partitions {
			p := r.find(rt, rp.Partition)
			if p == nil {
				continue
			}
			b := p.batches[p.sent]
			err := b.HandleResponse(rp.ErrorCode)
			if err == nil || errors.Is(err, kerr.DuplicateSequenceNumber) {
				l.passed(p.partitionKey, rp.BaseOffset, b.Count)
				next := &p.sequences[l.hand.number]
				*next = (*next + b.Count) & math.MaxInt32 // as brokers wrap it
				p.sent++
				continue
			}
			if err = l.sort(p, rp, err); kconn.Retriable(err) {
				soft = err
			} else if hard == nil {
				hard = err
			}
		}
	}
	if hard != nil {
		return hard
	}
	return soft
}

func (r *produceRequest) find(rt kmsg.ProduceResponseTopic, partition int32) *outPart {
	for _, t := range r.req.Topics {
		if rt.Topic != "" && t.Topic != rt.Topic || rt.Topic == "" && t.TopicID != rt.TopicID {
			continue
		}
		for _, p := range r.parts {
			if p.topic == t.Topic && p.id == partition {
				return p
			}
		}
	}
	return nil
}

// sort identifies the refused record, if the broker names it or the batch has only one. A marker is
// not a record of the outbox, so it cannot be dead-lettered.
func (l *Lane) sort(p *outPart, rp kmsg.ProduceResponseTopicPartition, err error) error {
	b := p.batches[p.sent]
	if !refused(err) || p.topic == l.e.markerTopic() {
		return fmt.Errorf("produce to %s[%d]: %w", p.topic, p.id, err)
	}
	if tooLarge(err) && b.Count > 1 {
		return &splitError{p.topic, b.Size() / 2}
	}
	index := b.Index[0]
	for _, e := range rp.ErrorRecords {
		if e.RelativeOffset >= 0 && int(e.RelativeOffset) < len(b.Index) {
			index = b.Index[e.RelativeOffset]
			if e.ErrorMessage != nil {
				err = fmt.Errorf("%w: %s", err, *e.ErrorMessage)
			}
			break
		}
	}
	return &router.Refused{Record: int(index), Topic: p.topic, Err: err}
}
