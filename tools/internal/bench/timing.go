package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// grace is how long missing records are waited for after the last was sent.
	grace = 60 * time.Second
	// tick is the longest pause of the generator: a record is sent at most so late.
	tick = 200 * time.Microsecond
)

// timing holds the latencies of requests, or the output of a scheduled load.
type timing struct {
	millis []float64 // must be sorted for quantile
	pairs  []uint64
	silent []silence // all gaps that are long enough to be told from others
}

// silence is a time without a record that was later scheduled than all before.
type silence struct {
	from, to time.Time
	behind   time.Time // when the last of those was scheduled
}

const (
	// audible is the longest gap that nobody takes for a silence: those of epochs are shorter.
	audible = 20 * time.Millisecond
	// killTakes is how long after it is ordered a kill may let records through, on a busy machine.
	killTakes = 100 * time.Millisecond
)

// note takes notice of the gap before a record that was later scheduled than all before.
func (t *timing) note(s silence) {
	if s.to.Sub(s.from) > audible {
		t.silent = append(t.silent, s)
	}
}

// after is how long after a kill records came that were scheduled behind it; 0 when there was no silence. There may be two: a recovery
// publishes what was committed before the kill while it reads the state.
func (t *timing) after(killed time.Time) (took time.Duration) {
	for _, s := range t.silent {
		if s.behind.Before(killed.Add(killTakes)) {
			took = max(took, s.to.Sub(killed))
		}
	}
	return took
}

// within is the longest silence of which a part lies between two moments; 0 when there is none.
func (t *timing) within(from, to time.Time) (longest time.Duration) {
	for _, s := range t.silent {
		if s.to.After(from) && s.from.Before(to) {
			longest = max(longest, s.to.Sub(s.from))
		}
	}
	return longest
}

func (t *timing) quantile(q float64) float64 {
	if len(t.millis) == 0 {
		return math.NaN()
	}
	return t.millis[min(len(t.millis)-1, int(q*float64(len(t.millis))))]
}

// schedule is the times at which records are sent.
type schedule struct {
	start int64 // unix ns
	total int64
	rate  int64 // records per second
}

func (s schedule) of(i int64) int64 { return s.start + i*int64(time.Second)/s.rate }

// index is the record with that time, or -1 for another run's.
func (s schedule) index(scheduled int64) int64 {
	i := (scheduled - s.start) * s.rate / int64(time.Second)
	for _, i := range []int64{i, i + 1} {
		if i >= 0 && i < s.total && s.of(i) == scheduled {
			return i
		}
	}
	return -1
}

// receive reads the output until every record of the schedule is there, or ctx ends.
func (l *load) receive(ctx context.Context, consumer *kgo.Client) (*timing, error) {
	s := l.schedule
	found := &timing{}
	seen := make([]bool, s.total)
	front, arrived := int64(-1), time.Time{}
	var strange error
	for left := s.total; left > 0; {
		fetches := consumer.PollFetches(ctx)
		now := time.Now()
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%d of %d records did not arrive", left, s.total)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			i := s.index(int64(binary.BigEndian.Uint64(r.Value)))
			if i < 0 || seen[i] {
				strange = fmt.Errorf("record of %s[%d] at offset %d came twice, or was never sent", r.Topic, r.Partition, r.Offset)
				return
			}
			seen[i] = true
			left--
			found.pairs = append(found.pairs, pair(r))
			since := time.Duration(s.of(i)-s.start) - l.warm
			if since < 0 {
				return
			}
			if i > front {
				if front >= 0 {
					found.note(silence{arrived, now, time.Unix(0, s.of(front))})
				}
				front, arrived = i, now
			}
		})
		if strange != nil {
			return nil, strange
		}
	}
	return found, nil
}

// starts is the end of each partition, where a consumer of what follows begins.
func starts(ctx context.Context, admin *kadm.Client, topic string) (map[int32]kgo.Offset, error) {
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("list offsets of %s: %w", topic, err)
	}
	from := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) { from[o.Partition] = kgo.NewOffset().At(o.Offset) })
	return from, nil
}
