package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

// heavyState shows the same value wherever a key that begins with "heavy" has none.
type heavyState struct {
	statestore.Backend
	value []byte
}

func (s heavyState) Read(now int64, entries []statestore.Entry) error {
	err := s.Backend.Read(now, entries)
	for i := range entries {
		if e := &entries[i]; !e.Present && bytes.HasPrefix(e.Key, []byte("heavy")) {
			e.Value, e.Present = s.value, true
		}
	}
	return err
}

// startHeavy starts a cluster with heavyStates, whose topics have one partition.
func startHeavy(t *testing.T, module runtimetest.Module, valueBytes int) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
	c.Modules["v1"] = module
	value := make([]byte, valueBytes)
	c.Configure = func(config *taskmanager.Config) {
		open := config.State
		config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			state, err := open(ctx, r)
			return heavyState{state, value}, err
		}
	}
	c.Start()
	c.Ready()
	return c
}

// unbroken wants the first attempt of the job to run still.
func unbroken(t *testing.T, c *runtimetest.Cluster) {
	t.Helper()
	if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.Attempt != 1 {
		t.Errorf("%+v %v: want the first attempt", view, err)
	}
}

func TestMessagesOfOneBatchMayHaveMoreStateThanACallTakes(t *testing.T) {
	const keys, size = 32, 9 << 20 // 288 MiB
	c := startHeavy(t, runtimetest.Module{{Type: "t/heavy", States: []string{"a"}, Run: func(c *runtimetest.Call) error {
		c.Put("out", c.Key, fmt.Appendf(nil, "%s %d", c.Value, len(c.States[0])))
		return nil
	}}}, size)
	var records []runtimetest.Record
	want := map[string]string{}
	for i := range 2 * keys {
		key := "heavy" + strconv.Itoa(i%keys)
		records = append(records, runtimetest.Record{Key: []byte(key), Value: strconv.AppendInt(nil, int64(i), 10)})
		want[key] += fmt.Sprintf("%d %d,", i, size)
	}
	c.Broker.ProduceRecord("in", records...)
	c.Deploy(c.Job("job", "v1", 1, "t/heavy"))
	got := map[string]string{}
	for _, r := range wait(t, c, "out", len(records)) {
		got[string(r.Key)] += string(r.Value) + ","
	}
	for key := range want {
		if got[key] != want[key] {
			t.Errorf("%s: %s came out, want %s", key, got[key], want[key])
		}
	}
	unbroken(t, c)
}

func TestStatesOfAKeyDoNotGrowBeyondWhatACallTakes(t *testing.T) {
	const size = 9 << 20
	key := "heavy" + strings.Repeat("x", 31<<10)
	resize := func(c *runtimetest.Call) error {
		if len(c.Value) == functions.MaxMessageBytes/2 {
			c.Put("out", c.Key, nil)
			return nil
		}
		n, err := strconv.Atoi(string(c.Value))
		c.Set(0, make([]byte, n))
		return err
	}
	c := startHeavy(t, runtimetest.Module{
		{Type: "t/three", States: []string{"a", "b", "c"}, Run: resize}, {Type: "t/four", States: []string{"a", "b", "c", "d"}, Run: resize},
		{Type: "t/sender", Run: func(c *runtimetest.Call) error {
			c.Send("t/three", c.Key, make([]byte, functions.MaxMessageBytes/2))
			return nil
		}},
	}, size)
	c.Deploy(c.Job("job", "v1", 1))
	for _, step := range []struct {
		function string
		bytes    int
		want     string
	}{
		{"t/three", size + 1, "the states of this key would total 28311553 bytes; the limit is 24117248"},
		{"t/three", size, ""}, // as many as there are
		{"t/three", 5 << 20, ""},
		{"t/three", 5<<20 + 1, "the limit is 24117248"},
		{"t/four", 1, "of which 37748736 are this key's state; the limit is 33554432"},
	} {
		a := c.Call(step.function, key, strconv.Itoa(step.bytes))
		if got := a.Problem != nil; got != (step.want != "") || got && !strings.Contains(a.Problem.Detail, step.want) {
			t.Errorf("%s %d: %v, want %q", step.function, step.bytes, a.Problem, step.want)
		}
	}
	c.Call("t/sender", key, "") // the largest message, to the key with the largest states
	wait(t, c, "out", 1)
	unbroken(t, c)
}

