// Command nightly adds up what shops sell, and closes their books when a schedule says so.
//
//	HTTP (shop: cents) --> shop/till (shop) -----------> topic reports
//	                          |         ^
//	                     the first sale |
//	                          v         | close
//	schedule nightly -----> shop/night (all)
package main

import (
	"slices"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// Day is what a shop has sold since its books were closed.
type Day struct {
	Sales  int       `json:"sales"`
	Cents  int64     `json:"cents"`
	Closed time.Time `json:"closed"`
}

var (
	day  = weir.JSON[Day]("day")
	open = weir.JSON[[]string]("open") // shops with a sale today
)

func init() {
	weir.Edition(3)
	weir.Egresses("reports")
	weir.Handle("shop/till", till)
	weir.Handle("shop/night", night)
}

func main() {}

// till takes a sale, or the word of shop/night that the day is over.
func till(c *weir.Call, cents int64) error {
	d := day.Get(c)
	if c.Origin() == weir.FromFunction {
		d.Closed = c.EventTime().UTC()
		day.Delete(c)
		c.Egress("reports").PutJSON(c.Key(), d)
		return nil
	}
	if d.Sales == 0 {
		c.SendString("shop/night", "all", c.Key())
	}
	d.Sales++
	d.Cents += cents
	day.Set(c, d)
	return c.Reply(d.Cents)
}

// night takes the name of a shop that has sold something, or a run of the schedule, which closes them all.
func night(c *weir.Call, shop string) error {
	shops := open.Get(c)
	if c.Origin() == weir.FromFunction {
		if !slices.Contains(shops, shop) {
			open.Set(c, append(shops, shop))
		}
		return nil
	}
	for _, shop := range shops {
		c.Send("shop/till", shop, 0)
	}
	open.Delete(c)
	return nil
}
