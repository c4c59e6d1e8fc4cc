// Command upgrade is a guest with two editions, for tests of the checks at deployment.
package main

import (
	"errors"
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

// edition is "old" or "new". The linker sets it.
var edition string

var step = weir.Config("step")

func init() {
	weir.HandleWorkflow("test/order", order)
	weir.HandleWorkflow("test/buggy", buggy)
	if edition == "old" {
		weir.HandleWorkflowVersion("test/versioned", 1, await)
		weir.HandleWorkflow("test/removed", await)
		age, ages, size := weir.JSON[any]("age"), weir.List[any]("ages"), weir.String("size")
		weir.Handle("test/person", func(c *weir.Call, value any) error {
			age.Set(c, value)
			ages.Append(c, value)
			size.Set(c, c.Key())
			return nil
		}, age, ages, size)
		return
	}
	weir.HandleWorkflowVersion("test/versioned", 2, await)
	size := weir.Migrate(weir.Int64("number"), weir.String("size"), func(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) })
	weir.Handle("test/person", func(*weir.Call, any) error { return errors.New("the handler ran") }, weir.JSON[int]("age"), weir.List[int]("ages"), size)
}

// order waits for two signals. In the new edition, the name of the first is a setting, and that of
// the second differs.
func order(wf *weir.Workflow, item string) (string, error) {
	first := "approved"
	if edition == "new" {
		first = wf.Setting(step)
	}
	by, err := weir.Signal[string](wf, first).Get()
	if err == nil {
		_, err = weir.Signal[string](wf, edition).Get()
	}
	return item + " for " + by, err
}

func buggy(*weir.Workflow, string) (string, error) {
	if edition == "old" {
		panic("a bug")
	}
	return "fixed", nil
}

func await(wf *weir.Workflow, _ string) (string, error) { return weir.Signal[string](wf, "go").Get() }

func main() {}
