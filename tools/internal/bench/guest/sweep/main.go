// Command sweep is the guest of BenchmarkSweep in runtime/taskmanager: a counter whose state and
// output are as large as its record.
package main

import (
	"encoding/binary"
	"fmt"

	weir "github.com/weir-run/weir/sdk/go"
)

const (
	countBytes = 8
	// countAt is where a value holds the count, behind the time of its sending; one without room for both is the count alone.
	countAt = 8
)

var kept = weir.Bytes("kept")

func init() { weir.Handle("bench/count", count, kept) }

// count counts the records of a key in a state that is the last record, and emits that too.
func count(c *weir.Call, value []byte) error {
	if len(value) < countBytes {
		return fmt.Errorf("value of %d bytes: want room for a count", len(value))
	}
	at := min(countAt, len(value)-countBytes)
	n := uint64(1)
	if before := kept.Get(c); len(before) == len(value) {
		n += binary.BigEndian.Uint64(before[at:])
	}
	binary.BigEndian.PutUint64(value[at:], n) // the message is this batch's own copy
	kept.Set(c, value)
	c.Egress("out").PutBytes(c.Key(), value)
	return nil
}

func main() {}
