// Command ledger numbers each card's payments and writes them as rows. bench/peers/flink/Ledger.java does the same.
package main

import weir "github.com/weir-run/weir/sdk/go"

type row struct {
	ID       string `json:"id"`
	Card     string `json:"card"`
	Merchant string `json:"merchant"`
	At       string `json:"at"`
	Cents    int64  `json:"cents"`
	Number   int64  `json:"number"`
}

var count = weir.Int64("count")

func init() { weir.Handle("ledger/enter", enter, count) }

func enter(c *weir.Call, r row) error {
	r.Number = count.Get(c) + 1
	count.Set(c, r.Number)
	c.Egress("out").PutJSON(r.ID, r)
	return nil
}

func main() {}
