package main

import weir "github.com/weir-run/weir/sdk/go"

// Cart is the body of a request to place an order.
type Cart struct {
	Item     string `json:"item"`
	Quantity int64  `json:"quantity"`
	Card     string `json:"card"` // a token of the payment service
}

// Order is the state of the saga.
type Order struct {
	Cart
	Total  int64  `json:"total"`
	Status string `json:"status"`
}

type payment struct {
	Order    string `json:"order"`
	Card     string `json:"card,omitempty"`
	Amount   int64  `json:"amount,omitempty"`
	Currency string `json:"currency,omitempty"`
}

var (
	order    = weir.JSON[Order]("order")
	provider = weir.Service("payments")
	currency = weir.Config("currency")
)

// place starts the saga. The client waits until a later step completes the reply.
func place(c *weir.Call, cart Cart) error {
	if cart.Item == "" || cart.Card == "" || cart.Quantity < 1 {
		return weir.Terminal(422, "an order needs an item, a card and a positive quantity")
	}
	if order.Exists(c) {
		return weir.Terminal(409, "the order already exists")
	}
	order.Set(c, Order{Cart: cart, Status: "reserving"})
	c.Send("shop/item#reserve", cart.Item, cart.Quantity)
	return c.Hold("place")
}

func reserved(c *weir.Call, r Reservation) error {
	if !r.OK {
		return finish(c, "place", 409, "out of stock")
	}
	o := order.Get(c)
	o.Total, o.Status = r.Total, "charging"
	order.Set(c, o)
	provider.Call(c, weir.Request{Path: "/charges", JSON: payment{c.Key(), o.Card, o.Total, currency.Get(c)}, Handler: "charged"})
	return nil
}

func charged(c *weir.Call, r weir.Result) error {
	if r.OK() {
		return finish(c, "place", 201, "paid")
	}
	releaseStock(c)
	if r.Status == 402 {
		return finish(c, "place", 402, "declined")
	}
	refund(c) // the outcome is unknown, so the card may have been charged
	return finish(c, "place", 502, "refunding")
}

func cancel(c *weir.Call, _ []byte) error {
	switch status := order.Get(c).Status; status {
	case "":
		return weir.Terminal(404, "no such order")
	case "paid":
		releaseStock(c)
	case "refund failed":
	default:
		return weir.Terminal(409, "the order is "+status)
	}
	refund(c)
	setStatus(c, "refunding")
	return c.Hold("cancel")
}

func refunded(c *weir.Call, r weir.Result) error {
	if !r.OK() {
		return finish(c, "cancel", 502, "refund failed")
	}
	return finish(c, "cancel", 200, "cancelled")
}

func getOrder(c *weir.Call) error {
	if !order.Exists(c) {
		return weir.Terminal(404, "no such order")
	}
	return c.ReplyJSON(order.Get(c))
}

func releaseStock(c *weir.Call) {
	o := order.Get(c)
	c.Send("shop/item#release", o.Item, o.Quantity)
}

func refund(c *weir.Call) {
	provider.Call(c, weir.Request{Path: "/refunds", JSON: payment{Order: c.Key()}, Handler: "refunded"})
}

// finish sets the order's status and responds to the request that waits for the token, if any.
func finish(c *weir.Call, token string, code int, status string) error {
	return c.Complete(token, weir.Response{Status: code, JSON: setStatus(c, status)})
}

func setStatus(c *weir.Call, status string) Order {
	o := order.Get(c)
	o.Status = status
	order.Set(c, o)
	return o
}
