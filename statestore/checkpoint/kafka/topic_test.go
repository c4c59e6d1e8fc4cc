package kafka_test

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// lag and retention apply to in-memory topics, in synctest time.
const (
	lag       = 5 * time.Minute
	retention = 24 * time.Hour
)

// topic is an in-memory compacted topic, which may compact in any way that Kafka can.
type topic struct {
	random *rand.Rand

	mu         sync.Mutex // guards what follows
	partitions [3]partition
}

type partition struct {
	records []stored // after compaction
	written []stored // before compaction
}

type stored struct {
	offset int64
	at     time.Time
	key    string
	value  []byte
	gone   time.Time // when a tombstone may be removed; zero until the cleaner sees it
}

func (p *partition) end() int64 { return int64(len(p.written)) }

// compact simulates Kafka's log cleaner: it removes replaced records and expired tombstones, up to
// an offset older than the lag. If killed, it cleans only a prefix. choose picks both offsets.
func (t *topic) compact(choose func(most int64) (upTo, killed int64)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for n := range t.partitions {
		p := &t.partitions[n]
		most := p.end()
		if young := slices.IndexFunc(p.written, func(r stored) bool { return now.Sub(r.at) < lag }); young >= 0 {
			most = int64(young)
		}
		upTo, killed := choose(most)
		last := map[string]int64{}
		for _, r := range p.written[:upTo] {
			last[r.key] = r.offset
		}
		p.records = slices.DeleteFunc(p.records, func(r stored) bool {
			return r.offset < killed && (r.offset < last[r.key] || r.value == nil && !r.gone.IsZero() && now.After(r.gone))
		})
		for i := range p.records {
			if r := &p.records[i]; r.offset < killed && r.value == nil && r.gone.IsZero() {
				r.gone = now.Add(retention)
			}
		}
	}
}

func wholly(most int64) (upTo, killed int64) { return most, most }

// partly chooses at random. It is called under the topic's lock.
func (t *topic) partly(most int64) (upTo, killed int64) {
	upTo = t.random.Int64N(most + 1)
	return upTo, t.random.Int64N(upTo + 1)
}

// before returns the uncompacted topic as it was before an offset of partition 0.
func (t *topic) before(offset int64) *topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := &topic{random: t.random}
	for n, p := range t.partitions {
		all := slices.Clone(p.written)
		if n == 0 {
			all = all[:offset]
		}
		was.partitions[n] = partition{records: all, written: all}
	}
	return was
}

// left counts the records that are not tombstones.
func (t *topic) left() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.partitions {
		for _, r := range p.records {
			if r.value != nil {
				n++
			}
		}
	}
	return n
}

var errKilled = errors.New("this process was killed")

// process is one process's view of the topic. It can be killed during an Append, before or after
// the broker accepts it, or paused in any call.
type process struct {
	*topic
	life  int // Append calls until it is killed
	taken bool
	stops func()        // called within every call
	hurry time.Duration // if set, overrides the lag

	file int64 // offset of its last file record
}

func (p *process) Partitions() int          { return len(p.partitions) }
func (p *process) Lag() time.Duration       { return cmp.Or(p.hurry, lag) }
func (p *process) Retention() time.Duration { return retention }

func (p *process) stop() {
	if p.stops != nil {
		p.stops()
	}
}

func (p *process) Append(ctx context.Context, partition int, records ...[2][]byte) (int64, error) {
	p.stop()
	defer p.stop()
	if err := ctx.Err(); err != nil && p.stops == nil {
		return 0, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.life--; p.life < 0 || p.life == 0 && !p.taken {
		return 0, errKilled
	}
	to := &p.partitions[partition]
	offset := to.end()
	for _, r := range records {
		one := stored{offset: to.end(), at: time.Now(), key: string(r[0]), value: slices.Clone(r[1])}
		if strings.HasPrefix(one.key, "file/") && one.value != nil {
			p.file = one.offset
		}
		to.records, to.written = append(to.records, one), append(to.written, one)
	}
	if p.life == 0 {
		return 0, errKilled
	}
	return offset, nil
}

func (p *process) Start(context.Context, int) (int64, error) { return 0, nil }

func (p *process) End(ctx context.Context, partition int, _ int64) (int64, error) {
	p.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.life <= 0 {
		return 0, errKilled
	}
	return p.partitions[partition].end(), ctx.Err()
}

// readAtOnce is small, so that the log changes while it is read.
const readAtOnce = 3

func (p *process) Read(_ context.Context, partition int, from int64, _ int, visit func(int64, []byte, []byte)) (int64, error) {
	p.stop()
	p.mu.Lock()
	next, seen := p.partitions[partition].end(), []stored{}
	for _, r := range p.partitions[partition].records {
		if r.offset >= from && len(seen) == readAtOnce {
			next = r.offset
			break
		}
		if r.offset >= from {
			seen = append(seen, r)
		}
	}
	p.mu.Unlock()
	for _, r := range seen {
		visit(r.offset, []byte(r.key), r.value)
	}
	return next, nil
}

// slow is a topic whose reads take a third of the operation timeout, and fail after it.
type slow struct{ *process }

func (s slow) Read(ctx context.Context, partition int, from int64, bytes int, visit func(int64, []byte, []byte)) (int64, error) {
	time.Sleep(20 * time.Second)
	if err := ctx.Err(); err != nil {
		return from, err
	}
	return s.process.Read(ctx, partition, from, bytes, visit)
}
