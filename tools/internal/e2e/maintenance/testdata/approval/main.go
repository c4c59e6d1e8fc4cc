// Command approval has a counter, and a workflow that calls a service after a signal.
package main

import weir "github.com/weir-run/weir/sdk/go"

var (
	bank  = weir.Service("bank")
	total = weir.Int64("total")
)

func init() {
	weir.Egresses("out")
	weir.Handle("ads/sum", func(c *weir.Call, n int64) error {
		total.Set(c, total.Get(c)+n)
		c.Egress("out").Put(c.Key(), total.Get(c))
		return nil
	})
	weir.HandleWorkflow("ads/expense", func(wf *weir.Workflow, item string) (string, error) {
		wf.Emit("out", wf.Key(), "waiting")
		approver, err := weir.Signal[string](wf, "approved").Get()
		if err != nil {
			return "", err
		}
		receipt, err := wf.Request(bank, weir.Request{Path: "/" + item + "/" + approver}).Get()
		wf.Emit("out", wf.Key(), string(receipt.Body))
		return "done", err
	})
}

func main() {}
