package abi

const (
	// FeatureEventTime covers [TagWatermark], [At], [Stamp] and "eventTime" in a description.
	FeatureEventTime = "event-time"
	// FeatureOrderedMessages covers [TagInOrder], and "ordered" in the "eventTime" of a description.
	FeatureOrderedMessages = "ordered-messages"
	// FeatureSteps covers [Punctuate] and "step" in a description. A step's output is a [Send] with
	// an empty target.
	FeatureSteps = "steps"
)

// In these ops, Delay is an event time from 0 to [EndOfTime]. Kind 9 stays invalid, because a
// published test vector uses it as an unknown kind.
const (
	At        OpKind = 8  // like Later, but due when the sender's watermark reaches the time
	Punctuate OpKind = 10 // in a step: advances the watermark of the record's partition
	Stamp     OpKind = 11 // sets the event time of the invocation's following messages
)

// The range of watermarks, in Unix milliseconds. They match those of package functions.
const (
	NoWatermark = -1
	EndOfTime   = 253402300799999
)

// AppendWatermark appends a [TagWatermark] extension.
func AppendWatermark(ext []byte, watermark int64) []byte {
	return le.AppendUint64(le.AppendUint64(ext, TagWatermark|8<<32), uint64(watermark))
}

// Watermark returns the watermark in a message's extensions, or false if there is none.
func Watermark(ext []byte) (int64, bool) {
	for {
		tag, value, rest, ok := NextExt(ext)
		if !ok {
			return NoWatermark, false
		}
		if tag == TagWatermark && len(value) == 8 {
			return int64(le.Uint64(value)), true
		}
		ext = rest
	}
}
