package weir_test

import (
	"errors"
	"maps"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

var (
	code  = weir.Int64("code").TTL(10 * time.Minute)
	login = weir.String("login").IdleTTL(time.Hour)
	seats = weir.Map[string, int64]("seats").TTL(time.Minute)
	queue = weir.List[string]("queue").TTL(time.Minute)

	guests = weir.Map[string, int64]("guests").IdleTTL(time.Minute)
)

func registerExpiring() {
	weir.Handle("t/enter", enter, code, login)
	weir.Handle("t/wait", wait, seats, queue)
	weir.Handle("t/visit", visit, guests)
}

// wait sets an entry of the map, and appends one to the list; "-" takes the first one away, and "fail" fails. The reply has what is there.
func wait(c *weir.Call, text string) error {
	switch text {
	case "":
	case "-":
		queue.Drop(c, 1)
	default:
		seats.Set(c, text, seats.Get(c, text)+1)
		queue.Append(c, text)
	}
	if text == "fail" {
		return errors.New("as told")
	}
	var names []string
	for _, name := range queue.All(c) {
		names = append(names, name)
	}
	return c.ReplyJSON([]any{maps.Collect(seats.All(c)), names, queue.Len(c), queue.Get(c, 0)})
}

func TestAnEntryGoesWhenItsTimeIsOver(t *testing.T) {
	h := weirtest.New(t)
	for _, step := range []struct {
		wait       time.Duration
		text, want string
	}{
		{0, "a", `[{"a":1},["a"],1,"a"]`},
		{30, "b", `[{"a":1,"b":1},["a","b"],2,"a"]`},
		{10, "a", `[{"a":2,"b":1},["a","b","a"],3,"a"]`},
		{10, "fail", ""},
		{10, "", `[{"a":2,"b":1},["b","a"],2,"b"]`},
		{29, "-", `[{"a":2,"b":1},["a"],1,"a"]`},
		{1, "", `[{"a":2},["a"],1,"a"]`},
		{9, "", `[{"a":2},["a"],1,"a"]`},
	} {
		h.Advance(step.wait * time.Second)
		if got := h.Invoke("t/wait", "ann", step.text).String(); got != step.want {
			t.Errorf("after %d s: %s, want %s", step.wait, got, step.want)
		}
	}
	h.Advance(time.Second)
	if left, line := weirtest.Entries(h, seats, "t/wait", "ann"), weirtest.List(h, queue, "t/wait", "ann"); len(left) != 0 || len(line) != 0 {
		t.Errorf("%v and %v are left", left, line)
	}
	if got := h.Invoke("t/wait", "ann", "c").String(); got != `[{"c":1},["c"],1,"c"]` {
		t.Errorf("after all have gone %s", got)
	}
	h.Advance(-30 * time.Second) // as clocks may
	h.Invoke("t/wait", "ann", "d")
	h.Advance(75 * time.Second)
	if got := h.Invoke("t/wait", "ann", "").String(); got != `[{"c":1},["c","d"],2,"c"]` {
		t.Errorf("behind an entry that stays %s", got)
	}
}

// visit sets five entries, or reads some of them in different ways.
func visit(c *weir.Call, text string) error {
	switch text {
	case "set":
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			guests.Set(c, name, 1)
		}
	case "read":
		guests.Get(c, "a")
		guests.Exists(c, "b")
		for range guests.All(c) {
			break
		}
		for range guests.Range(c, "c", "d") {
		}
	case "fail":
		guests.Get(c, "e")
		return errors.New("as told")
	}
	return nil
}

func TestAnEntryThatACallHasComeToStays(t *testing.T) {
	h := weirtest.New(t)
	h.Invoke("t/visit", "ann", "set")
	h.Advance(59 * time.Second)
	h.Invoke("t/visit", "ann", "read")
	h.Invoke("t/visit", "ann", "fail")
	for _, want := range []map[string]int64{{"a": 1, "b": 1, "c": 1}, {}} {
		h.Advance(59 * time.Second)
		if got := weirtest.Entries(h, guests, "t/visit", "ann"); !maps.Equal(got, want) {
			t.Errorf("%v are left, want %v", got, want)
		}
	}
}

// enter sets both on "in", and replies with what is there.
func enter(c *weir.Call, text string) error {
	if text == "in" {
		code.Set(c, 7)
		login.Set(c, "ann")
	}
	return c.ReplyJSON([]any{code.Get(c), code.Exists(c), login.Get(c)})
}

func TestAValueGoesWhenItsTimeIsOver(t *testing.T) {
	h := weirtest.New(t)
	for _, step := range []struct {
		wait       time.Duration
		text, want string
	}{
		{0, "", `[0,false,""]`},
		{0, "in", `[7,true,"ann"]`},
		{10*time.Minute - time.Millisecond, "", `[7,true,"ann"]`},
		{time.Millisecond, "", `[0,false,"ann"]`},
		{time.Hour - time.Millisecond, "", `[0,false,"ann"]`}, // in use
		{time.Hour, "", `[0,false,""]`},
		{0, "in", `[7,true,"ann"]`},
	} {
		h.Advance(step.wait)
		if got := h.Invoke("t/enter", "ann", step.text).String(); got != step.want {
			t.Errorf("after %v: %s, want %s", step.wait, got, step.want)
		}
	}
	h.Advance(10 * time.Minute)
	if n, ok := weirtest.Get(h, code, "t/enter", "ann"); ok {
		t.Errorf("the code is %d", n)
	}
}
