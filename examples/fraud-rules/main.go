// Command fraud-rules finds payments that look wrong, by rules that change while it runs.
//
//	topic rules (name: rule) --> fraud/rule (name) --> rules, a broadcast state
//	                                                     |
//	topic payments (account: payment) --> fraud/account (account) --> topic alerts
//	                                         |  ^
//	                                         +--+ unconfirmed: a delayed message, unless the owner says that all is well
package main

import (
	"errors"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

const (
	// patience is how long the owner of an account has to confirm a payment: short, so that one can watch it. Some minutes are usual.
	patience = 10 * time.Second
	// longest is the longest time that a rule looks back, and mostCounted the most payments that it counts.
	longest     = time.Hour
	mostCounted = 100
)

// Rule is broken by a payment above an amount, or by more payments than so many within some seconds. An empty one takes the rule of its name away.
type Rule struct {
	Above  int64 `json:"above,omitempty"`
	More   int   `json:"more,omitempty"`
	Within int64 `json:"within,omitempty"`
}

// Payment is one out of an account. One without an amount confirms the payment that was asked about.
type Payment struct {
	Amount int64 `json:"amount"`
}

// Alert is a payment that broke a rule.
type Alert struct {
	Rule   string `json:"rule"`
	Amount int64  `json:"amount"`
}

var (
	rules = weir.Broadcast[string, Rule]("rules")
	// recent are the times of the last payments, in unix ms. They go when the account is quiet for longer than any rule looks back.
	recent = weir.JSON[[]int64]("recent").TTL(longest)
	// asked is the payment that the owner is to confirm.
	asked = weir.JSON[Alert]("asked")
)

func init() {
	weir.Edition(3)
	weir.Ingress("rules", "fraud/rule")
	weir.Ingress("payments", "fraud/account")
	weir.Egresses("alerts")
	weir.Handle("fraud/rule", change, rules)
	weir.Handle("fraud/account", pay, rules, recent, asked)
}

func main() {}

// change makes a rule one for all accounts.
func change(c *weir.Call, r Rule) error {
	if r == (Rule{}) {
		rules.Delete(c, c.Key())
		return nil
	}
	amount := r.Above > 0 && r.More == 0 && r.Within == 0
	count := r.Above == 0 && 0 < r.More && r.More < mostCounted && 0 < r.Within && r.Within <= int64(longest/time.Second)
	if !amount && !count {
		return errors.New(`a rule is {"above":AMOUNT}, or {"more":COUNT,"within":SECONDS} with up to 99 payments and 3600 seconds`)
	}
	rules.Set(c, c.Key(), r)
	return nil
}

// pay takes a payment, a confirmation, or the delayed message that none has come.
func pay(c *weir.Call, p Payment) error {
	if c.Origin() == weir.FromFunction {
		c.Egress("alerts").PutJSON(c.Key(), asked.Get(c))
		asked.Delete(c)
		return nil
	}
	if p.Amount == 0 {
		c.Cancel("unconfirmed")
		asked.Delete(c)
		return c.ReplyString("thank you")
	}
	now := c.EventTime().UnixMilli()
	times := append(recent.Get(c), now)
	times = times[max(0, len(times)-mostCounted):]
	recent.Set(c, times)
	for name, rule := range rules.All(c) {
		if !rule.broken(p.Amount, times, now) {
			continue
		}
		if !asked.Exists(c) {
			asked.Set(c, Alert{name, p.Amount})
			c.After(patience).Token("unconfirmed").SendJSON(c.Function(), c.Key(), Payment{})
		}
		return c.ReplyString("was it you? " + name)
	}
	return c.ReplyString("paid")
}

func (r Rule) broken(amount int64, times []int64, now int64) bool {
	if r.Above > 0 {
		return amount > r.Above
	}
	n := 0
	for _, at := range times {
		if at > now-1000*r.Within {
			n++
		}
	}
	return n > r.More
}
