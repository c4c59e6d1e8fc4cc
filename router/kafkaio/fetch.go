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
	// fetchGap is the least time between two fetches of one broker, unless the last one was full: under a steady trickle
	// a broker would otherwise answer each record on its own, which costs it more than to write them. A record that
	// comes after a pause meets a fetch that waits for it.
	fetchGap = 2 * time.Millisecond
	// fullBytes is the size of a fetch after which the next follows at once: there is a backlog to be read.
	fullBytes = 256 << 10
	// sourceRetry is the back-off step at which the retries of one partition begin, 16 ms: a new leader is elected, and
	// known, in tens of milliseconds.
	sourceRetry = 4
)

var errHalf = errors.New("the fetch response has no complete record batch")

// mark is a place in the log of a partition.
type mark struct {
	offset int64 // the next record to read
	epoch  int32 // of the leader that appended the last record read; -1 unknown
}

// source is one partition that the task owns. What changes is guarded by Ingress.mu; at is written by the fetcher that
// holds the source busy, and read by that one without the lock.
type source struct {
	start router.Position
	rule  int // index into functions.Ingress.Topics

	at         mark
	leader     int32 // the broker that is fetched from; -1 is nobody
	epoch      int32 // of that leader; -1 unknown
	unproved   bool  // the leader has changed, and has not shown that its log goes up to at
	busy       bool  // part of a request that is under way
	paused     bool  // by watermark alignment
	failures   int   // in a row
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

// ask is a source as it is asked for in one request.
type ask struct {
	src      *source
	epoch    int32 // the leader's, as far as it is known
	answered bool
	failed   bool
}

// round is one request and what it asks for.
type round struct {
	asked    []ask
	unproved bool          // it only proves them
	wait     time.Duration // how long the broker may hold it, or, with nothing asked for, until there may be something
}

// fetcher reads from one broker the partitions of this task that it leads: one request at a time, and one delivery that
// the task has not taken yet.
type fetcher struct {
	in    *Ingress
	node  int32
	wake  chan struct{} // capacity 1: the sources have changed
	taken chan struct{} // capacity 1: the task has taken the delivery

	failures int       // in a row; owned by run, as the fields below
	sent     time.Time // when the last fetch was sent
	full     bool      // the last fetch was full
	turn     int       // which source is first in the next request, so that each gets its share

	sources []*source          // led by node, by topic and partition; guarded by Ingress.mu, as the fields below
	cancel  context.CancelFunc // of the request under way; nil when there is none
	spare   *delivery          // one that the task has given back
	problem error              // why requests keep failing; nil if they do not
}

// run fetches until ctx is done. What does not heal ends it with an error.
func (f *fetcher) run(ctx context.Context) error {
	for f.pace(ctx) == nil {
		asking, cancel := context.WithCancel(ctx) // ends when the sources change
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

// choose takes the sources of the next request, and makes them busy: those that must be proved first, by themselves.
// Should they change, cancel is called.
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

// rest waits until sources have changed, or for as long as wait.
func (f *fetcher) rest(ctx context.Context, wait time.Duration) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-f.wake:
	case <-ctx.Done():
	}
}

// nudge has a fetcher look at its sources again. It is called with Ingress.mu held.
func (f *fetcher) nudge() {
	token(f.wake)
	if f.cancel != nil {
		f.cancel()
	}
}

// pace keeps the distance between fetches.
func (f *fetcher) pace(ctx context.Context) error {
	left := fetchGap - time.Since(f.sent)
	if f.full || left <= 0 {
		return ctx.Err()
	}
	return kconn.Sleep(ctx, left)
}

// fetch is one request and its delivery to the task, which it waits for.
func (f *fetcher) fetch(ctx, asking context.Context, r *round) error {
	f.sent, f.full = time.Now(), false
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
	if f.release(r, d); empty { // else d is the task's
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

// send asks the broker of f. A change of sources cuts it short: then there is neither an answer nor an error.
func send[R kmsg.Response](asking context.Context, f *fetcher, req kmsg.Request) (R, error) {
	resp, err := kconn.Request[R](asking, f.in.watch.Broker(f.in.cl, f.node), req)
	if asking.Err() != nil {
		err = nil
	}
	return resp, err
}

// trouble waits after a request that had no answer, when err heals by itself. Nil is no trouble.
func (f *fetcher) trouble(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if !kconn.Retriable(err) {
		return fmt.Errorf("fetch from broker %d: %w", f.node, kconn.AuthError(err))
	}
	// The broker may be gone for good, and its partitions be elsewhere.
	token(f.in.look)
	if f.failures++; f.failures == failuresSaid {
		f.in.mu.Lock()
		f.problem = err
		f.in.mu.Unlock()
		f.in.cfg.Log.Warn("broker is not responding; retrying", "broker", f.node, "err", err)
	}
	return kconn.Pause(ctx, f.failures)
}

// release ends a request: what it brought is the task's and moves its sources on, and they may be asked for again, here or
// elsewhere. All of that is one step, or another fetcher could hand out first what comes later.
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

// compose makes the request. Its partitions stand in the order in which the broker is to fill it.
func compose(asked []ask, wait time.Duration) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.IsolationLevel = -1, -1, topiclog.ReadCommitted // no session: see docs/decisions/009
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

// read takes what a fetch brought, and acts upon the errors of single partitions. The error of one that does not heal
// comes back.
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
		}
	}
	f.full = bytes >= fullBytes
	if bytes == 0 {
		f.skipCompacted(ctx, d, resp, asked)
	}
	for n := range asked { // a fetch that was full before it came to a partition leaves it out, or half of a batch in it
		if a := &asked[n]; len(d.parts) == 0 && !a.failed && (bytes > 0 || !a.answered) {
			f.stumble(a, errHalf)
		}
	}
	d.seal()
	return d, nil
}

// find is the index of the ask that a partition of an answer belongs to. Answers keep the order of what was asked, so it
// is looked for from the last one on.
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

// judge decides whether the error of a partition ends the attempt (it comes back, named) or heals by itself (nil).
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

// stumble puts a source off, and has the cluster looked at: discovery finds its leader, compares topic ids, and knows a
// broker that has just started from a topic that is gone.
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

// truncated names the position that is outside of its log, and the log's range.
func (i *Ingress) truncated(ctx context.Context, src *source, cause error) error {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	topic, id := src.start.Topic, src.start.ID
	bounds := "unknown"
	starts, err := i.adm.ListStartOffsets(ctx, topic)
	if err == nil {
		var ends kadm.ListedOffsets
		if ends, err = i.adm.ListEndOffsets(ctx, topic); err == nil {
			start, _ := starts.Lookup(topic, id)
			end, _ := ends.Lookup(topic, id)
			bounds = fmt.Sprintf("%d to %d", start.Offset, end.Offset)
		}
	}
	return fmt.Errorf("%w: topic %s partition %d at offset %d, the log holds %s: fetch %s[%d]: %w", router.ErrTruncated, topic, id, src.at.offset, bounds, topic, id, cause)
}

// insert keeps the sources of a fetcher in order. It is called with Ingress.mu held.
func (f *fetcher) insert(src *source) {
	n, _ := slices.BinarySearchFunc(f.sources, src.key(), func(s *source, key partitionKey) int { return comparePartitions(s.key(), key) })
	f.sources = slices.Insert(f.sources, n, src)
}

func comparePartitions(a, b partitionKey) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id))
}
