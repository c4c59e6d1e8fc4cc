package shop

import (
	"fmt"

	weir "github.com/weir-run/weir/sdk/go"
)

// change is a message of the PostgreSQL ingress. An absent row has the price 0.
type change struct {
	Op            string
	Before, After struct{ Price int64 }
}

func itemChanged(c *weir.Call, row change) error {
	kind := "row change"
	if row.Op == "r" {
		kind = "snapshot row"
	}
	c.Egress("results").PutJSON(c.Key(), result{Kind: kind, ID: c.Key(), Value: fmt.Sprintf("%s %d %d", row.Op, row.Before.Price, row.After.Price)})
	return nil
}
