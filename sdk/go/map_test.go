package weir_test

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

var (
	stock  = weir.Map[string, int64]("stock")
	orders = weir.Map[int64, any]("orders") // JSON, also where it holds a number
	labels = weir.Map[string, []byte]("labels")
)

// store does what its message says with the maps, and replies with what it finds.
func store(c *weir.Call, text string) error {
	var found []string
	for line := range strings.Lines(text) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch word {
		case "add":
			stock.Set(c, rest, stock.Get(c, rest)+1)
		case "drop":
			stock.Delete(c, rest)
		case "drop-all":
			weir.DeletePrefix(c, stock, rest)
		case "clear":
			stock.Clear(c)
			orders.Clear(c)
		case "has":
			found = append(found, fmt.Sprint(stock.Exists(c, rest)))
		case "all":
			for key, n := range stock.All(c) {
				found = append(found, fmt.Sprint(key, n))
			}
		case "prefix":
			for key, n := range weir.Prefix(c, stock, rest) {
				found = append(found, fmt.Sprint(key, n))
			}
		case "order":
			var n int64
			if _, err := fmt.Sscan(rest, &n); err != nil {
				return err
			}
			orders.Set(c, n, n)
		case "orders":
			for n, order := range orders.Range(c, -5, 300) {
				found = append(found, fmt.Sprint(n, "=", order))
			}
		case "label":
			labels.Set(c, "l", append(labels.Get(c, "l"), rest...))
			found = append(found, string(labels.Get(c, "l")))
		case "fail":
			return errors.New("as told")
		}
	}
	return c.ReplyString(strings.Join(found, " "))
}

func TestAMapHasWhatWasSetInOrder(t *testing.T) {
	h := weirtest.New(t)
	for _, step := range []struct{ text, want string }{
		{"all", ""},
		{"add pear\nadd apple\nadd pear\nhas pear\nhas plum\nall", "true false apple1 pear2"},
		{"add apricot\nfail", ""},
		{"all", "apple1 pear2"},
		{"add apricot\nadd b\nprefix ap\ndrop b\ndrop b\nall", "apple1 apricot1 apple1 apricot1 pear2"},
		{"drop-all ap\nall", "pear2"},
		{"order 7\norder -3\norder 256\norder 300\norder -6\norders", "-3=-3 7=7 256=256"},
		{"label a\nlabel b", "a ab"},
		{"clear\nall\norders", ""},
	} {
		if got := h.Invoke("t/store", "ann", step.text).String(); got != step.want {
			t.Errorf("%q: %q, want %q", step.text, got, step.want)
		}
	}
	if got := weirtest.Entries(h, labels, "t/store", "ann"); !reflect.DeepEqual(got, map[string][]byte{"l": []byte("ab")}) {
		t.Errorf("labels %q", got)
	}
	if got := weirtest.Entries(h, stock, "t/store", "bob"); len(got) > 0 {
		t.Errorf("another key has %v", got)
	}
}

func TestALargeMapIsWalkedInPages(t *testing.T) {
	h := weirtest.New(t)
	want := map[string]int64{}
	var text strings.Builder
	for i := range 1000 {
		key := fmt.Sprintf("%04d%s", i, strings.Repeat("k", i%200))
		want[key] = 1
		text.WriteString("add " + key + "\n")
	}
	reply := h.Invoke("t/store", "ann", text.String()+"all").String()
	if got := weirtest.Entries(h, stock, "t/store", "ann"); !maps.Equal(got, want) || len(strings.Fields(reply)) != 1000 {
		t.Errorf("%d entries, %d walked", len(got), len(strings.Fields(reply)))
	}
	if err := h.Invoke("t/store", "ann", "add "+strings.Repeat("k", 256)).Err(); err == nil || !strings.Contains(err.Error(), "limited to 255 bytes") {
		t.Errorf("a long key: %v", err)
	}
}

func TestAMapIsOutOfReachOfTheNextFunction(t *testing.T) {
	defer func() { undeclared = nil }()
	undeclared = func(c *weir.Call) { stock.Get(c, "pear") }
	h := weirtest.New(calm{t})
	h.Invoke("t/store", "ann", "add pear")
	got := h.Invoke("t/undeclared", "ann", "")
	if got.Failure == nil || !strings.Contains(got.Failure.Text, `t/undeclared does not list state "stock" in Handle`) {
		t.Errorf("failure %v", got.Failure)
	}
}
