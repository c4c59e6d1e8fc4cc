// Command changes receives change events as JSON, and keeps no state. bench/peers/debezium/Changes.java does the same.
package main

import (
	"errors"

	weir "github.com/weir-run/weir/sdk/go"
)

func init() { weir.Handle("bench/change", receive) }

func receive(c *weir.Call, event []byte) error {
	if len(event) == 0 || event[0] != '{' {
		return errors.New("the event is not JSON")
	}
	return nil
}

func main() {}
