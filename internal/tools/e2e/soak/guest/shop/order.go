package shop

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

func registerOrders() {
	weir.HandleResult("shop/account#scored", scored)
	weir.HandleInternal("shop/merchant#add", add)
	weir.HandleWorkflow("shop/order", order)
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

// order credits the merchant, waits for a score and charges the card. It reverses the credit if
// the bank declines.
func order(wf *weir.Workflow, p payment) (string, error) {
	if _, err := weir.Invoke[int64](wf, "shop/merchant#add", p.Merchant, p.Cents).Get(); err != nil {
		return "", err
	}
	// The timer always loses, so the state grows unless Weir removes it.
	signal := weir.Signal[string](wf, "scored")
	if winner, err := weir.Race(signal, wf.Timer(24*time.Hour)); err != nil || winner == 1 {
		return "timed out", err
	}
	score, err := signal.Get()
	if err != nil {
		return "", err
	}
	if err := wf.Sleep(2 * time.Second); err != nil {
		return "", err
	}
	charge, err := wf.Request(bank, request("charge call", wf.Key(), p)).Get()
	if err != nil {
		return "", err
	}
	outcome := fmt.Sprintf("paid, %s, %s", score, charge.Body)
	if !charge.OK() {
		outcome = "declined, " + score
		_, err = weir.Invoke[int64](wf, "shop/merchant#add", p.Merchant, -p.Cents).Get()
	}
	wf.Emit("results", wf.Key(), result{Kind: "order", ID: wf.Key(), Value: outcome, Nonce: p.Nonce})
	return outcome, err
}
