package kafkaio

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
)

// CaughtUp reports whether Poll has returned all records that a partition had at its last fetch,
// which tells an idle partition from one that is waiting for its turn. It returns false if that is
// unknown. Call it from the task's goroutine.
func (i *Ingress) CaughtUp(p router.Partition) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	src := i.sources[partitionKey{p.Topic, p.ID}]
	return src != nil && (src.deleted || src.caughtUp())
}

func (s *source) caughtUp() bool {
	end := s.seenEnd.Load() - 1
	return end >= 0 && end <= s.unpolled()
}

// readableEnd returns the offset up to which a read_committed consumer can read.
func readableEnd(p *kmsg.FetchResponseTopicPartition) int64 {
	if p.LastStableOffset >= 0 {
		return p.LastStableOffset
	}
	return p.HighWatermark
}
