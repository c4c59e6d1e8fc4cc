package wire

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/weir-run/weir/internal/base/buffers"
)

// shareBytes is how much a channel sends before other channels and control messages get a turn.
const shareBytes = 128 << 10

// Window limits the bytes in flight on one channel. It covers a scheduling delay of 10 ms at 100
// MB/s. It is a task's initial credit for each other task, which is less in a large job with
// trunks. A frame may be sent while any credit remains, even if it is larger than that.
const Window = 1 << 20

// outlet is the sending half of a channel between two tasks. It binds to the first connection that
// is available once it has a frame, and ends with it, because another would be missing frames.
type outlet struct {
	exchange *Exchange
	from, to uint16
	place    Place // of the receiving task
	inbox    *Inbox[[]byte]
	back     *atomic.Int64 // the peer's remaining credit on the reverse channel
	link     *link         // guarded by the host's mu
	ended    atomic.Bool   // the exchange is closed; queued frames are still sent

	// The link's writer owns the fields below.
	id      uint32 // 0 until it is opened
	left    [][]byte
	at      int // index of the first unsent frame in left
	waiting bool
	closed  bool
}

// stir is called when the outlet's queue becomes non-empty.
func (o *outlet) stir() {
	h := o.exchange.host
	h.mu.Lock()
	defer h.mu.Unlock()
	o.seek()
}

// seek schedules the outlet, or parks it until it has a connection. The caller holds the host's mu.
func (o *outlet) seek() {
	h := o.exchange.host
	switch l := h.way(o.place); {
	case o.exchange.over:
		o.inbox.Close()
	case o.link != nil:
		o.link.active.Put(o)
	case l != nil:
		o.bind(l)
	default:
		h.waiting[o.place.Endpoint] = append(h.waiting[o.place.Endpoint], o)
	}
}

// bind gives an outlet its connection. The caller holds the host's mu.
func (o *outlet) bind(l *link) {
	o.link = l
	o.exchange.used[l] = true
	l.active.Put(o)
}

func (o *outlet) next() []byte {
	if o.at == len(o.left) {
		clear(o.left)
		o.left, o.at = o.inbox.Take(o.left), 0
		if len(o.left) == 0 {
			return nil
		}
	}
	o.at++
	return o.left[o.at-1]
}

// turns is the round-robin queue of channels that have frames.
type turns struct {
	line  []*outlet
	fresh []*outlet
	spare []packet
}

// share writes all queued packets and one channel's share, and reports whether more may remain.
func (l *link) share(t *turns) (bool, error) {
	t.spare = l.queue.Take(t.spare)
	for i := range t.spare {
		l.queued.Add(-int64(len(t.spare[i].payload) + packetHeader))
		if err := l.out.add(&t.spare[i]); err != nil {
			return false, err
		}
		t.spare[i] = packet{}
	}
	t.fresh = l.active.Take(t.fresh)
	for i, o := range t.fresh {
		t.fresh[i] = nil
		if !o.waiting && !o.closed {
			o.waiting = true
			t.line = append(t.line, o)
		}
	}
	if len(t.line) == 0 {
		return false, nil
	}
	o := t.line[0]
	copy(t.line, t.line[1:])
	t.line = t.line[:len(t.line)-1]
	done, err := l.sendShare(o)
	if o.waiting = !done; o.waiting {
		t.line = append(t.line, o)
	}
	return len(t.line) > 0, err
}

// sendShare sends about shareBytes of a channel, and reports whether that drained it.
func (l *link) sendShare(o *outlet) (done bool, err error) {
	ended := o.ended.Load() // must be read before the last check for frames
	for sent := 0; sent < shareBytes; {
		frame := o.next()
		if frame == nil {
			done = true
			break
		}
		if o.id == 0 {
			l.outID++
			o.id = l.outID
			if err := l.out.add(&packet{kind: packetOpen, channel: o.id, payload: o.appendOpen(nil)}); err != nil {
				return false, err
			}
		}
		if f, err := ParseFrame(frame); err == nil && f.Kind == FrameCredit {
			o.back.Add(int64(f.Credit())) // before the peer can use it
		}
		if err := l.out.add(&packet{kind: packetData, channel: o.id, payload: frame}); err != nil {
			return false, err
		}
		sent += len(frame)
		buffers.Put(frame)
	}
	if done && ended {
		o.closed = true
		if o.id != 0 {
			return true, l.out.add(&packet{kind: packetClose, channel: o.id})
		}
	}
	return done, nil
}

// appendOpen appends a channel's identity: u64 attempt, u16 from task, u16 to task, job uid.
func (o *outlet) appendOpen(b []byte) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(b, o.exchange.attempt.Attempt)
	b = le.AppendUint16(b, o.from)
	b = le.AppendUint16(b, o.to)
	return append(b, o.exchange.attempt.Job...)
}

func parseOpen(b []byte) (attempt Attempt, from, to uint16, err error) {
	le := binary.LittleEndian
	if len(b) < 12 {
		return Attempt{}, 0, 0, fmt.Errorf("%w: channel of %d bytes", errPacket, len(b))
	}
	return Attempt{Job: string(b[12:]), Attempt: le.Uint64(b)}, le.Uint16(b[8:]), le.Uint16(b[10:]), nil
}

// inlet is the receiving half of a channel. Its inbox is nil if the attempt does not run here.
type inlet struct {
	inbox    *Inbox[[]byte]
	attempt  uint64
	from, to uint16
	credit   *atomic.Int64 // what the peer may still send; on a trunk, the receiving task checks that
	places   []Place       // by task
}

func (l *link) open(p *packet) error {
	attempt, from, to, err := parseOpen(p.payload)
	if err != nil {
		return err
	}
	if _, twice := l.in[p.channel]; twice || len(l.in) >= maxChannels {
		return fmt.Errorf("%w: channel %d opened twice, or beyond the limit of %d", errPacket, p.channel, maxChannels)
	}
	l.host.mu.Lock()
	defer l.host.mu.Unlock()
	in := inlet{attempt: attempt.Attempt, from: from, to: to}
	if x := l.host.exchanges[attempt]; x != nil && !x.over {
		if task := int(from &^ trunkBit); task >= len(x.places) || l.host.way(x.places[task]) != l {
			return fmt.Errorf("%w: channel from task %d, which does not run in that process", errPacket, from)
		}
		in.inbox, in.credit, in.places = x.inboxes[to], x.credit(from, to), x.places
		x.used[l] = true
	}
	l.in[p.channel] = in
	return nil
}

// deliver passes a frame to its task. It never blocks, so a slow task delays no other. Credits
// bound the size of the task's inbox.
func (l *link) deliver(p *packet) error {
	in, open := l.in[p.channel]
	f, err := ParseFrame(p.payload)
	switch {
	case !open:
		return fmt.Errorf("%w: frame of channel %d, which is not open", errPacket, p.channel)
	case err != nil:
		return err
	case f.Attempt != in.attempt || !in.carries(&f):
		return fmt.Errorf("%w: frame of another channel", ErrFrame)
	case in.inbox == nil:
		l.host.stale.Add(1)
		return nil
	}
	if f.Kind == FrameData {
		if in.credit.Load() <= 0 {
			return fmt.Errorf("%w: task %d exceeded its credit for task %d", errPacket, in.from, in.to)
		}
		in.credit.Add(-int64(len(p.payload)))
	}
	in.inbox.Put(p.payload)
	return nil
}
