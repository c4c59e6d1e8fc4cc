package shop

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var lines, pauses = weir.Int64("lines"), weir.Int64("pauses")

// registerStatements numbers each merchant's payments in event-time order. A timer counts the
// pauses between them.
func registerStatements() {
	weir.HandleInternal("shop/statement#line", func(c *weir.Call, payment string) error {
		lines.Set(c, lines.Get(c)+1)
		c.Egress("results").PutJSON(c.Key(), result{Kind: "statement line", ID: payment, Value: fmt.Sprint(lines.Get(c), pauses.Get(c))})
		c.At(c.EventTime().Add(300*time.Millisecond)).Token("pause").SendString("shop/statement#pause", c.Key(), "")
		return nil
	})
	weir.HandleInternal("shop/statement#pause", func(c *weir.Call, _ string) error {
		pauses.Set(c, pauses.Get(c)+1)
		return nil
	})
	weir.Ordered("shop/statement")
}
