package taskmanager

import (
	"fmt"
	"sync/atomic"

	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// transmit sends a batch of at-least-once output. The egress acknowledges each chunk from its own
// goroutines.
func (t *task) transmit(s *output.Batch) {
	var left atomic.Int64
	left.Store(int64(len(s.Chunks)))
	t.worker.unsent.add()
	published := t.tracer.Publish(s.Chunks)
	for _, chunk := range s.Chunks {
		t.scope.Plan.Clusters[s.Cluster].Egress.Send(chunk, func(err error) {
			if err != nil {
				published(err)
				t.worker.fail(fmt.Errorf("send at-least-once output: %w", err))
				return
			}
			if left.Add(-1) != 0 {
				return
			}
			published(nil)
			t.commands.Put(command{acked: s})
			if w := t.worker; w.unsent.done() && w.gateway.ending.Load() {
				w.events.Put(func() { w.reportFinished() })
			}
		})
	}
}
