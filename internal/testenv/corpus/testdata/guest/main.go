// Command guest has the functions of the corpus. It must compile with the SDK of every release.
package main

import (
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

var total = weir.Int64("total")

func caseOf(c *weir.Call) string { return c.Type()[len("case/"):] }

// output starts a record that names its case and row.
func output(c *weir.Call, egress string) weir.Record {
	row, _ := c.Header("row")
	return c.Egress(egress).Header("case", caseOf(c)).Header("row", string(row)).Header("time", strconv.FormatInt(c.EventTime().UnixMilli(), 10))
}

type order struct {
	ID    int64          `json:"id"`
	Price float64        `json:"price,omitempty"`
	Name  string         `json:"name,omitempty"`
	Data  []byte         `json:"data,omitempty"`
	More  map[string]any `json:"more,omitempty"`
}

func init() {
	weir.Handle("corpus/echo", func(c *weir.Call, value []byte) error {
		output(c, "out").PutBytes(c.Key(), value)
		return nil
	})
	weir.Handle("corpus/encode", func(c *weir.Call, value []byte) error {
		output(c, caseOf(c)).PutBytes(c.Key(), value)
		return nil
	})
	weir.Handle("corpus/sum", func(c *weir.Call, n int64) error {
		total.Set(c, total.Get(c)+n)
		output(c, "out").Put(c.Key(), total.Get(c))
		return nil
	}, total)
	weir.Handle("corpus/order", func(c *weir.Call, o order) error {
		output(c, "out").PutJSON(c.Key(), o)
		return nil
	})
}

func main() {}
