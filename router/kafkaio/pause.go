package kafkaio

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/router"
)

// pausedWait limits how long a broker holds a fetch that omits a paused partition, and so how long
// that partition takes to resume.
const pausedWait = 20 * time.Millisecond

// Pause implements router.Pauser.
func (i *Ingress) Pause(p router.Partition, paused bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	src := i.sources[partitionKey{p.Topic, p.ID}]
	if src == nil || i.library != nil && src.at.offset >= src.limit() {
		return
	}
	src.paused = paused
	token(i.fetched)
	switch f := i.fetchers[src.leader]; {
	case i.library != nil && paused:
		i.cl.PauseFetchPartitions(map[string][]int32{p.Topic: {p.ID}})
	case i.library != nil:
		i.cl.ResumeFetchPartitions(map[string][]int32{p.Topic: {p.ID}})
	case f != nil && !paused:
		token(f.wake) // a request in progress is left to finish, since cancelling closes its connection
	}
}

// park sets the rest of the current part aside if its partition is paused or has earlier batches
// parked, and reports whether it did. The fetches in flight can hold hundreds of thousands of
// records, which take far less memory as batches than as open windows. mu guards the sources.
func (r *reader) park(mu *sync.Mutex) bool {
	part := &r.work.parts[r.part]
	if !part.src.paused && !part.src.parked { // only this goroutine writes them
		return false
	}
	mu.Lock()
	defer mu.Unlock()
	n := slices.IndexFunc(r.parked, func(p portion) bool { return p.src == part.src })
	if n < 0 {
		if !part.src.paused || part.src.deleted {
			return false
		}
		n, r.parked = len(r.parked), append(r.parked, portion{src: part.src})
	}
	p := &r.parked[n]
	p.end, p.highWater, p.src.parked = part.end, part.highWater, true
	for _, b := range part.batches[r.batch:] {
		if r.work.from != nil { // the response buffer will be reused
			b.Records = bytes.Clone(b.Records)
		}
		p.batches = append(p.batches, b)
	}
	return true
}

// unpark starts reading the parked batches of a resumed partition, and reports whether there is one.
func (r *reader) unpark(mu *sync.Mutex) bool {
	if len(r.parked) == 0 {
		return false
	}
	mu.Lock()
	defer mu.Unlock()
	n := slices.IndexFunc(r.parked, func(p portion) bool { return !p.src.paused || p.src.deleted })
	if n < 0 {
		return false
	}
	r.work, r.part, r.batch = &delivery{parts: []portion{r.parked[n]}}, 0, 0
	r.parked = slices.Delete(r.parked, n, n+1)
	return true
}

// refetch resumes fetching a partition after its parked batches have been read.
func (i *Ingress) refetch(src *source) {
	i.mu.Lock()
	defer i.mu.Unlock()
	src.parked = false
	if f := i.fetchers[src.leader]; f != nil {
		token(f.wake)
	}
}
