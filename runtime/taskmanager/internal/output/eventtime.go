package output

import (
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
)

// LetterEventTime is the header with a dead letter's event time, in decimal Unix milliseconds.
const LetterEventTime = deadletter.HeaderEventTime

// WithEventTime adds the header from which a redrive restores a message's event time.
func WithEventTime(headers []byte, eventTime int64) []byte {
	return functions.AppendHeader(headers, []byte(LetterEventTime), strconv.AppendInt(nil, eventTime, 10))
}
