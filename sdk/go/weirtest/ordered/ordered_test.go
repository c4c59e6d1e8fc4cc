// Package ordered_test has its own registrations, because they belong to the process.
package ordered_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

func init() {
	weir.Handle("t/entry", func(c *weir.Call, v string) error {
		c.SendString("t/log", "k", v)
		return nil
	}, weir.Stateless)
	for _, name := range []string{"t/log", "t/log#price", "t/lenient"} {
		weir.Handle(name, record, weir.Stateless)
	}
	weir.Ordered("t/log", "price")
	weir.Ordered("t/lenient")
	weir.AcceptLate("t/lenient")
}

// record runs a command, and writes it. The line ends in "!" if it was delivered at once.
func record(c *weir.Call, v string) error {
	command, argument, _ := strings.Cut(v, "=")
	n, _ := strconv.ParseInt(argument, 10, 64)
	line := fmt.Sprint(command, "@", c.EventTime().UnixMilli())
	switch command {
	case "set":
		c.At(time.UnixMilli(n)).Token("t").SendString("t/log", c.Key(), "timer")
	case "three":
		c.At(time.UnixMilli(n)).Token("b").SendString("t/log", c.Key(), "b")
		c.At(time.UnixMilli(n)).Token("a").SendString("t/log", c.Key(), "a")
		c.At(time.UnixMilli(n)).SendString("t/log", c.Key(), "unnamed")
	case "cancel":
		c.Cancel("t")
	case "echo":
		c.SendString("t/log", c.Key(), "set="+argument)
	case "delay":
		c.After(time.Second).SendString("t/log", "other", "delayed")
	case "watermark":
		line = fmt.Sprint(line, "/", c.Watermark().UnixMilli(), "/", c.Late())
	case "tick":
		if !c.InputEnded() {
			c.At(c.EventTime().Add(10*time.Millisecond)).SendString("t/log", c.Key(), "tick")
		}
	}
	if !c.InOrder() {
		line += "!"
	}
	c.Egress("out").PutString(c.Key(), line)
	return nil
}

// deliver delivers records of the form "TARGET TOPIC TIME VALUE".
func deliver(h *weirtest.Harness, records ...string) {
	for _, r := range records {
		fields := strings.Fields(r)
		at, _ := strconv.ParseInt(fields[2], 10, 64)
		h.SetEventTime(time.UnixMilli(at))
		h.DeliverTo("t/"+fields[0], fields[1], "k", fields[3])
	}
}

func wantOutput(t *testing.T, h *weirtest.Harness, want string) {
	t.Helper()
	var got []string
	for _, r := range h.Egress("out") {
		got = append(got, r.String())
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("got  %s\nwant %s", strings.Join(got, " "), want)
	}
}

func TestMessagesMergeWithTimers(t *testing.T) {
	h := weirtest.New(t)
	deliver(h, "log in 60 last", "log in 57 echo=58", "log in 40 cancel", "log in 30 set=45", "log in 25 watermark", "log in 20 set=25")
	wantOutput(t, h, "")
	h.AdvanceWatermark(time.UnixMilli(59))
	wantOutput(t, h, "set@20 watermark@25/24/false timer@25 set@30 cancel@40 echo@57 set@57! timer@58")
}

func TestTies(t *testing.T) {
	h := weirtest.New(t)
	deliver(h, "entry b 10 forwarded-b", "entry a 10 forwarded-a", "log b 10 b0", "log b 10 b1", "log a 10 three=10", "log#price z 10 price")
	h.EndInput()
	wantOutput(t, h, "price@10 three@10 b0@10 b1@10 forwarded-a@10 forwarded-b@10 unnamed@10 a@10 b@10")
}

func TestWhatIsDeliveredAtOnce(t *testing.T) {
	h := weirtest.New(t)
	h.AdvanceWatermark(time.UnixMilli(20))
	deliver(h, "log in 20 refused", "lenient in 20 watermark", "log in 21 waits")
	h.Invoke("t/log", "k", "delay")
	h.Advance(time.Second)
	wantOutput(t, h, "watermark@20/20/true! delay@21! delayed@21!")
	if failures := h.Failures(); len(failures) != 1 || !strings.HasPrefix(failures[0].Text, "late message") {
		t.Errorf("failures: %v", failures)
	}
}

func TestTheInputEndsAfterTheLastMessage(t *testing.T) {
	h := weirtest.New(t)
	deliver(h, "log in 0 tick", "log in 25 last")
	h.EndInput()
	wantOutput(t, h, "tick@0 tick@10 tick@20 last@25 tick@30")
}

func TestAnyNumberOfMessagesCanWait(t *testing.T) {
	h := weirtest.New(t)
	for i := range 21_000 {
		deliver(h, fmt.Sprint("log in ", i, " x"))
	}
	h.EndInput()
	if got := len(h.Egress("out")); got != 21_000 {
		t.Errorf("%d messages were delivered", got)
	}
}
