// Command scale holds the function of the scale-out scenarios.
package main

import weir "github.com/weir-run/weir/sdk/go"

var value = weir.Bytes("value")

func init() { weir.Handle("scale/put", put, value) }

// put stores the message and replies with the first 8 bytes of the previous value. An empty message
// reads the whole value.
func put(c *weir.Call, message []byte) error {
	previous := value.Get(c)
	if len(message) == 0 {
		return c.ReplyBytes(previous)
	}
	var version [8]byte
	copy(version[:], previous)
	value.Set(c, message)
	return c.ReplyBytes(version[:])
}

func main() {}
