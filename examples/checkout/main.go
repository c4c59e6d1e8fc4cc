// Checkout is an order saga: it reserves stock, charges a card, and undoes both if a step fails.
package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// Item is a product's stock and its price in cents.
type Item struct {
	Stock int64 `json:"stock"`
	Price int64 `json:"price"`
}

// Order is the input of a checkout and, with its total, the result.
type Order struct {
	Item     string `json:"item"`
	Quantity int64  `json:"quantity"`
	Card     string `json:"card"` // a token of the payment service
	Total    int64  `json:"total"`
}

var (
	item     = weir.JSON[Item]("item")
	provider = weir.Service("payments")
	currency = weir.Config("currency")
)

func init() {
	weir.Edition(3)
	weir.HandleWorkflow("shop/checkout", checkout)
	weir.Handle("shop/item#restock", restock)
	weir.HandleRead("shop/item#get", func(c *weir.Call) error { return c.ReplyJSON(item.Get(c)) })
	weir.HandleInternal("shop/item#reserve", reserve)
	weir.HandleInternal("shop/item#release", func(c *weir.Call, n int64) error { return reserve(c, -n) })
}

func checkout(wf *weir.Workflow, o Order) (_ Order, err error) {
	if o.Item == "" || o.Card == "" || o.Quantity < 1 {
		return o, weir.Terminal(422, "an order needs an item, a card and a positive quantity")
	}
	if o.Total, err = weir.Invoke[int64](wf, "shop/item#reserve", o.Item, o.Quantity).Get(); err != nil {
		return o, err
	}
	wf.Compensate(func() error {
		wf.Send("shop/item#release", o.Item, o.Quantity)
		return nil
	})
	payment := map[string]any{"order": wf.Key(), "card": o.Card, "amount": o.Total, "currency": wf.Setting(currency)}
	// The refund is registered first, because a charge without a response may have succeeded.
	noRefund := wf.Compensate(func() error { return refund(wf, payment) })
	charge, _ := wf.Request(provider, weir.Request{Path: "/charges", JSON: payment}).Get() // OK covers the error
	switch {
	case charge.Status == 402:
		noRefund()
		return o, weir.Terminal(402, "the card was declined")
	case wf.Cancelled():
		return o, weir.ErrCancelled
	case !charge.OK():
		return o, weir.Terminal(424, "the payment failed, and any charge was refunded")
	}
	return o, nil
}

// refund tries every hour until the provider accepts.
func refund(wf *weir.Workflow, payment map[string]any) error {
	for {
		if response, _ := wf.Request(provider, weir.Request{Path: "/refunds", JSON: payment}).Get(); response.OK() {
			return nil
		}
		if err := wf.Sleep(time.Hour); err != nil {
			return err
		}
	}
}

func restock(c *weir.Call, delivery Item) error {
	if delivery.Stock < 0 || delivery.Price < 1 {
		return weir.Terminal(422, "price must be positive, and stock must not be negative")
	}
	delivery.Stock += item.Get(c).Stock
	item.Set(c, delivery)
	return c.ReplyJSON(delivery)
}

// reserve takes items from the stock, and replies with their price.
func reserve(c *weir.Call, quantity int64) error {
	it := item.Get(c)
	if it.Stock < quantity {
		return weir.Terminal(409, "out of stock")
	}
	it.Stock -= quantity
	item.Set(c, it)
	return c.Reply(quantity * it.Price)
}

func main() {}
