package integration_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// hangs has a job whose disk hangs while it checkpoints, until answers is closed; ends counts how often its process was to end.
func hangs(t *testing.T) (c *runtimetest.Cluster, ends *atomic.Int64, answers chan struct{}) {
	ends, answers = &atomic.Int64{}, make(chan struct{})
	c = runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Inline = counter, -1
	c.Configure = func(config *taskmanager.Config) { config.Hung = func() { ends.Add(1) } }
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	c.Fault(func(step, name string) error {
		if step == "create" && strings.Contains(name, "/data/") {
			<-answers
		}
		return nil
	})
	c.Broker.Produce("in", "ann", []byte("1"))
	return c, ends, answers
}

func TestATaskManagerWhoseDiskHangsEndsItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ends, answers := hangs(t)
		time.Sleep(12 * time.Minute) // ten until the epoch is given up
		if n := ends.Load(); n != 0 {
			t.Errorf("the process ended %d times while its attempt might still end", n)
		}
		time.Sleep(2 * time.Minute)
		if n := ends.Load(); n != 1 {
			t.Errorf("the process ended %d times, want once", n)
		}
		c.Fault(nil)
		close(answers) // as the end of the process does
		running(t, c, "job")
		wait(t, c, "out", 1)
	})
}

func TestATaskManagerThatIsToEndDoesSoThoughItsDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ends, answers := hangs(t)
		time.Sleep(time.Minute)
		ended := make(chan struct{})
		go func() { defer close(ended); c.Crash() }()
		time.Sleep(4 * time.Minute)
		if n := ends.Load(); n != 1 {
			t.Errorf("the process ended %d times, want once", n)
		}
		close(answers)
		<-ended
	})
}
