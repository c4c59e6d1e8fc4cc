package shop

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	owner    = weir.String("owner")
	contacts = weir.Map[string, string]("contacts")
	visits   = weir.List[string]("visits")
	ticks    = weir.Int64("ticks")
)

// registerProfiles registers the functions whose keys are erased. None is read-only, because such a
// handler may return outdated state on a host that is cut off.
func registerProfiles() {
	weir.Handle("shop/profile#open", func(c *weir.Call, name string) error {
		owner.Set(c, name)
		contacts.Set(c, "home", name)
		visits.Append(c, name)
		c.SendString("shop/membership", c.Key(), name)
		c.SendString("shop/profile#tick", c.Key(), "")
		return c.ReplyString(name)
	})
	// A timer or message that survives an erasure creates state again.
	weir.HandleInternal("shop/profile#tick", func(c *weir.Call, _ string) error {
		ticks.Set(c, ticks.Get(c)+1)
		c.After(time.Second).SendString("shop/profile#tick", c.Key(), "")
		return nil
	})
	weir.Handle("shop/profile#ticks", func(c *weir.Call, _ string) error { return c.Reply(ticks.Get(c)) })
	weir.Handle("shop/profile#show", showProfile)
	weir.HandleWorkflow("shop/membership", func(wf *weir.Workflow, name string) (string, error) {
		weir.OnUpdate(wf, "show", func(struct{}) (string, error) { return name, nil })
		wf.Compensate(func() error {
			wf.Emit("results", wf.Key(), result{Kind: "compensation of an erased run", ID: wf.Key()})
			return nil
		})
		return "", wf.Condition(func() bool { return false })
	})
}

func showProfile(c *weir.Call, _ string) error {
	if !owner.Exists(c) && !ticks.Exists(c) && contacts.Len(c)+visits.Len(c) == 0 {
		return nil
	}
	text := fmt.Sprintf("%s, %s", owner.Get(c), contacts.Get(c, "home"))
	for _, visit := range visits.All(c) {
		text += ", " + visit
	}
	return c.ReplyString(text)
}
