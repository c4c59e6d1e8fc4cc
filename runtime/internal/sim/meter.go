package sim

import (
	"context"
	"io"
	"maps"
	"reflect"
	"sync"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Amount is a number of messages or storage requests, and their size.
type Amount struct{ Count, Bytes int }

// Traffic holds amounts by kind, such as "control/Trigger", "frame/barrier" or "storage/create".
type Traffic map[string]Amount

// meter counts traffic. A nil meter counts nothing.
type meter struct {
	mu      sync.Mutex
	traffic Traffic
}

func (m *meter) add(kind string, count, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.traffic[kind] = Amount{m.traffic[kind].Count + count, m.traffic[kind].Bytes + bytes}
}

// take returns the traffic since the previous call.
func (m *meter) take() Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer clear(m.traffic)
	return maps.Clone(m.traffic)
}

func (m *meter) control(message wire.Message) {
	if m != nil {
		m.add("control/"+reflect.TypeOf(message).Elem().Name(), 1, len(wire.Encode(message)))
	}
}

// frame counts a frame, unless it is on the trunk from a process to itself.
func (m *meter) frame(c *channel, b []byte) {
	if m == nil || c.from == c.to {
		return
	}
	switch parsed(b).Kind {
	case wire.FrameBarrier:
		m.add("frame/barrier", 1, len(b))
	case wire.FrameCredit, wire.FrameDemand:
		m.add("frame/credit", 1, len(b))
	default:
		m.add("frame/data", 1, len(b))
	}
}

func parsed(b []byte) wire.Frame {
	frame, _ := wire.ParseFrame(b) // its receiver reports a corrupt one
	return frame
}

// mount returns a process's view of the disk.
func (w *world) mount(p *process) checkpoint.Storage {
	if w.meter == nil {
		return &mount{w.disk, p}
	}
	return meteredMount{&mount{w.disk, p}, w.meter}
}

type meteredMount struct {
	*mount
	meter *meter
}

func (m meteredMount) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return m.mount.Create(ctx, name, func(to io.Writer) error {
		err := write(to)
		m.meter.add("storage/create", 1, len(to.(*draft).bytes))
		return err
	})
}

func (m meteredMount) Open(ctx context.Context, name string) (checkpoint.File, error) {
	m.meter.add("storage/open", 1, 0)
	m.hold("open", name) // only a delay, which exposes code that opens many files in turn
	return m.mount.Open(ctx, name)
}

func (m meteredMount) List(ctx context.Context, prefix string) ([]string, error) {
	m.meter.add("storage/list", 1, 0)
	return m.mount.List(ctx, prefix)
}

func (m meteredMount) Delete(ctx context.Context, name string) error {
	m.meter.add("storage/delete", 1, 0)
	return m.mount.Delete(ctx, name)
}

// DeleteConcurrency makes the roles treat the storage like S3.
func (meteredMount) DeleteConcurrency() int { return 64 }
