package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/bypass"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

const (
	// sourceRetry is the first backoff step for a partition, 16 ms. Electing and announcing a new
	// leader takes tens of milliseconds.
	sourceRetry = 4
)

var errHalf = errors.New("the fetch response has no complete record batch")

// mark is a position in a partition's log.
type mark struct {
	offset int64 // the next record to read
	epoch  int32 // leader epoch of the last record read; -1 if unknown
}

// source is a partition that the task owns. Ingress.mu guards its mutable fields. Only the fetcher
// that has marked it busy writes at, and that fetcher may read it without the lock.
type source struct {
	start router.Position
	rule  int // index into functions.Ingress.Topics

	at         mark
	leader     int32 // the broker to fetch from; -1 if none
	epoch      int32 // its leader epoch; -1 if unknown
	unproved   bool  // the leader has changed, and at is not validated yet; see prove
	busy       bool  // part of a request in flight
	paused     bool  // by watermark alignment
	failures   int   // consecutive
	until      time.Time
	problem    error       // the last of those failures
	leaderless bool        // according to the last metadata
	empty      emptyStreak // owned by the fetcher that holds the source busy

	seenEnd   atomic.Int64 // readableEnd of the last response, plus 1
	polled    atomic.Int64 // offset after the last record that Poll returned
	startTime atomic.Int64 // timestamp of the first batch fetched
	written   int64        // high watermark at the last survey
	parked    bool         // the reader has set fetched batches aside, so no more are fetched

	missingSince time.Time // when its topic left the metadata or changed its ID; zero if it has not
	deleted      bool      // it has been missing for deletedAfter
}

func (s *source) key() partitionKey { return partitionKey{s.start.Topic, s.start.ID} }

// ask is one partition in a request.
type ask struct {
	src      *source
	epoch    int32 // the last known leader epoch
	answered bool
	failed   bool
}

// round is the plan for one request.
type round struct {
	asked    []ask
	unproved bool          // it validates leader epochs instead of fetching
	wait     time.Duration // the fetch's maximum wait or, if asked is empty, the time until the next try
}

// fetcher reads the task's partitions that one broker leads. It has at most one request in flight,
// and one delivery waiting for the task.
type fetcher struct {
	in    *Ingress
	node  int32
	wake  chan struct{} // capacity 1: the sources have changed
	taken chan struct{} // capacity 1: the task has taken the delivery

	failures int       // consecutive; run owns this group of fields
	sent     time.Time // when the last fetch was sent
	full     bool      // the last fetch was full
	behind   bool      // it left records in some partition
	turn     int       // rotates the first partition of a request, for fairness

	sources []*source          // led by node, sorted; Ingress.mu guards this group of fields
	cancel  context.CancelFunc // cancels the request in flight; nil if none
	spare   *delivery          // returned by the task for reuse
	problem error              // why requests keep failing; nil if they do not
}

// run fetches until ctx is done or a non-retriable error occurs.
func (f *fetcher) run(ctx context.Context) error {
	for f.pace(ctx) == nil {
		asking, cancel := context.WithCancel(ctx) // canceled when the sources change
		r := f.choose(cancel, time.Now())
		var err error
		switch {
		case len(r.asked) == 0:
			f.rest(ctx, r.wait)
		case r.unproved:
			err = f.prove(ctx, asking, &r)
		default:
			err = f.fetch(ctx, asking, &r)
		}
		cancel()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// choose selects the partitions of the next request and marks them busy. Those that need epoch
// validation go first, in a request of their own. nudge calls cancel if the sources change.
func (f *fetcher) choose(cancel context.CancelFunc, now time.Time) round {
	r := round{wait: kconn.FetchWait}
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	for n := range f.sources {
		src := f.sources[(n+f.turn)%len(f.sources)]
		if src.paused || src.parked {
			r.wait = min(r.wait, pausedWait)
		}
		if src.busy || src.paused || src.parked || src.at.offset >= src.limit() {
			continue
		}
		if left := src.until.Sub(now); left > 0 {
			r.wait = min(r.wait, left)
			continue
		}
		if src.unproved && !r.unproved {
			r.asked, r.unproved = r.asked[:0], true
		}
		if src.unproved == r.unproved {
			r.asked = append(r.asked, ask{src: src, epoch: src.epoch})
		}
	}
	for _, a := range r.asked {
		a.src.busy = true
	}
	f.turn++
	f.cancel = cancel
	return r
}

// rest waits until the sources change, for at most wait.
func (f *fetcher) rest(ctx context.Context, wait time.Duration) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-f.wake:
	case <-ctx.Done():
	}
}

