package integration_test

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// lagging is an ingress that says that so many records follow those that it has.
type lagging struct {
	router.Ingress
	records int64
}

func (b lagging) Poll(limit int) *router.Fetch {
	fetch := b.Ingress.Poll(limit)
	if fetch != nil {
		fetch.HighWater += b.records
	}
	return fetch
}

// startBehind starts a cluster whose tasks never catch up with their ingresses, unless records is 0.
func startBehind(t *testing.T, module runtimetest.Module, records int64) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Inline = module, -1
	c.Configure = func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			in, err := c.Broker.Ingress(r)
			return lagging{in, records}, err
		}
	}
	c.Start()
	c.Ready()
	return c
}

// noCommit lets no epoch be written.
func noCommit(step, name string) error {
	if step == "write" && strings.Contains(name, "/data/") {
		return syscall.ENOSPC
	}
	return nil
}

// countNow is a linearizable read of typedCounter; -1 when it fails.
func countNow(t *testing.T, c *runtimetest.Cluster, key string) int64 {
	view, err := c.Jobs.State(t.Context(), "job", functions.TypeName{Namespace: "t", Name: "counter"}, key, jobmanager.StateRead{})
	if err != nil {
		return -1
	}
	return view.States[0].Value.(int64)
}

func TestAReadOvertakesNothingButRecordsOfATaskThatIsBehind(t *testing.T) {
	record := func(c *runtimetest.Cluster) { c.Broker.Produce("in", "ann", []byte("1")) }
	asItIs := func(*functions.Job) {}
	for _, test := range []struct {
		name      string
		behind    int64
		job       func(*functions.Job)
		change    func(*runtimetest.Cluster)
		overtakes bool
	}{
		{"a record", 1000, asItIs, record, true},
		{"the last record", 0, asItIs, record, false},
		{"a call", 1000, asItIs, func(c *runtimetest.Cluster) { c.Call("t/counter", "ann", "1") }, false},
		{"a message", 1000, asItIs, func(c *runtimetest.Cluster) { c.Broker.Produce("in", "bob", []byte("send")) }, false},
		{"a timer", 1000, asItIs, func(c *runtimetest.Cluster) { c.Broker.Produce("in", "ann", []byte("timer")) }, false},
		{"output that is out", 1000, func(j *functions.Job) { j.Egresses[0].Delivery = functions.AtLeastOnce }, record, false},
		{"a fixed interval", 1000, func(j *functions.Job) { j.Checkpoints.Interval = time.Second }, record, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startBehind(t, relaying, test.behind)
				job := c.Job("job", "v1", 1, "t/counter")
				test.job(job)
				c.Deploy(job)
				c.Broker.Produce("in", "ann", []byte("6"))
				c.Call("t/counter", "ann", "1") // what is committed holds no read up
				time.Sleep(2 * time.Second)
				if got := countNow(t, c, "ann"); got != 7 {
					t.Fatalf("at rest the count is %d", got)
				}
				c.Fault(noCommit)
				changed, read := make(chan struct{}), make(chan int64, 1)
				go func() { test.change(c); close(changed) }()
				time.Sleep(300 * time.Millisecond)
				go func() { read <- countNow(t, c, "ann") }()
				time.Sleep(300 * time.Millisecond)
				c.Fault(nil)
				<-changed
				if got, want := <-read, map[bool]int64{true: 7, false: 8}[test.overtakes]; got != want {
					t.Errorf("the count is %d, want %d", got, want)
				}
				time.Sleep(3 * time.Second)
				if got := countNow(t, c, "ann"); got != 8 {
					t.Errorf("behind the commit the count is %d", got)
				}
			})
		})
	}
}

// relaying is typedCounter, but has 1 added to the count of ann by a message or a timer when it is told so.
var relaying = runtimetest.Module{{Type: "t/counter", States: []string{"n:int64"}, Run: func(c *runtimetest.Call) error {
	switch string(c.Value) {
	case "send":
		c.Send("t/counter", "ann", []byte("1"))
	case "timer":
		c.SendLater("t/counter", "ann", []byte("1"), 10, "timer")
	default:
		return counter[0].Run(c)
	}
	return nil
}}}

func TestAReadDoesNotOvertakeTheRecordThatHasKeptAValueAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expiring := slices.Clone(typedCounter)
		expiring[0].Expires = map[string]*functions.Expiry{"n": {After: functions.AfterWrite, Millis: 1000}}
		c := startBehind(t, expiring, 1000)
		c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		c.Broker.Produce("in", "ann", []byte("7"))
		time.Sleep(900 * time.Millisecond)
		if got := countNow(t, c, "ann"); got != 7 {
			t.Fatalf("at rest the count is %d", got)
		}
		c.Fault(noCommit)
		c.Broker.Produce("in", "ann", []byte("1"))
		if got := readBeside(t, c); got != 8 {
			t.Errorf("the count, which has never expired, is %d", got)
		}
	})
}

