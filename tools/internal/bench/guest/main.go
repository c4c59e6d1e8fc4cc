// Command guest holds the keyed counters that the benchmarks call: two between Kafka topics, with
// small and large state, and one for HTTP.
package main

import (
	"encoding/binary"
	"fmt"

	weir "github.com/weir-run/weir/sdk/go"
)

// countAt is where a record of the load holds the count that the function fills in; bytes 0 to 8 are its send time.
const countAt = 8

// keptBytes is the state that bench/keep has per key: with the key of 9 bytes it makes 100.
const keptBytes = 91

var (
	count = weir.Int64("count")
	kept  = weir.Bytes("kept")
)

func init() {
	weir.Handle("bench/count", countRecord, count)
	weir.Handle("bench/keep", keep, kept)
	weir.Handle("bench/hit", hit, count)
}

// countRecord counts the records of a key and emits each with its count.
func countRecord(c *weir.Call, value []byte) error {
	if len(value) < countAt+8 {
		return fmt.Errorf("value of %d bytes: want a time and room for a count", len(value))
	}
	n := count.Get(c) + 1
	count.Set(c, n)
	binary.BigEndian.PutUint64(value[countAt:], uint64(n)) // the message is this batch's own copy
	c.Egress("out").PutBytes(c.Key(), value)
	return nil
}

// keep counts the records of a key in a state of keptBytes, and emits time and count alone.
func keep(c *weir.Call, value []byte) error {
	if len(value) < keptBytes {
		return fmt.Errorf("value of %d bytes: want at least %d", len(value), keptBytes)
	}
	binary.BigEndian.PutUint64(value[countAt:], keptCount(c)+1)
	kept.Set(c, value[:keptBytes])
	c.Egress("out").PutBytes(c.Key(), value[:countAt+8])
	return nil
}

func keptCount(c *weir.Call) uint64 {
	if before := kept.Get(c); len(before) == keptBytes {
		return binary.BigEndian.Uint64(before[countAt:])
	}
	return 0
}

func hit(c *weir.Call, add int64) error {
	n := count.Get(c) + add
	count.Set(c, n)
	return c.Reply(n)
}

func main() {}
