// Package stepresult encodes the return address of a workflow's step, and the message that brings
// the step's result back.
package stepresult

import (
	"encoding/binary"
	"net/http"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

var le = binary.LittleEndian

const (
	stepBytes    = 8 + 4
	callerHeader = stepBytes + 2
	// GateStep is the step in the return address of a schedule's gate. No run has this many steps.
	GateStep = 1 << 31
	// TagBytes is the size of a tags.Step.
	TagBytes = stepBytes + 2 + 1
)

// AppendCaller appends an extension with the return address of a step of the run at m's address.
func AppendCaller(ext []byte, tag functions.Tag, m *functions.Message, run uint64, step uint32) []byte {
	var room [128]byte
	return functions.AppendExt(ext, tag, append(le.AppendUint16(le.AppendUint32(le.AppendUint64(room[:0], run), step), m.Target), m.Key...))
}

// FromGate reports whether a return address is that of a schedule's gate.
func FromGate(caller []byte) bool {
	return len(caller) > callerHeader && le.Uint32(caller[8:]) == GateStep
}

// SameAddress reports whether two return addresses have the same workflow and key.
func SameAddress(a, b []byte) bool {
	return min(len(a), len(b)) > stepBytes && string(a[stepBytes:]) == string(b[stepBytes:])
}

// AppendStep appends the extension that makes a message the result of a step.
func AppendStep(ext []byte, run uint64, step uint32, status uint16, flags uint8) []byte {
	var room [TagBytes]byte
	return functions.AppendExt(ext, tags.Step, append(le.AppendUint16(le.AppendUint32(le.AppendUint64(room[:0], run), step), status), flags))
}

// Message returns the message that brings a result from the address of m to a return address.
// It appends the extensions to ext. ok is false if the return address is corrupt.
func Message(m *functions.Message, caller []byte, result *abi.Record, ext []byte) (_ functions.Message, ok bool) {
	if len(caller) <= callerHeader {
		return functions.Message{}, false
	}
	ext = AppendStep(ext, le.Uint64(caller), le.Uint32(caller[8:]), result.Status, result.Flags)
	if result.Flags&abi.FlagFailed != 0 {
		ext = abi.AppendHeader(ext, abi.HeaderError, result.Aux)
	}
	return functions.Message{
		Target: le.Uint16(caller[stepBytes:]), Key: caller[callerHeader:], Sender: functions.NoSender, Kind: functions.KindSend,
		Time: m.Time, Value: result.Value, Ext: appendHeaders(ext, result.Ext),
	}, true
}

// Notice returns a message from the address of m to the run of a return address. It has a step number that
// no run reaches, and its value is the u32 step of the return address. ok is false if that is corrupt.
func Notice(m *functions.Message, caller []byte, step uint32, status uint16, ext []byte) (_ functions.Message, ok bool) {
	if len(caller) <= callerHeader {
		return functions.Message{}, false
	}
	to := append(le.AppendUint32(caller[:8:8], step), caller[stepBytes:]...)
	return Message(m, to, &abi.Record{Status: status, Value: caller[8:stepBytes]}, ext)
}

// appendHeaders appends the headers and pseudo-headers that a step gets.
func appendHeaders(to, ext []byte) []byte {
	for name, value := range functions.HTTPHeaders(ext) {
		to = abi.AppendHeader(to, name, value)
	}
	for _, name := range [...]string{abi.HeaderPart, abi.HeaderMore, abi.HeaderURL, abi.HeaderComplete, abi.HeaderUnknown, workflow.HeaderDoubts} {
		if value := abi.PseudoHeader(ext, name); value != nil {
			to = abi.AppendHeader(to, name, value)
		}
	}
	return to
}

// Parse decodes a message from Message, a timer or a service, whose tags.Step is step.
func Parse(m *functions.Message, step []byte) (run uint64, result abi.Record) {
	result = abi.Record{
		Step: le.Uint32(step[8:]), Status: le.Uint16(step[stepBytes:]), Flags: step[TagBytes-1],
		Value: m.Value, Aux: abi.PseudoHeader(m.Ext, abi.HeaderError), Ext: appendHeaders(nil, m.Ext),
	}
	if writer := functions.Ext(m.Ext, tags.Writer); writer != nil {
		result.Ext = functions.AppendExt(result.Ext, tags.Writer, writer)
	}
	if text := abi.PseudoHeader(m.Ext, abi.HeaderStatus); text != nil {
		status, _ := strconv.Atoi(string(text)) // package outbound wrote it
		result.Status = uint16(status)
	}
	if result.Aux != nil {
		result.Flags |= abi.FlagFailed
	}
	return le.Uint64(step), result
}

// maxErrorBytes limits the part of a response body that becomes an error text.
const maxErrorBytes = 4 << 10

// FromAnswer converts a function's response to the result of a call.
func FromAnswer(answer *router.Answer) abi.Record {
	result := abi.Record{Status: uint16(answer.Status), Value: answer.Body}
	for _, h := range answer.Header {
		result.Ext = abi.AppendHeader(result.Ext, h[0], h[1])
	}
	switch {
	case answer.Problem != nil:
		result.Flags, result.Aux = abi.FlagFailed, []byte(answer.Problem.Detail)
	case answer.Status >= http.StatusBadRequest && len(answer.Body) == 0:
		result.Flags, result.Aux = abi.FlagFailed, []byte("the function responded with status "+strconv.Itoa(answer.Status))
	case answer.Status >= http.StatusBadRequest:
		result.Flags, result.Aux = abi.FlagFailed, answer.Body[:min(len(answer.Body), maxErrorBytes)]
	}
	return result
}
