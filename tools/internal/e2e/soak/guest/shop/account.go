// Package shop is the application of the soak test. Each release adds its own fee rule.
package shop

import (
	"crypto/rand"
	"fmt"

	weir "github.com/weir-run/weir/sdk/go"
)

type payment struct {
	Seq, Cents int64
	Merchant   string
	Order      bool
	Nonce      string
}

type account struct {
	Count, Balance int64
	Nonce          string // of the last payment
}

// result is an output record, or the body of a service call.
type result struct {
	Kind, ID, Value, Nonce, Deployment string
	Fee                                int64
}

var (
	accounts = weir.JSON[account]("account")
	total    = weir.Int64("total")
	stamp    = weir.Config("stamp")
	bank     = weir.Service("bank")
)

// Register registers the functions of a release.
func Register(release string, fee func(cents int64) int64) {
	weir.Edition(2)
	weir.Egresses("results", "entries", "balances")
	weir.HandleInternal("shop/account#pay", func(c *weir.Call, p payment) error {
		if p.Seq > 0 { // other records only advance the watermark
			pay(c, p, release, fee(p.Cents))
		}
		return nil
	})
	weir.HandleRead("shop/account#get", func(c *weir.Call) error { return c.ReplyJSON(accounts.Get(c)) })
	weir.Handle("shop/ticket", add)
	weir.HandleInternal("shop/item#changed", itemChanged)
	registerOrders()
	registerCarts()
	registerProfiles()
	registerWindows()
	registerStatements()
	registerReservations()
}

func pay(c *weir.Call, p payment, release string, fee int64) {
	// A replay draws another nonce, which exposes any effect of an invocation that was rolled back.
	p.Nonce = rand.Text()[:10]
	a := accounts.Get(c)
	a = account{a.Count + 1, a.Balance + p.Cents, p.Nonce}
	accounts.Set(c, a)
	id := fmt.Sprint(c.Key(), "-", p.Seq)
	// This fills the job's bounded log during the warm-up. Warnings alone would take hours, like a leak.
	c.Log("booked payment " + id)
	c.Egress("results").PutJSON(c.Key(), result{
		Kind: "ledger", ID: id, Value: fmt.Sprint(a.Count, a.Balance), Nonce: p.Nonce,
		Deployment: release + "/" + stamp.Get(c), Fee: fee,
	})
	c.Egress("entries").PutJSON(id, map[string]any{"payment": id, "cents": p.Cents, "nonce": p.Nonce})
	c.Egress("balances").PutJSON(c.Key(), a)
	c.Send("shop/session", c.Key(), p.Cents)
	c.Send("shop/tumbling", p.Merchant, p.Cents)
	c.SendString("shop/statement#line", p.Merchant, id)
	if p.Order {
		startOrder(c, id, p)
	}
}

func add(c *weir.Call, n int64) error {
	n += total.Get(c)
	total.Set(c, n)
	return c.Reply(n)
}
