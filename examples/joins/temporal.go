package main

import weir "github.com/weir-run/weir/sdk/go"

// Price is the price of an item from the record's event time on.
type Price struct {
	Cents int64 `json:"cents"`
}

// Order is an order for the item in the record's key. Its price is nil if the item had none yet.
type Order struct {
	ID    string `json:"id"`
	Cents *int64 `json:"cents"`
}

var price, since = weir.Int64("price"), weir.Int64("since")

func init() {
	weir.Handle("shop/item#price", func(c *weir.Call, p Price) error {
		if at := c.EventTime().UnixMilli(); at >= since.Get(c) { // a redriven price can be older
			price.Set(c, p.Cents)
			since.Set(c, at)
		}
		return nil
	}, price, since)
	weir.Handle("shop/item#order", func(c *weir.Call, o Order) error {
		if price.Exists(c) {
			o.Cents = new(price.Get(c))
		}
		c.Egress("priced").Timestamp(c.EventTime()).PutJSON(c.Key(), o)
		return nil
	}, price)
	weir.Ordered("shop/item", "price") // a price precedes an order with the same time
}
