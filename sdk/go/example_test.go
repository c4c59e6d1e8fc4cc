package weir_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

// exampleT stands in for the *testing.T that a test passes to weirtest.New.
type exampleT struct{ testing.TB }

func (exampleT) Helper()                           {}
func (exampleT) Log(args ...any)                   { fmt.Println(args...) }
func (exampleT) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// A counter with one value per key. A module declares its states as package variables and registers
// its functions in init. The examples do both inline, and call the functions with package weirtest.
func Example() {
	clicks := weir.Int64("clicks")
	weir.Handle("example/counter", func(c *weir.Call, add int64) error {
		clicks.Set(c, clicks.Get(c)+add)
		return c.Reply(clicks.Get(c))
	}, clicks)

	h := weirtest.New(exampleT{})
	for _, key := range []string{"ann", "bob", "ann"} {
		fmt.Println(key, h.Invoke("example/counter", key, int64(3)).Int64())
	}
	// Output:
	// ann 3
	// bob 3
	// ann 6
}

func ExampleJSON() {
	type Item struct{ Price int }
	type Cart struct{ Items, Total int }
	cart := weir.JSON[Cart]("shopping-cart")
	weir.Handle("shop/cart", func(c *weir.Call, item Item) error {
		next := cart.Get(c)
		next.Items++
		next.Total += item.Price
		cart.Set(c, next)
		return c.ReplyJSON(next)
	}, cart)

	h := weirtest.New(exampleT{})
	h.Invoke("shop/cart", "ann", Item{Price: 5})
	fmt.Println(h.Invoke("shop/cart", "ann", Item{Price: 7}).String())
	// Output: {"Items":2,"Total":12}
}

func ExampleMap() {
	votes := weir.Map[string, int64]("votes")
	weir.Handle("example/poll", func(c *weir.Call, choice string) error {
		votes.Set(c, choice, votes.Get(c, choice)+1)
		return nil
	}, votes)

	h := weirtest.New(exampleT{})
	for _, choice := range []string{"tea", "coffee", "tea"} {
		h.Invoke("example/poll", "drinks", choice)
	}
	fmt.Println(weirtest.Entries(h, votes, "example/poll", "drinks"))
	// Output: map[coffee:1 tea:2]
}

func ExampleList() {
	recent := weir.List[string]("recent-pages")
	weir.Handle("example/history", func(c *weir.Call, page string) error {
		recent.Append(c, page)
		if recent.Len(c) > 2 {
			recent.Drop(c, 1)
		}
		return nil
	}, recent)

	h := weirtest.New(exampleT{})
	for _, page := range []string{"home", "search", "cart"} {
		h.Invoke("example/history", "ann", page)
	}
	fmt.Println(weirtest.List(h, recent, "example/history", "ann"))
	// Output: [search cart]
}

func ExampleNumber_TTL() {
	logins := weir.Int64("failed-logins").TTL(time.Minute)
	weir.Handle("example/lockout", func(c *weir.Call, n int64) error {
		logins.Set(c, logins.Get(c)+n)
		return c.Reply(logins.Get(c))
	}, logins)

	h := weirtest.New(exampleT{})
	for _, wait := range []time.Duration{0, time.Second, time.Hour} {
		h.Advance(wait)
		fmt.Println(h.Invoke("example/lockout", "ann", int64(1)).Int64())
	}
	// Output:
	// 1
	// 2
	// 1
}

// Records from a topic are split into words, counted by word, and written to an egress.
func ExampleCall_Send() {
	uses := weir.Int64("uses")
	weir.Ingress("lines", "words/split")
	weir.Handle("words/split", func(c *weir.Call, line string) error {
		for _, word := range strings.Fields(line) {
			c.Send("words/count", word, 1)
		}
		return nil
	}, weir.Stateless)
	weir.Handle("words/count", func(c *weir.Call, n int64) error {
		uses.Set(c, uses.Get(c)+n)
		c.Egress("counts").Put(c.Key(), uses.Get(c))
		return nil
	}, uses)

	h := weirtest.New(exampleT{})
	h.Deliver("lines", "book", "day by day")
	for _, record := range h.Egress("counts") {
		fmt.Println(record.Key, record.Int64())
	}
	// Output:
	// day 1
	// by 1
	// day 2
}

