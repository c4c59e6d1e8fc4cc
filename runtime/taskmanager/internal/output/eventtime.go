package output

import (
	"strconv"

	"github.com/weir-run/weir/functions"
)

// LetterEventTime is the header with a dead letter's event time, in decimal Unix milliseconds.
const LetterEventTime = "weir-event-time"

// WithEventTime adds the header from which a redrive restores a message's event time.
func WithEventTime(headers []byte, eventTime int64) []byte {
	return functions.AppendHeader(headers, []byte(LetterEventTime), strconv.AppendInt(nil, eventTime, 10))
}
