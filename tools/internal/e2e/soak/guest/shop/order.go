package shop

import (
	"errors"
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

func registerOrders() {
	weir.HandleResult("shop/account#scored", scored)
	weir.HandleInternal("shop/merchant#add", add)
	weir.HandleWorkflow("shop/order", order)
	weir.HandleWorkflow("shop/charge", charge)
}

func request(kind, id string, p payment) weir.Request {
	return weir.Request{Path: "/calls", JSON: result{Kind: kind, ID: id, Value: fmt.Sprint(p.Cents), Nonce: p.Nonce}}
}

func startOrder(c *weir.Call, id string, p payment) {
	c.SendJSON("shop/order", id, p)
	score := request("score call", id, p)
	score.Handler, score.Tag = "scored", id
	bank.Call(c, score)
}

func scored(c *weir.Call, r weir.Result) error {
	c.Egress("results").PutJSON(r.Tag, result{Kind: "score", ID: r.Tag, Value: fmt.Sprintf("%d %s", r.Status, r.Body)})
	c.SendSignal("shop/order", r.Tag, "scored", string(r.Body))
	return nil
}

const declined = 402

// order waits for a score, and charges the card in a child run.
func order(wf *weir.Workflow, p payment) (string, error) {
	score := ""
	weir.OnSignal(wf, "scored", func(s string) error {
		score += s // shows a repeated signal
		return nil
	})
	// The timeout never expires, so the state grows unless Weir removes its timer.
	if met, err := wf.ConditionWithin(24*time.Hour, func() bool { return score != "" }); !met {
		return "timed out", err
	}
	receipt, err := weir.Child[string](wf, "shop/charge", purchase{wf.Key(), p}).Get()
	outcome := fmt.Sprintf("paid, %s, %s", score, receipt)
	var failure *weir.CallError
	if errors.As(err, &failure) && failure.Status == declined {
		outcome = "declined, " + score
	} else if err != nil {
		outcome = err.Error()
	}
	wf.Emit("results", wf.Key(), result{Kind: "order", ID: wf.Key(), Value: outcome, Nonce: p.Nonce})
	return outcome, nil
}

type purchase struct {
	ID      string
	Payment payment
}

// charge credits the merchant and charges the card. If the bank declines, it fails, and its
// compensation reverses the credit.
func charge(wf *weir.Workflow, in purchase) (string, error) {
	credit := func(cents int64) error {
		_, err := weir.Invoke[int64](wf, "shop/merchant#add", in.Payment.Merchant, cents).Get()
		return err
	}
	if err := credit(in.Payment.Cents); err != nil {
		return "", err
	}
	wf.Compensate(func() error { return credit(-in.Payment.Cents) })
	if err := wf.Sleep(2 * time.Second); err != nil {
		return "", err
	}
	response, err := wf.Request(bank, request("charge call", in.ID, in.Payment)).Get()
	if err == nil && !response.OK() {
		err = weir.Terminal(declined, "declined")
	}
	return string(response.Body), err
}