// nudge makes a fetcher choose its partitions again. The caller holds Ingress.mu.
func (f *fetcher) nudge() {
	token(f.wake)
	if f.cancel != nil {
		f.cancel()
	}
}

// fetch sends one request, and waits until the task has taken the result.
func (f *fetcher) fetch(ctx, asking context.Context, r *round) error {
	f.sent, f.full, f.behind = time.Now(), false, false
	resp, err := send[*bypass.Response](asking, f, bypass.Request{Request: compose(r.asked, r.wait), Pool: &f.in.bypass})
	if err == nil && resp != nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil || resp == nil {
		f.release(r, nil)
		return f.trouble(ctx, err)
	}
	f.failures = 0
	d, err := f.read(ctx, resp.FetchResponse, r.asked)
	empty := d == nil || len(d.parts) == 0
	if empty {
		f.in.bypass.Put(resp.Buffer)
	} else {
		d.room = resp.Buffer
	}
	if f.release(r, d); empty { // otherwise the task now owns d
		return err
	}
	token(f.in.ready)
	token(f.in.fetched)
	token(f.in.used)
	select {
	case <-f.taken:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// send sends a request to f's broker. If nudge cancels it, both results are nil.
func send[R kmsg.Response](asking context.Context, f *fetcher, req kmsg.Request) (R, error) {
	resp, err := kconn.Request[R](asking, f.in.watch.Broker(f.in.cl, f.node), req)
	if asking.Err() != nil {
		err = nil
	}
	return resp, err
}

// trouble backs off after a failed request, or returns err if it is not retriable. It ignores nil.
func (f *fetcher) trouble(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if !kconn.Retriable(err) {
		return fmt.Errorf("fetch from broker %d: %w", f.node, kconn.AuthError(err))
	}
	// The broker may be gone permanently, and its partitions may have moved.
	token(f.in.look)
	if f.failures++; f.failures == failuresSaid {
		f.in.mu.Lock()
		f.problem = err
		f.in.mu.Unlock()
		f.in.cfg.Log.Warn("broker is not responding; retrying", "broker", f.node, "err", err)
	}
	return kconn.Pause(ctx, f.failures)
}

// release ends a request: it queues the delivery, advances the sources, and frees them for any
// fetcher. This must be atomic, or another fetcher could deliver later records first.
func (f *fetcher) release(r *round, d *delivery) {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	f.cancel = nil
	if f.failures == 0 {
		f.problem = nil
	}
	if d != nil && len(d.parts) > 0 {
		for n := range d.parts {
			p := &d.parts[n]
			p.src.at = p.end
		}
		f.in.queue = append(f.in.queue, d)
	}
	for _, a := range r.asked {
		a.src.busy = false
		if d != nil && !a.failed {
			a.src.failures = 0
		}
		if to := f.in.fetchers[a.src.leader]; to != nil && to != f {
			to.nudge()
		}
	}
}

// compose builds a fetch request. The broker fills the partitions in the given order.
func compose(asked []ask, wait time.Duration) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	// Fetch sessions are not used; see docs/decisions/009.
	req.ReplicaID, req.SessionEpoch, req.IsolationLevel = -1, -1, topiclog.ReadCommitted
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, topiclog.FetchBytes, int32(max(wait.Milliseconds(), 1))
	parts := make([]kmsg.FetchRequestTopicPartition, len(asked))
	for n, a := range asked {
		p := &parts[n]
		p.Default()
		p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = a.src.start.ID, a.src.at.offset, a.epoch, topiclog.FetchPartitionBytes
		last := len(req.Topics) - 1
		if last < 0 || req.Topics[last].Topic != a.src.start.Topic {
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID, t.Partitions = a.src.start.Topic, a.src.start.TopicID, parts[n:n]
			req.Topics = append(req.Topics, t)
			last++
		}
		t := &req.Topics[last]
		t.Partitions = t.Partitions[:len(t.Partitions)+1]
	}
	return topiclog.Addressed(req)
}

// read turns a response into a delivery. It handles retriable partition errors and returns others.
func (f *fetcher) read(ctx context.Context, resp *kmsg.FetchResponse, asked []ask) (*delivery, error) {
	d := f.blank()
	bytes, last := 0, 0
	for t := range resp.Topics {
		topic := &resp.Topics[t]
		for n := range topic.Partitions {
			p := &topic.Partitions[n]
			if last = find(asked, last, topic, p.Partition); last < 0 || asked[last].answered {
				return nil, fmt.Errorf("fetch from broker %d: the response has partition %d, which was not requested: %w", f.node, p.Partition, recordbatch.ErrCorrupt)
			}
			src := asked[last].src
			asked[last].answered = true
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				if err := f.judge(ctx, &asked[last], p, err); err != nil {
					return nil, err
				}
				continue
			}
			bytes += len(p.RecordBatches)
			src.seenEnd.Store(readableEnd(p) + 1)
			err := d.add(src, p)
			if err != nil {
				return nil, fmt.Errorf("fetch %s[%d] at offset %d: %w", src.start.Topic, src.start.ID, src.at.offset, err)
			}
			f.behind = f.behind || d.reaches(src) < readableEnd(p)
		}
	}
	f.full = bytes >= fullBytes
	if bytes == 0 {
		f.skipCompacted(ctx, d, resp, asked)
	}
	for n := range asked { // a full response may omit a partition or truncate its first batch
		if a := &asked[n]; len(d.parts) == 0 && !a.failed && (bytes > 0 || !a.answered) {
			f.stumble(a, errHalf)
		}
	}
	d.seal()
	return d, nil
}

