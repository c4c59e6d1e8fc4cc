// Package purse is the program of the soak test's small jobs.
package purse

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var balance = weir.Int64("balance")

// Register declares a version that multiplies each deposit by factor. Its workflow returns the
// factor, and cannot replay a run of a version with another.
func Register(factor int64) {
	weir.Edition(3)
	weir.Handle("purse/deposit", func(c *weir.Call, cents int64) error {
		balance.Set(c, balance.Get(c)+factor*cents)
		return c.ReplyJSON(balance.Get(c))
	})
	weir.HandleWorkflow("purse/wait", func(wf *weir.Workflow, _ string) (int64, error) {
		if factor != 1 {
			if err := wf.Sleep(time.Millisecond); err != nil {
				return 0, err
			}
		}
		wf.Send("purse/deposit", "runs", factor)
		_, err := weir.Signal[string](wf, "go").Get()
		return factor, err
	})
}
