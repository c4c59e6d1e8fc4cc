package held

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// Caller returns the return address of a workflow's call, or nil for any other message.
func Caller(m *functions.Message) []byte {
	if m.Kind != functions.KindSend {
		return nil
	}
	return functions.Ext(m.Ext, tags.Caller)
}

// Step identifies a step among all runs of a key.
type Step struct {
	Run    uint64
	Number uint32
}

// StepIn returns the step in the extensions of a message.
func StepIn(ext []byte) (step Step, ok bool) {
	b := functions.Ext(ext, tags.Step)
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
	return functions.Ext(m.Ext, tags.Step) != nil || functions.Ext(m.Ext, tags.Cancel) != nil
}