// find returns the index in asked of a response's partition, or -1. Responses keep the order of the
// request, so the search starts at the previous match.
func find(asked []ask, from int, topic *kmsg.FetchResponseTopic, partition int32) int {
	from = max(from, 0)
	for n := range asked {
		at := (from + n) % len(asked)
		s := &asked[at].src.start
		if s.ID == partition && (s.Topic == topic.Topic || topic.Topic == "" && s.TopicID == topic.TopicID) {
			return at
		}
	}
	return -1
}

// judge returns a partition's error if it must end the attempt, or else schedules a retry.
func (f *fetcher) judge(ctx context.Context, a *ask, p *kmsg.FetchResponseTopicPartition, err error) error {
	src := a.src
	switch {
	case kconn.IsAuth(err):
		return fmt.Errorf("fetch %s[%d]: %w", src.start.Topic, src.start.ID, kconn.AuthError(err))
	case errors.Is(err, kerr.OffsetOutOfRange):
		return f.in.truncated(ctx, src, err)
	case !kerr.IsRetriable(err) && !errors.Is(err, kerr.UnknownTopicID) && !errors.Is(err, kerr.InconsistentTopicID):
		return fmt.Errorf("fetch %s[%d]: %w", src.start.Topic, src.start.ID, err)
	}
	if hint := p.CurrentLeader; hint.LeaderID >= 0 && f.in.follow(src, hint.LeaderID, hint.LeaderEpoch) {
		return nil
	}
	f.stumble(a, err)
	return nil
}

// stumble backs off a partition and requests discovery, which finds its leader, compares topic IDs,
// and tells a starting broker from a deleted topic.
func (f *fetcher) stumble(a *ask, err error) {
	a.failed = true
	src := a.src
	f.in.mu.Lock()
	src.failures++
	src.problem = err
	src.until = time.Now().Add(kconn.Backoff(src.failures + sourceRetry))
	said := src.failures == failuresSaid
	f.in.mu.Unlock()
	token(f.in.look)
	if said {
		f.in.cfg.Log.Warn("cannot fetch partition; retrying", "topic", src.start.Topic, "partition", src.start.ID, "err", err)
	}
}

// truncated returns the error for an out-of-range offset, with the log's actual range.
func (i *Ingress) truncated(ctx context.Context, src *source, cause error) error {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	topic, id := src.start.Topic, src.start.ID
	bounds, advice, to := "unknown", "to choose where to continue", "POSITION"
	starts, err := i.adm.ListStartOffsets(ctx, topic)
	if err == nil {
		var ends kadm.ListedOffsets
		if ends, err = i.adm.ListEndOffsets(ctx, topic); err == nil {
			start, _ := starts.Lookup(topic, id)
			end, _ := ends.Lookup(topic, id)
			bounds = fmt.Sprintf("%d to %d", start.Offset, end.Offset)
			if src.at.offset < start.Offset {
				advice, to = "to skip the deleted records", "earliest"
			}
		}
	}
	return fmt.Errorf("%w: topic %s partition %d at offset %d, the log holds %s: fetch %s[%d]: %w; %s, run %s",
		router.ErrTruncated, topic, id, src.at.offset, bounds, topic, id, cause, advice, i.setOffsets(topic, fmt.Sprintf("--partition %d --to %s", id, to)))
}

// insert adds a source in sorted order. The caller holds Ingress.mu.
func (f *fetcher) insert(src *source) {
	n, _ := slices.BinarySearchFunc(f.sources, src.key(), func(s *source, key partitionKey) int { return comparePartitions(s.key(), key) })
	f.sources = slices.Insert(f.sources, n, src)
}

func comparePartitions(a, b partitionKey) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id))
}
