package integration_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// A task that is kept busy by what functions send one another is never without a full mailbox.
func TestDelayedMessagesComeThoughTheMailboxIsAlwaysFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const busy = 10 * time.Second
		began := time.Now()
		c := start(t, runtimetest.Module{{Type: "t/busy", Run: func(c *runtimetest.Call) error {
			switch string(c.Value[:1]) {
			case "s":
				c.SendLater(c.Function, c.Key, []byte("timer"), 1000, "x")
				c.SendLater(c.Function, "bob", []byte("message"), 1000, "")
				for range 8 {
					c.Send(c.Function, "ann", make([]byte, 64<<10))
				}
			case "\x00":
				time.Sleep(10 * time.Millisecond)
				if time.Since(began) < busy {
					c.Send(c.Function, c.Key, c.Value)
				}
			default:
				c.Put("out", c.Key, fmt.Appendf(nil, "%s %v", c.Value, time.Since(began) < busy/2))
			}
			return nil
		}}})
		c.Deploy(c.Job("job", "v1", 1))
		c.Call("t/busy", "carl", "start")
		time.Sleep(time.Minute)
		synctest.Wait()
		var came []string
		for _, r := range c.Broker.Records("out") {
			came = append(came, string(r.Value))
		}
		slices.Sort(came)
		if want := []string{"message true", "timer true"}; !slices.Equal(came, want) {
			t.Errorf("%q came, want %q", came, want)
		}
		c.Stop()
	})
}

func TestATimerDoesNotOvertakeOneThatWaitsBehindAFailedMessage(t *testing.T) {
	for _, of := range []struct {
		name   string
		keys   int
		behind int   // messages that wait behind the failed one too
		second int64 // ms until the timer is due that is not to overtake
		crash  int64 // ms until then; 0 is none
	}{
		{"when both come at once", 1, 0, 1000, 0},
		{"after a crash", 1, 0, 1000, 700},                   // while the first timer waits behind what has failed
		{"after a crash behind a retry", 1, 200, 2600, 2500}, // with which 200 messages came back, of which half have run
		{"when little fits into memory", 64, 0, 1100, 0},     // where others have come back and run
	} {
		t.Run(of.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				failed := map[string]bool{}
				c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
				c.Modules["v1"] = runtimetest.Module{{Type: "t/timers", Run: func(c *runtimetest.Call) error {
					switch c.Value = bytes.TrimRight(c.Value, "\x00"); string(c.Value) {
					case "set":
						c.SendLater(c.Function, c.Key, []byte("first"), 500, "1")
						c.SendLater(c.Function, c.Key, []byte("second"), of.second, "2")
						c.Send(c.Function, c.Key, append([]byte("again"), make([]byte, 8<<10)...))
						for range of.behind {
							c.Send(c.Function, c.Key, []byte("more"))
						}
						return nil
					case "again":
						if !failed[c.Key] {
							failed[c.Key] = true
							return errors.New("not yet")
						}
					}
					time.Sleep(10 * time.Millisecond)
					if string(c.Value) != "more" {
						c.Put("out", c.Key, c.Value)
					}
					return nil
				}}}
				c.Configure = func(config *taskmanager.Config) { config.Spill.Memory = 256 << 10 }
				c.Start()
				c.Ready()
				job := c.Job("job", "v1", 1)
				job.Checkpoints.Interval = 10 * time.Millisecond
				job.Modules[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}
				c.Deploy(job)
				for i := range of.keys {
					c.Call("t/timers", "k"+strconv.Itoa(i), "set")
				}
				if of.crash > 0 {
					crashAfter(t, c, time.Duration(of.crash)*time.Millisecond)
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				came := map[string]string{}
				for _, r := range c.Broker.Records("out") {
					came[string(r.Key)] += string(r.Value) + " "
				}
				for i := range of.keys {
					if got := came["k"+strconv.Itoa(i)]; got != "again first second " {
						t.Errorf("k%d: %scame", i, got)
					}
				}
				c.Stop()
			})
		})
	}
}

// crashAfter has the cluster crash after a while, and go on a second later.
func crashAfter(t *testing.T, c *runtimetest.Cluster, after time.Duration) {
	time.Sleep(after)
	c.Crash()
	time.Sleep(time.Second)
	c.Start()
	running(t, c, "job")
}

func TestTimersAndMessagesComeThoughAnotherFunctionFailsAllTheTime(t *testing.T) {
	for _, keys := range []int{64, 100} { // a batch, and more
		t.Run(strconv.Itoa(keys), func(t *testing.T) { comeThoughOthersFail(t, keys) })
	}
}

func comeThoughOthersFail(t *testing.T, keys int) {
	synctest.Test(t, func(t *testing.T) {
		const attempts = 200 // for more than 10 s
		began := time.Now()
		c := start(t, runtimetest.Module{
			{Type: "t/fails", Run: func(c *runtimetest.Call) error {
				time.Sleep(time.Millisecond)
				return errors.New("no")
			}},
			{Type: "t/timer", Run: func(c *runtimetest.Call) error {
				if string(c.Value) == "ring" {
					in := map[string]time.Duration{"ann": 2 * time.Second, "bob": time.Second / 2}[c.Key]
					c.Put("out", c.Key, strconv.AppendBool(nil, time.Since(began) < in))
					return nil
				}
				c.SendLater(c.Function, c.Key, []byte("ring"), 1000, "x")
				for i := range keys {
					c.Send("t/fails", "k"+strconv.Itoa(i), nil)
				}
				c.Send(c.Function, "bob", []byte("ring"))
				return nil
			}},
		})
		job := c.Job("job", "v1", 1)
		job.Modules[0].Retry = functions.Retry{Attempts: attempts, Backoff: time.Millisecond, MaxBackoff: time.Millisecond}
		c.Deploy(job)
		c.Call("t/timer", "ann", "set")
		time.Sleep(time.Minute)
		synctest.Wait()
		if came := c.Broker.Records("out"); len(came) != 2 || string(came[0].Value) != "true" || string(came[1].Value) != "true" {
			t.Errorf("%+v came, want two in time", came)
		}
		if n := c.Broker.Count("dead"); n != keys {
			t.Errorf("%d dead letters, want %d", n, keys)
		}
		c.Stop()
	})
}

func TestATimerComesThoughVeryMuchWaitsBehindAFailedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
		c.Modules["v1"] = runtimetest.Module{{Type: "t/timer", Run: func(c *runtimetest.Call) error {
			switch string(c.Value) {
			case "set":
				c.SendLater(c.Function, c.Key, []byte("ring"), 2000, "x")
				for range 5 {
					c.Send(c.Function, "hot", make([]byte, 4<<20))
				}
			case "ring":
				c.Put("out", c.Key, strconv.AppendBool(nil, time.Since(began) < 5*time.Second))
			default:
				return errors.New("no")
			}
			return nil
		}}}
		c.Configure = func(config *taskmanager.Config) { config.Spill.Memory = 256 << 20 }
		c.Start()
		c.Ready()
		job := c.Job("job", "v1", 1)
		job.Modules[0].Retry = functions.Retry{Attempts: 100, Backoff: time.Minute, MaxBackoff: time.Minute}
		c.Deploy(job)
		c.Call("t/timer", "ann", "set")
		c.Call("t/timer", "bob", "set")
		time.Sleep(30 * time.Second)
		synctest.Wait()
		if came := c.Broker.Records("out"); len(came) != 2 || string(came[0].Value) != "true" || string(came[1].Value) != "true" {
			t.Errorf("%+v came, want two in time", came)
		}
		c.Stop()
	})
}
