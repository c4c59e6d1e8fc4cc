package keyed

import (
	"bytes"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
)

// flushBytes limits a message of changes, which is sent once per key group.
const flushBytes = 1 << 20

// Broadcaster replicates broadcast state, of which each key group has a replica. All changes go to
// the replica of key group 0 first, which orders them and forwards them to the others.
type Broadcaster struct {
	state    *Store
	exchange *exchange.Exchange
	pending  []byte // changes that have reached the first replica
	mark     []byte // their extensions; see package loading
}

// NewBroadcaster returns a Broadcaster for one task.
func NewBroadcaster(state *Store, x *exchange.Exchange) *Broadcaster {
	return &Broadcaster{state: state, exchange: x}
}

// Submit sends a change, encoded by AppendChange, to the first replica. cause is the message that
// made it.
func (b *Broadcaster) Submit(change []byte, cause *functions.Message) {
	b.send(b.state.copyKeys()[0], change, loading.Inherit(nil, cause.Ext))
}

func (b *Broadcaster) send(replica, changes, ext []byte) {
	s := b.state.scope
	m := functions.Message{Sender: functions.NoSender, Kind: functions.KindChange, Time: s.Now, Key: replica, Value: changes, Ext: ext}
	if b.exchange.Route(&m) {
		s.Expose()
	}
}

// Receive handles a message of KindChange. Changes for the first replica wait for Flush.
func (b *Broadcaster) Receive(m *functions.Message) error {
	if !bytes.Equal(m.Key, b.state.copyKeys()[0]) {
		return b.state.change(m.Key, m.Value)
	}
	if !loading.SameMark(m.Ext, b.mark) {
		if err := b.Flush(); err != nil {
			return err
		}
		b.mark = loading.Inherit(b.mark[:0], m.Ext)
	}
	b.pending = append(b.pending, m.Value...)
	if len(b.pending) < flushBytes {
		return nil
	}
	return b.Flush()
}

// Flush applies and forwards the first replica's pending changes. They are batched because each new
// key rewrites the index.
func (b *Broadcaster) Flush() error {
	if len(b.pending) == 0 {
		return nil
	}
	copies := b.state.copyKeys()
	for _, other := range copies[1:] {
		b.send(other, b.pending, b.mark)
	}
	changes := b.pending
	b.pending = nil
	return b.state.change(copies[0], changes)
}
