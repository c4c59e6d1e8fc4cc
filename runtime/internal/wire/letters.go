package wire

import "github.com/weir-run/weir/functions"

// Letter identifies a dead letter's message. Its redrives are requests with this Idempotency-Key.
type Letter struct {
	Function    functions.TypeName `json:"function"`
	Key         []byte             `json:"key"`
	Idempotency string             `json:"idempotency"`
	Handler     string             `json:"handler,omitempty"`
}

// Redrive reports how often a letter, by index in the query, was resent, and if that succeeded.
type Redrive struct {
	Letter  int    `json:"letter"`
	Times   int    `json:"times"`
	Through bool   `json:"through"`
	Dropped string `json:"dropped,omitempty"` // see deadletter.Dropped
	Cause   string `json:"cause,omitempty"`   // of the last failure
}
