// Command archive is the function of the large-state benchmark. It keeps each key's total and the
// text of its latest payments. bench/peers/flink/MoreFunctions.java has the same function for Flink.
package main

import (
	"encoding/binary"

	weir "github.com/weir-run/weir/sdk/go"
)

const valueBytes = 640

type Payment struct {
	Cents int64 `json:"cents"`
}

var latest = weir.Bytes("latest")

func init() {
	weir.Handle("mix/archive", func(c *weir.Call, p Payment) error {
		total, older := p.Cents, c.Value() // a new key repeats its payment to fill the value
		if old := latest.Get(c); len(old) > 0 {
			total += int64(binary.BigEndian.Uint64(old))
			older = old[8:]
		}
		value := make([]byte, valueBytes)
		binary.BigEndian.PutUint64(value, uint64(total))
		n := copy(value[8:], c.Value())
		copy(value[8+n:], older)
		latest.Set(c, value)
		c.Egress("out").Put(c.Key(), total)
		return nil
	}, latest)
}

func main() {}