func ExampleCall_After() {
	weir.Handle("shop/invoice", func(c *weir.Call, event string) error {
		switch event {
		case "sent":
			c.After(24*time.Hour).Token("due").SendString("shop/invoice", c.Key(), "overdue")
		case "paid":
			c.Cancel("due")
		case "overdue":
			c.Log("remind " + c.Key())
		}
		return nil
	}, weir.Stateless)

	h := weirtest.New(exampleT{})
	h.Invoke("shop/invoice", "ann", "sent")
	h.Invoke("shop/invoice", "bob", "sent")
	h.Invoke("shop/invoice", "ann", "paid")
	h.Advance(24 * time.Hour)
	// Output: weir: remind bob
}

func ExampleCall_Respond() {
	weir.HandleRead("example/greeter#hello", func(c *weir.Call) error {
		if c.Query("greeting") == "" {
			return c.Respond(weir.Response{Status: 400, Body: []byte("no greeting in " + c.RawQuery())})
		}
		return c.Respond(weir.Response{JSON: []string{c.Query("greeting"), c.Key()}})
	}, weir.Stateless)

	h := weirtest.New(exampleT{})
	for _, query := range []string{"greeting=good+day", "x=1"} {
		response := h.Invoke("example/greeter#hello?"+query, "ann", nil)
		fmt.Println(response.Status, response.String())
	}
	// Output:
	// 200 ["good day","ann"]
	// 400 no greeting in x=1
}

// The client waits while the function calls a service, and then gets the service's result.
func ExampleCall_Hold() {
	payments := weir.Service("payments")
	weir.Handle("shop/checkout", func(c *weir.Call, cents int64) error {
		payments.Call(c, weir.Request{Path: "/charges", JSON: cents, Handler: "charged"})
		return c.Hold("pay")
	}, weir.Stateless)
	weir.HandleResult("shop/checkout#charged", func(c *weir.Call, r weir.Result) error {
		if !r.OK() {
			return c.Complete("pay", weir.Response{Status: 502})
		}
		return c.Complete("pay", weir.Response{Status: 201, Body: r.Body})
	}, weir.Stateless)

	h := weirtest.New(exampleT{})
	response := h.Invoke("shop/checkout", "order-1", int64(499))
	fmt.Println("held:", response.Held)
	h.Calls()[0].Respond(200, "receipt-7")
	fmt.Println(response.Status, response.String())
	// Output:
	// held: true
	// 201 receipt-7
}

// A handler that returns an error changes nothing.
func ExampleTerminal() {
	funds := weir.Int64("funds")
	weir.Handle("bank/account", func(c *weir.Call, change int64) error {
		funds.Set(c, funds.Get(c)+change)
		if funds.Get(c) < 0 {
			return weir.Terminal(409, "insufficient funds")
		}
		return nil
	}, funds)

	h := weirtest.New(exampleT{})
	h.Invoke("bank/account", "ann", int64(10))
	fmt.Println(h.Invoke("bank/account", "ann", int64(-25)).Status)
	fmt.Println(weirtest.Get(h, funds, "bank/account", "ann"))
	// Output:
	// 409
	// 10 true
}

func ExampleHandleWindow() {
	weir.HandleWindow("shop/sales", weir.Tumbling(time.Minute), weir.Aggregation[int64, int64]{
		Add: func(_ *weir.Call, sum, price int64) (int64, error) { return sum + price, nil },
		Fire: func(c *weir.Call, w weir.Window, sum int64) error {
			c.Egress("sales").Put(w.Start.Format("15:04"), sum)
			return nil
		},
	})

	h := weirtest.New(exampleT{})
	for _, second := range []time.Duration{10, 70, 50} { // out of order
		h.SetEventTime(weirtest.Epoch.Add(second * time.Second))
		h.Invoke("shop/sales", "berlin", int64(5))
	}
	h.AdvanceWatermark(weirtest.Epoch.Add(2 * time.Minute))
	for _, record := range h.Egress("sales") {
		fmt.Println(record.Key, record.Int64())
	}
	// Output:
	// 00:00 10
	// 00:01 5
}

func ExampleMapStep() {
	weir.FilterStep("text/not-comment", func(line string) bool { return !strings.HasPrefix(line, "#") })
	weir.MapStep("text/upper", func(line string) (string, error) { return strings.ToUpper(line), nil })

	h := weirtest.New(exampleT{})
	route := weirtest.Route{Steps: []string{"text/not-comment", "text/upper"}}
	for _, line := range []string{"# a comment", "hello"} {
		fmt.Println(h.RunSteps(route, "file", line))
	}
	// Output:
	// [] <nil>
	// [HELLO] <nil>
}
