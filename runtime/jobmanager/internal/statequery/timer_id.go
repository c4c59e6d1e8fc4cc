package statequery

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/sdk/abi"
)

// timerID identifies a delayed message among those of its sender. It includes the due time, so it
// does not match a later message with the same token.
func timerID(d *delayed.Entry) string {
	b := binary.LittleEndian.AppendUint64(nil, uint64(d.Due))
	return base64.RawURLEncoding.EncodeToString(append(binary.LittleEndian.AppendUint64(b, d.Number), d.Token...))
}

// ParseTimerID returns the due time, number and token in the ID of a PendingItem.
func ParseTimerID(id string) (d delayed.Entry, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(id)
	if err != nil || len(b) < 16 || len(b) > 16+abi.MaxToken {
		return d, false
	}
	return delayed.Entry{Due: int64(binary.LittleEndian.Uint64(b)), Number: binary.LittleEndian.Uint64(b[8:]), Token: b[16:]}, true
}
