package delayed

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// extHeader is the size of an extension without its value.
const extHeader = 8

// SetWaiting makes d the entry of a message that waits for the watermark of its ordered receiver. The
// entry is an event-time timer of the receiver, so it is moved and erased with that key. Its first
// extension, tags.Waiting, has what a timer lacks. SetWaiting builds the extensions in buffer, and
// returns it for reuse.
func (d *Entry) SetWaiting(m *functions.Message, buffer []byte) []byte {
	b := binary.LittleEndian.AppendUint64(buffer[:0], tags.Waiting|uint64(3+len(m.SenderKey))<<32)
	b = binary.LittleEndian.AppendUint16(append(b, byte(m.Kind)), m.Sender)
	b = append(append(b, m.SenderKey...), m.Ext...)
	*d = Entry{Due: min(m.Time, functions.EndOfTime), Event: true, Message: functions.Message{
		Target: m.Target, Sender: m.Target, Time: m.Time, Key: m.Key, SenderKey: m.Key, Value: m.Value, Ext: b,
	}}
	return b
}

// IsWaiting reports whether d is an entry of SetWaiting.
func (d *Entry) IsWaiting() bool { return len(d.origin()) >= 3 }

func (d *Entry) origin() []byte {
	if ext := d.Message.Ext; len(ext) > 0 && ext[0] == tags.Waiting {
		return functions.Ext(ext, tags.Waiting)
	}
	return nil
}

// Unwrap sets m to the message that d delivers.
func (d *Entry) Unwrap(m *functions.Message) {
	*m = d.Message
	if origin := d.origin(); len(origin) >= 3 {
		m.Kind, m.Sender, m.SenderKey = functions.Kind(origin[0]), binary.LittleEndian.Uint16(origin[1:]), origin[3:]
		m.Ext = m.Ext[extHeader+len(origin):]
	}
}
