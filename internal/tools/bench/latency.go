package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/tools/bench/feed"
	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// latencyRate is what the goals are stated for, in records per second.
	latencyRate = 10_000
	// warmUp is load ahead of what counts: a broker's JVM compiles while it warms up, on the same cores. Half a minute on,
	// its compiler still takes half of one; after a minute, a tenth.
	warmUp = 60 * time.Second
	// grace is how long missing records are waited for after the last was sent.
	grace = 60 * time.Second
	// tick is the longest pause of the generator: a record is sent at most so late.
	tick = 200 * time.Microsecond
)

// latency sends on a schedule and measures until a read_committed consumer has each record.
func (b *bench) latency(ctx context.Context) error {
	if err := b.floors(ctx); err != nil {
		return err
	}
	for _, run := range []struct {
		delivery, interval string
		median, target     string
		prompt             bool
	}{
		{delivery: "exactly-once", interval: "10ms", target: "<= 60"},
		{delivery: "exactly-once", interval: "auto", median: "<= 12", target: "<= 30"},
		{delivery: "at-least-once", interval: "auto", prompt: true, median: "<= 2", target: "<= 10"},
	} {
		j := job{name: "latency-" + run.delivery + "-" + run.interval, parallelism: 1, interval: run.interval, delivery: run.delivery, kafka: true}
		load := b.usual()
		load.prompt = run.prompt
		others := machine.OthersShare()
		found, err := b.timed(ctx, j, load, nil)
		if err != nil {
			return fmt.Errorf("%s, interval %s: %w", run.delivery, run.interval, err)
		}
		name := run.delivery + " latency at 10 k records/s, epochs " + run.interval + ", "
		b.add(name+"p50", found.quantile(0.5), "ms", run.median)
		b.add(name+"p99", found.quantile(0.99), "ms", run.target)
		b.add(name+"p99.9", found.quantile(0.999), "ms", "")
		b.add(name+"max", found.quantile(1), "ms", "")
		b.add(name+othersTook, others(), "%", "")
		if undisturbed, seconds := found.others.calm(found.seconds); seconds >= calmSeconds {
			b.add(name+"p99 of seconds in which they took none", undisturbed.quantile(0.99), "ms", run.target)
			b.add(name+"such seconds", float64(seconds), "", "")
		}
	}
	return nil
}

// floors measures both ways of sending without weir.
func (b *bench) floors(ctx context.Context) error {
	for _, run := range []struct {
		name   string
		prompt bool
	}{{name: "gathering " + feed.Linger.String()}, {name: "each at once", prompt: true}} {
		load := b.usual()
		load.prompt = run.prompt
		found, err := b.alone(ctx, load)
		if err != nil {
			return fmt.Errorf("latency without weir, %s: %w", run.name, err)
		}
		name := "latency of the broker alone at 10 k records/s, the generator sending " + run.name + ", "
		b.add(name+"p50", found.quantile(0.5), "ms", "")
		b.add(name+"p99", found.quantile(0.99), "ms", "")
	}
	return nil
}

// timing is what one latency run found.
type timing struct {
	millis  []float64   // of each record behind the warm-up, sorted at the end
	seconds [][]float64 // the same by the second of its schedule, from the end of the warm-up on
	pairs   []uint64
	silent  []silence // all gaps that are long enough to be told from others
	others  others
}

// add notes a record that was scheduled so long after the warm-up.
func (t *timing) add(since time.Duration, millis float64) {
	t.millis = append(t.millis, millis)
	second := int(since / time.Second)
	for len(t.seconds) <= second {
		t.seconds = append(t.seconds, nil)
	}
	t.seconds[second] = append(t.seconds[second], millis)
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

// usual is the load that the goals of latency and recovery are stated for.
func (b *bench) usual() demand {
	return demand{rate: latencyRate, warm: warmUp, measured: b.measured(), next: uniform(b.keys)}
}

// timed runs one job under scheduled load, with meanwhile at half of what is measured, and checks every record of the output.
func (b *bench) timed(ctx context.Context, j job, d demand, meanwhile func(context.Context, *load) error) (*timing, error) {
	k, err := dialWith(b.kafka, d.gathers())
	if err != nil {
		return nil, err
	}
	defer k.Close()
	s, err := b.fresh(ctx, k, j)
	if err != nil {
		return nil, err
	}
	var found *timing
	if err = b.deploy(ctx, s, j); err == nil {
		found, err = newLoad(d, s, k, j.in(), j.out()).run(ctx, meanwhile)
	}
	if b.end(s); err != nil {
		return nil, err
	}
	return found, errors.Join(exact(found.pairs, true), k.drop(ctx, j.in(), j.out()))
}

// alone runs a load without weir, from its generator through the broker to its consumer: what else the figures hold.
func (b *bench) alone(ctx context.Context, d demand) (*timing, error) {
	k, err := dialWith(b.kafka, d.gathers())
	if err != nil {
		return nil, err
	}
	defer k.Close()
	const topic = "latency-alone"
	if err := k.recreate(ctx, topic); err != nil {
		return nil, err
	}
	machine.Quiet(ctx)
	return newLoad(d, nil, k, topic, topic).run(ctx, nil)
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
			if l.counts == nil || l.counts(r.Key) {
				found.add(since, float64(now.UnixNano()-s.of(i))/1e6)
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
	slices.Sort(found.millis)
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
