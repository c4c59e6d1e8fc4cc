package window

import "github.com/weir-run/weir/sdk/abi"

// AppendMessage appends a message as a full window stores it. A tombstone becomes null.
func AppendMessage(b, value []byte) []byte {
	if len(value) == 0 {
		return append(b, "null"...)
	}
	return append(b, value...)
}

// AppendLateExt appends a message's extensions, addressed to the late handler. It omits an input
// record's position, which would disable pseudo-headers, and the pseudo-headers that its producer
// may have forged.
func AppendLateExt(b, ext []byte) []byte {
	for tag, value, rest, ok := abi.NextExt(ext); ok; tag, value, rest, ok = abi.NextExt(rest) {
		name, _, _ := abi.SplitHeader(value)
		pseudo := tag == abi.TagHeader && len(name) > 0 && name[0] == ':'
		if tag != abi.TagCoordinates && !pseudo {
			b = abi.AppendExt(b, tag, value)
		}
	}
	return abi.AppendHeader(b, abi.HeaderHandler, abi.HandlerLate)
}
