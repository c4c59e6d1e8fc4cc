package held

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
)

// Extensions that tie a message to a step of a workflow run. Guests cannot set them. A return
// address is u64 run, u32 step, u16 function, key; all numbers are little-endian.
const (
	TagCaller functions.Tag = 61 // a call: its return address
	TagStep   functions.Tag = 62 // a step's result: u64 run, u32 step, u16 status, u8 flags
	TagCancel functions.Tag = 63 // the return address of a cancelled step that waits for the receiving run
	TagNewRun functions.Tag = 64 // empty: the call must not join an existing run
)

// Caller returns the return address of a workflow's call, or nil for any other message.
func Caller(m *functions.Message) []byte {
	if m.Kind != functions.KindSend {
		return nil
	}
	return functions.Ext(m.Ext, TagCaller)
}

// StepOf returns the step in the TagStep of m, if that belongs to the given run.
func StepOf(m *functions.Message, run uint64) (step int, ok bool) {
	b := functions.Ext(m.Ext, TagStep)
	if len(b) < 12 || binary.LittleEndian.Uint64(b) != run {
		return 0, false
	}
	return int(binary.LittleEndian.Uint32(b[8:])), true
}

// AwaitsReply reports whether m needs exactly one response: it is a request or a workflow's call.
func AwaitsReply(m *functions.Message) bool {
	return m.Kind == functions.KindRequest || Caller(m) != nil
}

// ForRun reports whether m has a meaning only for a workflow run.
func ForRun(m *functions.Message) bool {
	return functions.Ext(m.Ext, TagStep) != nil || functions.Ext(m.Ext, TagCancel) != nil
}
