package taskmanager

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// Headers that are added to a dead letter, after the headers of the original record.
const (
	LetterCause       = output.LetterCause
	LetterFunction    = output.LetterFunction
	LetterKey         = output.LetterKey
	LetterWhere       = output.LetterWhere
	LetterAttempts    = output.LetterAttempts
	LetterTime        = output.LetterTime
	LetterJob         = output.LetterJob
	LetterIdempotency = output.LetterIdempotency
	LetterType        = output.LetterType
	LetterEventTime   = output.LetterEventTime
)

// AppendLetterSource appends the message extensions that let a redriven dead letter appear as its
// original record. where is the letter's LetterWhere header, and value is the letter's value.
func AppendLetterSource(ext []byte, where string, value []byte) []byte {
	topic, rest, _ := strings.Cut(where, "[")
	var partition uint32
	var offset uint64
	if _, err := fmt.Sscanf(rest, "%d]@%d", &partition, &offset); err != nil {
		return ext
	}
	le := binary.LittleEndian
	source := append(le.AppendUint64(le.AppendUint32(nil, partition), offset), topic...)
	ext = functions.AppendExt(ext, functions.TagCoordinates, source)
	if value == nil {
		ext = functions.AppendExt(ext, functions.TagTombstone, nil)
	}
	return ext
}
