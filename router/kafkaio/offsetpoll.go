package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// joinWait paces the requests of an OffsetWatcher while watches are being added. A new watch may
// wait this long for its metadata, and as long again for its first fetch.
const joinWait = 100 * time.Millisecond

// poller keeps one Fetch request pending at a broker, for all watched partitions that it leads. The
// broker responds as soon as one of them has a committed record. The request asks for 1 byte, so the
// response holds one batch at most, which is discarded.
type poller struct {
	o    *OffsetWatcher
	node int32

	changed time.Time          // when it last got a partition
	cancel  context.CancelFunc // ends a long wait; nil during a short one
}

// pollTarget is a partition in a request, at the lowest offset that a watch has for it.
type pollTarget struct {
	topicID [16]byte
	offset  int64
}

// poller returns the poller of a broker, and starts it if necessary. The caller holds mu.
func (o *OffsetWatcher) poller(ctx context.Context, node int32) *poller {
	p := o.pollers[node]
	if p == nil {
		p = &poller{o: o, node: node}
		o.pollers[node] = p
		o.running.Go(func() { p.run(ctx) })
	}
	return p
}

// interrupt makes the poller include a new partition. Cancelling a request closes its connection,
// so the following requests are short, and are left to finish. The caller holds mu.
func (p *poller) interrupt() {
	p.changed = time.Now()
	if p.cancel != nil {
		p.cancel()
	}
}

func (p *poller) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		if p.poll(ctx, kconn.FetchWait, true) {
			failures = 0
			continue
		}
		failures++
		token(p.o.look)
		// A broker responds at once if any partition has an error, so the others wait without it.
		p.poll(ctx, kconn.Backoff(failures+sourceRetry), false)
	}
}

// poll sends one request, and returns false if that failed for any partition. retry includes the
// partitions that failed before.
func (p *poller) poll(ctx context.Context, wait time.Duration, retry bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	asked, wait := p.choose(cancel, wait, retry)
	if len(asked) == 0 {
		backoff.Sleep(ctx, wait)
		return true
	}
	sent := time.Now()
	resp, err := kconn.Request[*kmsg.FetchResponse](ctx, p.o.monitor.Broker(p.o.client, p.node), composePoll(asked, wait))
	if ctx.Err() != nil {
		return true
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	found, failed := p.o.settle(asked, resp, err)
	if !found && !failed { // a broker may return an empty response early
		backoff.Sleep(ctx, min(wait, joinWait)-time.Since(sent))
	}
	return !failed
}

// choose returns the partitions of the next request, and how long the broker may hold it.
func (p *poller) choose(cancel context.CancelFunc, wait time.Duration, retry bool) (map[partitionKey]pollTarget, time.Duration) {
	p.o.mu.Lock()
	defer p.o.mu.Unlock()
	asked, short := map[partitionKey]pollTarget{}, time.Since(p.changed) < time.Second
	for w := range p.o.watches {
		for key, at := range w.partitions {
			failing := p.o.failing[key] != nil
			if at.leader != p.node || failing && !retry {
				continue
			}
			short = short || failing // only a response shows that it has recovered
			offset := w.positions[key].Offset
			if other, ok := asked[key]; !ok || offset < other.offset {
				asked[key] = pollTarget{at.topicID, offset}
			}
		}
	}
	p.cancel = cancel
	if short && len(asked) > 0 {
		p.cancel, wait = nil, min(wait, joinWait)
	}
	return asked, wait
}

func composePoll(asked map[partitionKey]pollTarget, wait time.Duration) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.IsolationLevel = -1, -1, topiclog.ReadCommitted
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, 1, int32(wait.Milliseconds())
	index := map[string]int{}
	for key, at := range asked {
		n, ok := index[key.topic]
		if !ok {
			n = len(req.Topics)
			index[key.topic] = n
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: key.topic, TopicID: at.topicID})
		}
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = key.id, at.offset, 1
		req.Topics[n].Partitions = append(req.Topics[n].Partitions, part)
	}
	return topiclog.Addressed(req)
}

// settle ends the watches that have something to read, and records which partitions have failed.
func (o *OffsetWatcher) settle(asked map[partitionKey]pollTarget, resp *kmsg.FetchResponse, err error) (found, failed bool) {
	var ends map[partitionKey]int64
	var errs map[partitionKey]error
	if err == nil {
		ends, errs = readEnds(asked, resp)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for w := range o.watches {
		for key := range w.partitions {
			offset := w.positions[key].Offset
			if end, ok := ends[key]; ok && (end > offset || end == outOfRange && offset == asked[key].offset) {
				o.finish(w, nil)
				found = true
				break
			}
		}
	}
	for key := range asked {
		if _, ok := ends[key]; ok {
			delete(o.failing, key)
		} else if cause := cmp.Or(err, errs[key]); cause != nil || !found { // a full response may omit partitions
			o.failing[key], failed = fetchError(key, cmp.Or(cause, errOmitted)), true
		}
	}
	return found, failed
}

// outOfRange replaces the end of a partition whose log does not contain the requested offset.
const outOfRange = math.MinInt64

var errOmitted = errors.New("the fetch response omits the partition")

// readEnds returns the readable end or the error of each partition in a response.
func readEnds(asked map[partitionKey]pollTarget, resp *kmsg.FetchResponse) (map[partitionKey]int64, map[partitionKey]error) {
	names := map[[16]byte]string{} // later protocol versions omit the name
	for key, at := range asked {
		names[at.topicID] = key.topic
	}
	ends, errs := make(map[partitionKey]int64, len(asked)), map[partitionKey]error{}
	for _, t := range resp.Topics {
		for n := range t.Partitions {
			p := &t.Partitions[n]
			key := partitionKey{cmp.Or(t.Topic, names[t.TopicID]), p.Partition}
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case err == nil:
				ends[key] = readableEnd(p)
			case errors.Is(err, kerr.OffsetOutOfRange):
				ends[key] = outOfRange
			default:
				errs[key] = err
			}
		}
	}
	return ends, errs
}
