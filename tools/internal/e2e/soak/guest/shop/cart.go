package shop

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

func registerCarts() {
	weir.HandleInternal("shop/stock#add", add)
	weir.HandleWorkflow("shop/cart", runCart)
}

// cart reserves amounts until it is checked out. A cancellation releases them.
type cart struct {
	wf         *weir.Workflow
	replies    map[int64]int64 // by amount, so that an update is safe to repeat
	history    string          // each change of the stock, with its new total
	busy, done bool
}

func runCart(wf *weir.Workflow, _ string) (string, error) {
	c := &cart{wf: wf, replies: map[int64]int64{}}
	weir.OnUpdate(wf, "reserve", c.reserve)
	weir.OnQuery(wf, "history", func(struct{}) (string, error) { return c.history, nil })
	weir.OnSignal(wf, "checkout", func(struct{}) error {
		c.done = true
		return nil
	})
	wf.Compensate(c.publish)
	cancelled := wf.Condition(func() bool { return c.done && wf.HandlersFinished() })
	if err := wf.Shield(func() error { return wf.Sleep(time.Second) }); err != nil {
		c.history += "the shield failed;"
	}
	if cancelled != nil {
		return "", cancelled
	}
	return c.history, c.publish()
}

func (c *cart) reserve(amount int64) (_ int64, err error) {
	if err := c.wf.Condition(func() bool { return !c.busy }); err != nil {
		return 0, err
	}
	if _, repeated := c.replies[amount]; !repeated {
		c.busy = true
		c.replies[amount], err = c.changeStock(amount)
		c.busy = false
		c.wf.Compensate(func() error {
			_, err := c.changeStock(-amount)
			return err
		})
	}
	return c.replies[amount], err
}

func (c *cart) changeStock(amount int64) (int64, error) {
	n, err := weir.Invoke[int64](c.wf, "shop/stock#add", "all", amount).Get()
	c.history += fmt.Sprintf("%+d=%d;", amount, n)
	return n, err
}

func (c *cart) publish() error {
	c.wf.Emit("results", c.wf.Key(), result{Kind: "cart record", ID: c.wf.Key(), Value: c.history})
	return nil
}
