package jobmanager

import (
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/timeline"
)

type (
	// Timeline is the part of a key's timeline that follows a cursor.
	Timeline = timeline.Timeline
	// Invocation is one committed run of a function.
	Invocation = wire.Invocation
	// KeyAddress is a function and a key.
	KeyAddress = wire.KeyAddress
	// Payload is the start of a value.
	Payload = wire.Payload
	// StateChange is a value before and after an invocation.
	StateChange = wire.StateChange
	// Effect is a message, timer, output record, reply or service call of an invocation.
	Effect = wire.Effect
	// InvocationLog is a line that a function wrote during an invocation.
	InvocationLog = wire.InvocationLog
)
