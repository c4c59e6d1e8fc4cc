package exchange

import (
	"sync"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// Link returns the inbox in which from puts its frames for to. If to is in this process, inbox is
// where those frames must arrive; otherwise it is nil.
type Link func(from, to int, inbox *wire.Inbox[[]byte]) *wire.Inbox[[]byte]

// Mesh connects a worker's tasks to all processes of the attempt, including its own, with one
// trunk each. Any goroutine may use it.
//
// After the last local task has sealed, the Mesh sends one barrier on each trunk. Every frame of
// the sealed epoch precedes that barrier. So may frames of the next epoch, from tasks that sealed
// early; their stamp tells them apart. After a barrier has arrived on every trunk, the Mesh passes
// one barrier to each local task.
type Mesh struct {
	attempt uint64
	self    int // trunk end of this process
	trunks  []trunk
	routes  []*wire.Inbox[[]byte] // the trunk to each task
	inboxes []*wire.Inbox[[]byte] // by task; nil for remote tasks
	local   []*wire.Inbox[[]byte]

	sealed  quorum // of local tasks
	arrived quorum // of trunks
}

type trunk struct {
	end   int
	inbox *wire.Inbox[[]byte]
}

// NewMesh links the trunks of an attempt. places and inboxes are indexed by task, and inboxes is
// nil for remote tasks.
func NewMesh(attempt uint64, places []wire.Place, inboxes []*wire.Inbox[[]byte], link Link) *Mesh {
	m := &Mesh{attempt: attempt, inboxes: inboxes}
	for task, inbox := range inboxes {
		if inbox == nil {
			continue
		}
		if m.local == nil {
			m.self = wire.TrunkEnd(task)
		}
		m.local = append(m.local, inbox)
	}
	byEndpoint := map[string]*wire.Inbox[[]byte]{}
	for task, place := range places {
		if byEndpoint[place.Endpoint] == nil {
			t := trunk{end: wire.TrunkEnd(task)}
			if t.end == m.self {
				t.inbox = wire.NewSink(m.deliver)
			}
			t.inbox = link(m.self, t.end, t.inbox)
			m.trunks, byEndpoint[place.Endpoint] = append(m.trunks, t), t.inbox
		}
		m.routes = append(m.routes, byEndpoint[place.Endpoint])
	}
	return m
}

func (m *Mesh) taskSealed(barrier wire.Barrier) {
	if !m.sealed.add(barrier.Trigger, len(m.local)) {
		return
	}
	for _, t := range m.trunks {
		t.inbox.Put(wire.AppendBarrier(nil, uint16(m.self), uint16(t.end), m.attempt, barrier))
	}
}

// deliver takes a frame from a trunk. It never blocks, so a slow task does not delay the others.
func (m *Mesh) deliver(b []byte) {
	frame, err := wire.ParseFrame(b)
	switch {
	case err != nil || frame.Attempt != m.attempt:
		m.local[0].Put(b) // the task fails, or counts it as stale
	case int(frame.To) < len(m.inboxes) && m.inboxes[frame.To] != nil:
		m.inboxes[frame.To].Put(b)
	case frame.Kind != wire.FrameBarrier:
		m.local[0].Put(b) // stale too
	case m.arrived.add(frame.Barrier().Trigger, len(m.trunks)):
		shared := wire.AppendBarrier(nil, allTasks, allTasks, m.attempt, frame.Barrier())
		for _, inbox := range m.local {
			inbox.Put(shared)
		}
	}
}

// quorum counts the parties that have reached the highest trigger. Lower triggers no longer
// matter, because the JobManager decides an epoch before it triggers the next.
type quorum struct {
	mu      sync.Mutex
	trigger uint64
	count   int
}

// add counts one party, and reports whether it was the last.
func (q *quorum) add(trigger uint64, parties int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if trigger < q.trigger {
		return false
	}
	if trigger > q.trigger {
		q.trigger, q.count = trigger, 0
	}
	q.count++
	return q.count == parties
}
