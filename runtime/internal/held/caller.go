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

// Extensions by which Weir itself controls runs. Neither guests nor clients can set them.
const (
	TagRepair   functions.Tag = 80 // a request from the JobManager: a workflow.Repair as JSON
	TagRepeat   functions.Tag = 81 // empty: a child or a request that may be in progress from before a repair
	TagSchedule functions.Tag = 82 // a firing whose run must not overlap another: the key of that run
)

// Caller returns the return address of a workflow's call, or nil for any other message.
func Caller(m *functions.Message) []byte {
	if m.Kind != functions.KindSend {
		return nil
	}
	return functions.Ext(m.Ext, TagCaller)
}

// Step identifies a step among all runs of a key.
type Step struct {
	Run    uint64
	Number uint32
}

// StepIn returns the step in the TagStep of a message's extensions.
func StepIn(ext []byte) (step Step, ok bool) {
	b := functions.Ext(ext, TagStep)
	if len(b) < 12 {
		return Step{}, false
	}
	return Step{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint32(b[8:])}, true
}

// AwaitsReply reports whether m needs exactly one response: it is a request or a workflow's call.
func AwaitsReply(m *functions.Message) bool {
	return m.Kind == functions.KindRequest || Caller(m) != nil
}

// ForRun reports whether m has a meaning only for a workflow run.
func ForRun(m *functions.Message) bool {
	return functions.Ext(m.Ext, TagStep) != nil || functions.Ext(m.Ext, TagCancel) != nil
}
