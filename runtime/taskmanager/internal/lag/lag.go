// Package lag measures how far a task is behind an ingress. It compares the consumed offsets with
// the ends of the partitions on demand, so the result does not depend on the task making progress.
package lag

import (
	"cmp"
	"sync"
	"time"

	"github.com/weir-run/weir/router"
)

// Gauge measures one task's share of an ingress. It is safe for concurrent use.
type Gauge struct {
	Ingress  string
	measurer router.Measurer // nil if only fetches report the ends

	mu         sync.Mutex
	partitions map[router.Partition]*partition
}

type partition struct {
	consumed router.Position
	pending  int64
	since    int64 // start of the backlog, in Unix milliseconds; 0 if unknown
}

// New returns a gauge for an ingress.
func New(id string, in router.Ingress) *Gauge {
	return &Gauge{Ingress: id, measurer: router.As[router.Measurer](in), partitions: map[router.Partition]*partition{}}
}

func (g *Gauge) partition(id router.Partition) *partition {
	if g.partitions[id] == nil {
		g.partitions[id] = &partition{}
	}
	return g.partitions[id]
}

// Consumed records that the task has processed a fetch.
func (g *Gauge) Consumed(fetch *router.Fetch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.partition(fetch.Partition)
	p.consumed, p.pending, p.since = fetch.Next, fetch.HighWater-fetch.Next.Offset, fetch.FilteredTime
	if n := len(fetch.Records); n > 0 {
		p.since = max(fetch.Records[n-1].Time, 1)
	}
}

// Read returns the number of unread records and the age of the oldest backlog. That is the age of
// the last record read, or of the first unread one after a restart. If a partition had caught up,
// its age counts from the Read that found new records, because its last record may be very old.
func (g *Gauge) Read(now time.Time) (records int64, age time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var extents []router.Extent
	if g.measurer != nil {
		extents = g.measurer.Extents()
	}
	for i := range extents {
		e := &extents[i]
		p := g.partition(e.Start.Partition)
		next := e.Next(&p.consumed)
		if p.pending = e.Readable - next; next == e.Start.Offset && e.StartTime > 0 {
			p.since = e.StartTime
		}
	}
	for _, p := range g.partitions {
		if p.pending <= 0 {
			p.since = 0
			continue
		}
		p.since = cmp.Or(p.since, now.UnixMilli())
		records, age = records+p.pending, max(age, now.Sub(time.UnixMilli(p.since)))
	}
	return records, age
}
