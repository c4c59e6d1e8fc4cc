package main

import weir "github.com/weir-run/weir/sdk/go"

// Item is a product's stock and its price in cents.
type Item struct {
	Stock int64 `json:"stock"`
	Price int64 `json:"price"`
}

// Reservation is an item's answer to an order.
type Reservation struct {
	OK    bool  `json:"ok"`
	Total int64 `json:"total"`
}

var item = weir.JSON[Item]("item")

func restock(c *weir.Call, delivery Item) error {
	if delivery.Stock < 0 || delivery.Price < 1 {
		return weir.Terminal(422, "price must be positive, and stock must not be negative")
	}
	delivery.Stock += item.Get(c).Stock
	item.Set(c, delivery)
	return c.ReplyJSON(delivery)
}

func getItem(c *weir.Call) error {
	if !item.Exists(c) {
		return weir.Terminal(404, "no such item")
	}
	return c.ReplyJSON(item.Get(c))
}

func reserve(c *weir.Call, quantity int64) error {
	var answer Reservation
	if it := item.Get(c); it.Stock >= quantity {
		it.Stock -= quantity
		item.Set(c, it)
		answer = Reservation{OK: true, Total: quantity * it.Price}
	}
	from, _ := c.Sender()
	c.SendJSON("shop/order#reserved", from.Key, answer)
	return nil
}

func release(c *weir.Call, quantity int64) error {
	it := item.Get(c)
	it.Stock += quantity
	item.Set(c, it)
	return nil
}
