package effects

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/sdk/abi"
)

// maxCauseBytes limits tags.Cause, which would grow in a cycle of stateless functions.
const maxCauseBytes = 1 << 10

// The first byte of a source.
const (
	fromRecord = iota
	fromFunction
	fromElsewhere
)

// AppendSource appends where m comes from, in a form whose byte order breaks the ties of an ordered
// function. Messages with the same source have taken the same route, so they arrive in sending order.
func (t *Task) AppendSource(b []byte, m *functions.Message) []byte {
	if m.Kind == functions.KindIngress {
		b = append(b, fromRecord)
		if at := abi.Coordinates(m.Ext); len(at) >= 12 {
			b = binary.BigEndian.AppendUint32(appendTerminated(b, at[12:]), binary.LittleEndian.Uint32(at))
			b = binary.BigEndian.AppendUint64(b, binary.LittleEndian.Uint64(at[4:]))
		}
		return b
	}
	if int(m.Sender) >= len(t.Scope.Plan.Functions) {
		return append(b, fromElsewhere)
	}
	b = appendTerminated(append(b, fromFunction), t.Scope.Plan.Functions[m.Sender].NameBytes)
	return append(appendTerminated(b, m.SenderKey), functions.Ext(m.Ext, tags.Cause)...)
}

// appendTerminated appends text so that it sorts before any longer one, whatever follows it.
func appendTerminated(b, text []byte) []byte {
	for _, c := range text {
		b = append(b, c)
		if c == 0 {
			b = append(b, 0xFF)
		}
	}
	return append(b, 0, 0)
}

// appendCause appends the tags.Cause for an effect of m.
func (a *Applier) appendCause(ext []byte, m *functions.Message) []byte {
	a.cause = a.AppendSource(a.cause[:0], m)
	return functions.AppendExt(ext, tags.Cause, a.cause[:min(len(a.cause), maxCauseBytes)])
}

// sendInOrder is Deliver in a job with ordered functions, for a message that m has caused. The
// extensions of out are empty or a.ext.
func (a *Applier) sendInOrder(m, out *functions.Message) {
	from, to := &a.Scope.Plan.Functions[m.Target], &a.Scope.Plan.Functions[out.Target]
	if from.Forwards && (to.Forwards || to.Order != nil) {
		// The order in which such a function sends depends on how its input was interleaved.
		a.ext = a.appendCause(append(a.ext[:0], out.Ext...), m)
		out.Ext = a.ext
	}
	if from.Order != nil && out.Target == m.Target && string(out.Key) == string(m.Key) {
		if watermark, inTurn := abi.Watermark(m.Ext); inTurn {
			a.ext = abi.AppendWatermark(append(a.ext[:0], out.Ext...), watermark)
			out.Ext = a.ext
			a.Queue.Append(out)
			a.Queue.HoldOrdered()
			return
		}
	}
	a.Deliver(out)
}
