package kafkaio

import (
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
	if src == nil || src.at.offset >= src.limit() {
		return
	}
	src.paused = paused
	switch f := i.fetchers[src.leader]; {
	case i.library != nil && paused:
		i.cl.PauseFetchPartitions(map[string][]int32{p.Topic: {p.ID}})
	case i.library != nil:
		i.cl.ResumeFetchPartitions(map[string][]int32{p.Topic: {p.ID}})
	case f != nil && !paused:
		token(f.wake) // a request in progress is left to finish, since cancelling closes its connection
	}
}
