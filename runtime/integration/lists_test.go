package integration_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

var line = functions.TypeName{Namespace: "t", Name: "line"}

// lines has a list. Each word of a message is done: "+a" appends a, "-" takes the first entry away, "?" tells length, entries, and the last one; "fill" appends
// until the host refuses, and tells how often it did not, and why it did; "fail" fails.
var lines = runtimetest.Module{{Type: "t/line", States: []string{"waiting:list[string]"}, Run: func(c *runtimetest.Call) error {
	var told []string
	for _, word := range strings.Fields(string(c.Value)) {
		n := 0
		switch {
		case word == "fail":
			return errors.New("as told")
		case word == "fill":
			appended, refused := 0, 0
			for ; refused == 0; appended++ {
				refused = c.SetEntry(0, "", []byte("x"))
			}
			told = append(told, fmt.Sprint(appended-1, refused))
		case word == "-":
			n = c.SetEntry(0, "", nil)
		case word[0] == '+':
			n = c.SetEntry(0, "", []byte(word[1:]))
		default:
			length := binary.LittleEndian.Uint64(c.Entry(0, ""))
			last := functions.MapNumber(int64(length) - 1)
			var entries []string
			for rest := c.Entries(0); rest != ""; { // 8 bytes, "=", value
				entry, more, _ := strings.Cut(rest[9:], " ")
				entries, rest = append(entries, entry), more
			}
			told = append(told, fmt.Sprintf("%d%v%s", length, entries, c.Entry(0, string(last[:]))))
		}
		if n != 0 {
			return fmt.Errorf("%s: %d", word, n)
		}
	}
	c.Reply([]byte(strings.Join(told, " ")))
	return nil
}}}

func TestAListKeepsWhatCallsThatSucceededHaveAppended(t *testing.T) {
	c := start(t, lines)
	c.Deploy(c.Job("job", "v1", 2))
	for _, step := range []struct{ do, want string }{
		{"? - ?", "0[] 0[]"},
		{"+a +b ? +c", "2[a b]b"},
		{"- +d fail", ""},
		{"? - +d ?", "3[a b c]c 3[b c d]d"},
	} {
		if got := string(c.Call("t/line", "ann", step.do).Body); got != step.want {
			t.Errorf("%s: %q, want %q", step.do, got, step.want)
		}
	}
	c.Crash()
	c.Start()
	running(t, c, "job")
	if got := string(c.Call("t/line", "ann", "?").Body); got != "3[b c d]d" {
		t.Errorf("after a crash %q", got)
	}
	const want = `[{"name":"waiting","type":"list[string]","present":true,"value":["b","c","d"]}]`
	for _, read := range []jobmanager.StateRead{{State: "waiting"}, {State: "waiting", Committed: true}} {
		if got := shown(t, c, line, "ann", read); got != want {
			t.Errorf("%+v: %s", read, got)
		}
	}
	_, err := c.Jobs.EditState(t.Context(), "job", line, "ann", jobmanager.StateEdit{State: "waiting", Form: jobmanager.FormText, Value: []byte("[]")})
	refused(t, err, "state-value", "is list[string]")
	if _, err := c.Jobs.EditState(t.Context(), "job", line, "ann", jobmanager.StateEdit{State: "waiting", Delete: true}); err != nil {
		t.Error(err)
	}
	if got := string(c.Call("t/line", "ann", "? +e - ?").Body); got != "0[] 0[]" {
		t.Errorf("after it was deleted %q", got)
	}
	counts, err := c.Jobs.CountState(t.Context(), "job", "")
	if f := counts.Functions[0]; err != nil || f.Keys != 0 || f.Bytes != 0 {
		t.Errorf("an empty list leaves %+v, error %v", f, err)
	}
	c.Stop()
}

func TestAListIsLimitedOnlyByTheWritesOfOneCall(t *testing.T) {
	c := start(t, lines)
	c.Deploy(c.Job("job", "v1", 1))
	for range 2 {
		var appended, refused int
		if _, err := fmt.Sscan(string(c.Call("t/line", "ann", "fill").Body), &appended, &refused); err != nil || appended < 3*functions.MaxList || refused != abi.MapFull {
			t.Errorf("appended %d entries before result %d, error %v", appended, refused, err)
		}
	}
	c.Stop()
}

// Many calls at once, of which some fail, agree with slices, through other parallelisms.
func TestListsAgreeWithSlices(t *testing.T) {
	synctest.Test(t, listsAgree)
}

func listsAgree(t *testing.T) {
	c := start(t, lines)
	c.Deploy(c.Job("job", "v1", 1, "t/line"))
	random := rand.New(rand.NewPCG(5, 6))
	want := map[string][]string{}
	for _, tasks := range []int{3, 2, 1} {
		for n := range 1000 {
			address := fmt.Sprint("k", random.IntN(5))
			list, words := want[address], ""
			for range 1 + random.IntN(3) {
				if random.IntN(5) < 3 {
					words, list = words+fmt.Sprint("+", n, " "), append(list, fmt.Sprint(n))
				} else {
					words, list = words+"- ", list[min(1, len(list)):]
				}
			}
			if random.IntN(7) == 0 {
				words += "fail"
			} else {
				want[address] = list
			}
			c.Broker.Produce("in", address, []byte(words))
		}
		time.Sleep(quiet)
		for address, list := range want {
			last := ""
			if len(list) > 0 {
				last = list[len(list)-1]
			}
			if got, want := string(c.Call("t/line", address, "?").Body), fmt.Sprintf("%d%v%s", len(list), list, last); got != want {
				t.Fatalf("%s is %s, want %s", address, got, want)
			}
		}
		if _, err := c.Jobs.Scale(t.Context(), "job", tasks, jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	c.Stop()
}
