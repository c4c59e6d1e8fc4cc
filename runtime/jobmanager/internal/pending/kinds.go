package pending

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/sdk/abi"
)

// The kinds of messages that can be dropped: invocations that have not started.
const (
	kindMessage = "message"
	kindRequest = "request"
	kindRecord  = "record"
	kindStart   = "start"
	kindSignal  = "signal"
)

// The kinds that continue or end work that has started, which would hang or be wrong without them.
const (
	kindResult       = "result"
	kindCancellation = "cancellation"
	kindFiring       = "firing"
	kindTimer        = "timer"
	kindRedrive      = "redrive"
	kindInternal     = "internal"
)

func droppable(kind string) bool {
	return kind == kindMessage || kind == kindRequest || kind == kindRecord || kind == kindStart || kind == kindSignal
}

// kindOfTag has the tags that decide a message's kind. The first that it has applies.
var kindOfTag = []struct {
	tag  functions.Tag
	kind string
}{
	{tags.Step, kindResult}, {tags.Part, kindResult}, {tags.Cancel, kindCancellation},
	{tags.WindowTimer, kindFiring}, {tags.Firing, kindFiring}, {tags.Schedule, kindFiring}, {tags.Token, kindTimer},
	{tags.Redrive, kindRedrive},
	{tags.Repair, kindInternal}, {tags.ReadOnly, kindInternal}, {router.TagRelease, kindInternal}, {tags.Refused, kindInternal},
}

func (s *Survey) kindOf(m *functions.Message, target functions.TypeName, handler string) string {
	if m.Kind != functions.KindSend && m.Kind != functions.KindIngress && m.Kind != functions.KindRequest {
		return kindInternal
	}
	for _, row := range kindOfTag {
		if functions.Ext(m.Ext, row.tag) != nil {
			return row.kind
		}
	}
	if m.Kind == functions.KindSend && abi.PseudoHeader(m.Ext, abi.HeaderStatus) != nil { // of a service call
		return kindResult
	}
	if s.isScheduled(m, target) {
		return kindFiring
	}
	if s.workflows[target] {
		prefix, _ := functions.SplitWorkflowHandler(handler)
		switch {
		case handler == "":
			return kindStart
		case handler == functions.WorkflowCancel || handler == functions.WorkflowInterrupt || handler == functions.WorkflowKill:
			return kindCancellation
		case prefix == functions.WorkflowSignal:
			return kindSignal
		}
	}
	switch m.Kind {
	case functions.KindRequest:
		return kindRequest
	case functions.KindIngress:
		return kindRecord
	}
	return kindMessage
}

// isScheduled reports whether m is the firing of a schedule, whose ID is the topic of its records.
func (s *Survey) isScheduled(m *functions.Message, target functions.TypeName) bool {
	if m.Kind != functions.KindIngress {
		return stepresult.FromGate(held.Caller(m))
	}
	source := abi.Coordinates(m.Ext)
	topic := source[min(12, len(source)):]
	return slices.ContainsFunc(s.schedules, func(c functions.Schedule) bool { return c.ID == string(topic) && c.Target == target })
}
