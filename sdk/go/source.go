package weir

import (
	"encoding/binary"

	"github.com/weir-run/weir/sdk/abi"
)

// Source identifies the input record of an invocation.
type Source struct {
	Topic     string
	Partition int32
	Offset    int64
}

// Source returns the topic, partition and offset of the input record, also for a redriven dead
// letter. For a schedule, Topic is the schedule's ID and Offset is the planned time in Unix
// milliseconds. ok is false for requests and for messages from other functions.
func (c *Call) Source() (s Source, ok bool) { return sourceOf(c.pass.Ext()) }

func sourceOf(ext []byte) (Source, bool) {
	v := abi.Coordinates(ext)
	if len(v) < 12 {
		return Source{}, false
	}
	le := binary.LittleEndian
	return Source{Topic: string(v[12:]), Partition: int32(le.Uint32(v)), Offset: int64(le.Uint64(v[4:]))}, true
}

// Tombstone reports whether the input is a Kafka record with a null value. The handler then
// receives the zero value of its argument type. An ingress delivers tombstones only if
// module.yaml sets invalid.tombstone to deliver.
func (c *Call) Tombstone() bool {
	_, ok := extension(c, abi.TagTombstone)
	return ok
}

// extension returns the message's first extension with the given tag.
func extension(c *Call, want uint8) ([]byte, bool) {
	for rest := c.pass.Ext(); ; {
		tag, value, after, ok := abi.NextExt(rest)
		if !ok || tag == want {
			return value, ok
		}
		rest = after
	}
}
