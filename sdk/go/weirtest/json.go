package weirtest

import (
	"encoding/json"
	"sync/atomic"

	"github.com/weir-run/weir/sdk/go/internal/exactjson"
)

// exactJSON is set by New. All harnesses of a process run the same module.
var exactJSON atomic.Bool

// decodeJSON gives a test the same long numbers that a function would get.
func decodeJSON(text []byte, p any) error {
	if exactJSON.Load() && json.Valid(text) {
		return exactjson.Unmarshal(text, p)
	}
	return json.Unmarshal(text, p)
}
