package integration_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/runtimetest"
)

// In a script, "+" deploys the next version, "<" rolls back, "<N" rolls back to N, and "crash"
// restarts the server. "=N" names the version that must then respond, and "=no" expects a refusal.
func TestRollbackReturnsToTheVersionThatRanBefore(t *testing.T) {
	for name, script := range map[string]string{
		"after a rollback":  "+ + <=1 + <=1 <=no",
		"twice":             "+ + + <=2 + + crash <=4 crash <=2 <=1",
		"to an earlier one": "+ + + + <2=2 <2=2 <9=no <=1",
		"to a rejected one": "+ + < + <2=2 crash=2 <=3 <=1 <3=3 <=1",
		"many rejections":   "+ + " + strings.Repeat("+ <=2 ", 22) + "<3=no <=1",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runRollbacks(t, script) })
		})
	}
}

func runRollbacks(t *testing.T, script string) {
	c, latest := start(t, counter), 0
	for n := range strings.Count(script, "+") {
		c.Modules[strconv.Itoa(n+1)] = runtimetest.Module{{Type: "t/counter", Run: func(call *runtimetest.Call) error {
			call.Reply([]byte(strconv.Itoa(n + 1)))
			return nil
		}}}
	}
	for i, step := range strings.Fields(script) {
		var err error
		action, want, _ := strings.Cut(step, "=")
		switch action {
		case "+":
			latest++
			c.Deploy(c.Job("job", strconv.Itoa(latest), 1))
		case "crash":
			c.Crash()
			c.Start()
			running(t, c, "job")
		default:
			to, _ := strconv.Atoi(action[1:])
			_, err = c.Jobs.RollbackTo(t.Context(), "job", to)
		}
		got := string(c.Call("t/counter", "ann", "").Body)
		if (err != nil) != (want == "no") || err == nil && want != "" && got != want {
			t.Fatalf("step %d (%s): version %s responds, error %v", i, step, got, err)
		}
	}
}