func TestAReadThatOvertakesIsNeverOlderThanOutputOrAReadBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startBehind(t, typedCounter, 1000)
		c.Deploy(c.Job("job", "v1", 2, "t/counter"))
		seen := int64(-1)
		for n := range 600 {
			c.Broker.Produce("in", "ann", []byte("1"))
			if out := c.Broker.Records("out"); len(out) > 0 {
				last, err := strconv.ParseInt(string(out[len(out)-1].Value), 10, 64)
				if err != nil {
					t.Fatal(err)
				}
				seen = max(seen, last)
			}
			got := countNow(t, c, "ann")
			if got < seen {
				t.Fatalf("the count is %d, and was %d before", got, seen)
			}
			seen = got
			switch n % 200 {
			case 70:
				c.Crash()
				c.Start()
				running(t, c, "job")
			case 170:
				scale(t, c, 3+n/200)
			}
		}
	})
}

// holding has a value that expires and one that does not. A record takes the first away, and has the second count that.
var holding = runtimetest.Module{{
	Type: "t/counter", States: []string{"paid:int64", "hold:int64"},
	Expires: map[string]*functions.Expiry{"hold": {After: functions.AfterWrite, Millis: 1000}},
	Run: func(c *runtimetest.Call) error {
		if string(c.Value) == "hold" {
			c.SetInt(0, 7)
			c.SetInt(1, 1)
		} else if c.Int(1) == 1 {
			c.SetInt(0, 8)
			c.Set(1, nil)
		}
		return nil
	},
}}

// readBeside reads the count of ann behind a change that cannot be committed, and then lets it be.
func readBeside(t *testing.T, c *runtimetest.Cluster) int64 {
	time.Sleep(200 * time.Millisecond)
	read := make(chan int64, 1)
	go func() { read <- countNow(t, c, "ann") }()
	synctest.Wait()
	c.Fault(nil)
	return <-read
}

func TestAReadDoesNotOvertakeTheRecordThatHasTakenAValueInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startBehind(t, holding, 1000)
		c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		c.Broker.Produce("in", "ann", []byte("hold"))
		time.Sleep(900 * time.Millisecond)
		countNow(t, c, "ann")
		c.Fault(noCommit)
		c.Broker.Produce("in", "ann", []byte("pay"))
		if got := readBeside(t, c); got != 8 {
			t.Errorf("the hold seems to have expired unpaid: %d", got)
		}
	})
}

func TestAReadDoesNotOvertakeARecordOfWhichAnotherTaskHasTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner := func(key string) int {
			return functions.Owner(functions.GroupOf(functions.Hash([]byte(key)), functions.DefaultKeyGroups), functions.DefaultKeyGroups, 2)
		}
		other := "b"
		for owner(other) == owner("ann") {
			other += "b"
		}
		c := startBehind(t, runtimetest.Module{{Type: "t/counter", States: []string{"n:int64"}, Run: func(c *runtimetest.Call) error {
			if string(c.Value) == "tell" {
				c.SetInt(0, c.Int(0)+1)
				c.Send("t/counter", other, []byte("1"))
				return nil
			}
			if string(c.Value) == "quiet" {
				c.SetInt(0, 7)
				return nil
			}
			return counter[0].Run(c)
		}}}, 1000)
		job := c.Job("job", "v1", 2, "t/counter")
		job.Egresses[0].Delivery = functions.AtLeastOnce
		c.Deploy(job)
		for n := range 16 { // both tasks are behind
			c.Broker.Produce("in", strconv.Itoa(n), []byte("quiet"))
		}
		c.Broker.Produce("in", "ann", []byte("quiet"))
		time.Sleep(2 * time.Second)
		countNow(t, c, "ann")
		c.Fault(noCommit)
		c.Broker.Produce("in", "ann", []byte("tell"))
		if got := readBeside(t, c); got != 8 {
			t.Errorf("the count is %d, and output has told of 8", got)
		}
	})
}

func TestAReadDoesNotOvertakeAnEpochWhoseManifestCanBeSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startBehind(t, typedCounter, 1000)
		c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		c.Broker.Produce("in", "ann", []byte("7"))
		time.Sleep(2 * time.Second)
		countNow(t, c, "ann")
		c.Fault(func(step, name string) error {
			if step == "sync" && !strings.Contains(name, "/data/") {
				time.Sleep(time.Second)
			}
			return nil
		})
		c.Broker.Produce("in", "ann", []byte("1"))
		if got := readBeside(t, c); got != 8 {
			t.Errorf("the count is %d, and another JobManager may have shown 8", got)
		}
	})
}
