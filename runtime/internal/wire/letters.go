package wire

import "github.com/weir-run/weir/functions"

// Letter names a dead letter's message: its redrives are requests with this Idempotency-Key.
type Letter struct {
	Function    functions.TypeName `json:"function"`
	Key         []byte             `json:"key"`
	Idempotency string             `json:"idempotency"`
	Handler     string             `json:"handler,omitempty"`
}

// Redrive tells how often a letter, by its place in the query, was sent again, and whether it came through.
type Redrive struct {
	Letter  int    `json:"letter"`
	Times   int    `json:"times"`
	Through bool   `json:"through"`
	Dropped string `json:"dropped,omitempty"` // see deadletter.Dropped
	Cause   string `json:"cause,omitempty"`   // of the last failure
}