func TestAMessageWhoseTypeHasTooLongANameFailsAlone(t *testing.T) {
	long := functions.AppendExt(nil, functions.TagType, make([]byte, 1<<16))
	c := start(t, runtimetest.Module{counter[0], {Type: "t/relay", Run: func(c *runtimetest.Call) error {
		c.SendWith("t/counter", c.Key, c.Value, long)
		return nil
	}}})
	c.Deploy(c.Job("job", "v1", 1))
	const want = "type name is longer than 65535 bytes"
	for name, a := range map[string]router.Answer{"sent": c.Call("t/relay", "ann", "1"), "redriven": c.CallWith("t/counter", "ann", "1", long)} {
		if a.Problem == nil || !strings.Contains(a.Problem.Detail, want) {
			t.Errorf("%s: %+v", name, a)
		}
	}
	if a := c.Call("t/counter", "ann", "1"); string(a.Body) != "1" {
		t.Errorf("behind them: %+v", a)
	}
	unbroken(t, c)
}

func TestWhatAFunctionSendsAndSaysIsBounded(t *testing.T) {
	const limit = functions.MaxMessageBytes / 2
	c := start(t, runtimetest.Module{{Type: "t/loud", Run: func(c *runtimetest.Call) error {
		what, number, _ := strings.Cut(string(c.Value), " ")
		n, err := strconv.Atoi(number)
		if err != nil {
			return err
		}
		switch b := make([]byte, n); what {
		case "reply":
			c.Reply(b)
		case "header":
			c.SendWith("t/loud", c.Key, nil, functions.AppendHeader(nil, nil, b[10:]))
		case "fail":
			return errors.New(string(b))
		}
		return nil
	}}})
	c.Deploy(c.Job("job", "v1", 1))
	for _, step := range []struct {
		do, want string
	}{
		{fmt.Sprint("reply ", limit), ""},
		{fmt.Sprint("reply ", limit+1), "reply of 8388609 bytes is larger than the limit of 8388608"},
		{fmt.Sprint("header ", limit+1), "value, type and headers of 8388609 bytes are larger than the limit of 8388608"},
		{fmt.Sprint("fail ", 4<<20), "none of its effects were applied: \x00"}, // which is 24 MiB as JSON
	} {
		a, err := c.Tasks.Dispatch(limited(t), &router.Call{Namespace: "default", Type: "t/loud", Key: []byte("ann"), Body: []byte(step.do), Idempotency: step.do})
		if err != nil {
			t.Fatalf("%s: %v", step.do, err)
		}
		if got := a.Problem != nil; got != (step.want != "") || got && (!strings.Contains(a.Problem.Detail, step.want) || len(a.Problem.Detail) > 10<<10) {
			t.Errorf("%s: %.1000v, want %q", step.do, a.Problem, step.want)
		}
	}
	unbroken(t, c)
}

func TestACallWhoseIdempotencyKeyFitsNoStateIsTurnedAway(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 1))
	a, err := c.Tasks.Dispatch(limited(t), &router.Call{
		Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1"), Idempotency: strings.Repeat("x", statestore.MaxKeyBytes),
	})
	if err != nil || a.Status != 400 {
		t.Errorf("%+v %v", a, err)
	}
	unbroken(t, c)
}

func TestARecordWhoseHeadersMakeItTooLargeForAMessageIsDeadLettered(t *testing.T) {
	c := start(t, counter)
	c.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte("ann"), Value: []byte("1"), Headers: map[string]string{"h": string(make([]byte, functions.MaxMessageBytes))}})
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	if cause := wait(t, c, "dead", 1)[0].Headers["weir-cause"]; !strings.Contains(cause, "record with its headers needs a message of 16777") {
		t.Errorf("its cause is %s", cause)
	}
	unbroken(t, c)
}
