package main

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/feed"
)

// demand says what a scheduled load is.
type demand struct {
	rate     int64         // records per second
	warm     time.Duration // of load ahead of what is timed
	measured time.Duration // of load that is
	next     func() []byte // the next record's key
}

// load is a scheduled run: one goroutine sends, one receives, and at half of what is measured something may happen to the server.
type load struct {
	demand
	schedule schedule
	server   *binary.Server
	topics   *topics
	in, out  string
}

// newLoad is a load that begins in a second, when its goroutines have started.
func newLoad(d demand, s *binary.Server, k *topics, in, out string) *load {
	total := int64((d.warm + d.measured).Seconds() * float64(d.rate))
	return &load{demand: d, schedule: schedule{time.Now().Add(time.Second).UnixNano(), total, d.rate}, server: s, topics: k, in: in, out: out}
}

func (l *load) run(ctx context.Context, meanwhile func(context.Context, *load) error) (*timing, error) {
	from, err := starts(ctx, l.topics.Admin, l.out)
	if err != nil {
		return nil, err
	}
	consumer, err := l.topics.consumer(l.out, from)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	end := time.Unix(0, l.schedule.of(l.schedule.total)).Add(grace)
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	var found *timing
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return l.send(ctx) })
	group.Go(func() (err error) {
		found, err = l.receive(ctx, consumer)
		return err
	})
	if meanwhile != nil {
		group.Go(func() error {
			pause(ctx, time.Until(time.Unix(0, l.schedule.start).Add(l.warm+l.measured/2)))
			return meanwhile(ctx, l)
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return found, nil
}

// bulkRate is from how many records a second on a load is sent as whole batches.
const bulkRate = 50_000

// send keeps to the schedule: a record that is late carries the time it should have had, so that a stall counts in full.
func (l *load) send(ctx context.Context) error {
	if l.rate >= bulkRate {
		return l.sendBulk(ctx)
	}
	sent := feed.NewSent()
	for i := int64(0); i < l.schedule.total && ctx.Err() == nil; {
		for now := time.Now().UnixNano(); i < l.schedule.total && l.schedule.of(i) <= now; i++ {
			l.topics.Client.Produce(ctx, feed.Record(l.in, l.next(), l.schedule.of(i)), sent.Done)
		}
		pause(ctx, tick)
	}
	return sent.Wait(ctx, l.topics.Client)
}

// sendBulk is send by one request at a time, of what has become due meanwhile.
func (l *load) sendBulk(ctx context.Context) error {
	bulk, err := l.topics.Bulk(ctx, l.in)
	for i := int64(0); i < l.schedule.total && err == nil; {
		pause(ctx, time.Until(time.Unix(0, l.schedule.of(i)).Add(feed.Linger)))
		for now, room := time.Now().UnixNano(), true; room && i < l.schedule.total && l.schedule.of(i) <= now; i++ {
			room = bulk.Add(l.next(), l.schedule.of(i))
		}
		err = cmp.Or(ctx.Err(), bulk.Send(ctx))
	}
	return err
}

// pause waits, because load has a schedule.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
