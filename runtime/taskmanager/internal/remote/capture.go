package remote

import "github.com/weir-run/weir/runtime/taskmanager/internal/queue"

// chunkBytes is the size of the buffers that addresses share for their first message. One address
// can keep a whole chunk in memory, which addressCost covers.
const chunkBytes = addressCost

// allocate returns an empty buffer for the first message of an address. Consecutive buffers are
// adjacent, so that Capture can merge them (make bench-peers PEERFLAGS=-remote).
func (d *Dispatcher) allocate(size int) []byte {
	if size > chunkBytes/4 {
		return make([]byte, 0, size)
	}
	if size > len(d.chunk) {
		d.chunk = make([]byte, chunkBytes)
	}
	b := d.chunk[:0]
	d.chunk = d.chunk[size:]
	return b
}

// Capture implements queue.Holder. Most addresses of a backlog are ready, and so in the order of
// their buffers.
func (d *Dispatcher) Capture() []queue.Part {
	var runs [][]byte
	for c := range d.pool.InFlight {
		runs = append(runs, c.address.pending)
	}
	for _, a := range d.retries {
		runs = append(runs, a.pending)
	}
	for _, f := range d.waiting {
		for _, a := range f.ready {
			runs = appendMerged(runs, a.pending)
		}
	}
	return queue.AppendRuns(make([]queue.Part, 0, len(runs)), runs)
}

// appendMerged appends a non-empty run, or extends the last one if run follows it in memory.
func appendMerged(runs [][]byte, run []byte) [][]byte {
	if i := len(runs) - 1; i >= 0 {
		last := runs[i]
		if spare := last[len(last):cap(last)]; len(spare) >= len(run) && &spare[0] == &run[0] {
			runs[i] = last[:len(last)+len(run)]
			return runs
		}
	}
	return append(runs, run)
}
