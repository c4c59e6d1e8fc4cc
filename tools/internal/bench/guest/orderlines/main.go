// Command orderlines writes each message as an order, with or without 3 lines.
package main

import (
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

type event struct {
	Cents int `json:"cents"`
	Lines int `json:"lines"`
}

func init() { weir.Handle("bench/order", place) }

func place(c *weir.Call, e event) error {
	fields := `"cents":` + strconv.Itoa(e.Cents) + `,"note":"standard delivery"}`
	c.Egress("orders").PutString(c.Key(), `{"id":`+c.Key()+`,`+fields)
	for n := range e.Lines {
		c.Egress("lines").PutString(c.Key(), `{"id":`+c.Key()+`,"n":`+strconv.Itoa(n)+`,`+fields)
	}
	return nil
}

func main() {}
