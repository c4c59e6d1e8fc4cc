package weir_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

// What a bill was: a number of euros in version 1, text in version 2, and cents since version 3.
var (
	bill1 = weir.Int64("euros")
	bill2 = weir.Migrate(weir.String("bill"), bill1, func(n int64) (string, error) { return strconv.FormatInt(n, 10) + ".00", nil })
	bill3 = weir.Migrate(weir.Int64("bill"), bill2, parseEuros)
)

func parseEuros(s string) (int64, error) {
	whole, cents, ok := strings.Cut(s, ".")
	if !ok {
		return 0, errors.New("no point in " + s)
	}
	return strconv.ParseInt(whole+cents, 10, 64)
}

func pay(c *weir.Call, cents int64) error {
	if cents == 0 {
		bill3.Delete(c)
		return nil
	}
	bill3.Set(c, bill3.Get(c)+cents)
	return c.Reply(bill3.Get(c))
}

func TestAStateIsMovedToItsNewTypeWhenItsKeyIsCalled(t *testing.T) {
	h := weirtest.New(t)
	weirtest.Set(h, bill2, "t/pay", "ann", "12.50")
	weirtest.Set(h, bill1, "t/pay", "bob", 3)
	weirtest.Set(h, bill2, "t/pay", "eve", "12")
	for _, call := range []struct {
		key  string
		want int64
	}{{"ann", 1251}, {"ann", 1252}, {"bob", 301}, {"new", 1}} {
		if got := h.Invoke("t/pay", call.key, "1").Int64(); got != call.want {
			t.Errorf("%s has %d, want %d", call.key, got, call.want)
		}
	}
	weirtest.Set(h, bill1, "t/pay", "dan", 4)
	h.Migrate("t/pay", "dan")
	if got, _ := weirtest.Get(h, bill3, "t/pay", "dan"); got != 400 {
		t.Errorf("dan has %d when nobody has called it", got)
	}
	weirtest.Set(h, bill2, "t/pay", "ann", "99.00")
	if got := h.Invoke("t/pay", "ann", "1").Int64(); got != 1253 {
		t.Errorf("ann has %d: a newer value gave way to an older one", got)
	}
	if old, _ := weirtest.Get(h, bill2, "t/pay", "ann"); old != "99.00" {
		t.Errorf("ann's unconverted value is %q", old)
	}
	h.Invoke("t/pay", "eve", "1")
	if failed := h.Failures(); len(failed) != 1 || failed[0].Text != `migration of state "bill:string": no point in 12` {
		t.Errorf("a value that cannot be moved: %v", failed)
	}
	if old, _ := weirtest.Get(h, bill2, "t/pay", "eve"); old != "12" {
		t.Errorf("the value that cannot be moved is %q", old)
	}
}

func TestAKeyWithTwoFormsKeepsBothUntilTheStateIsDeleted(t *testing.T) {
	h := weirtest.New(t)
	weirtest.Set(h, bill3, "t/pay", "ann", 100)
	weirtest.Set(h, bill1, "t/pay", "ann", 9)
	got := h.Invoke("t/pay", "ann", "1").Int64()
	if old, _ := weirtest.Get(h, bill1, "t/pay", "ann"); got != 101 || old != 9 {
		t.Errorf("the new form is %d, and the old one %d", got, old)
	}
	if logs := h.Logs(); len(logs) != 1 || !strings.Contains(logs[0], `"euros" is not migrated, because "bill" has`) {
		t.Errorf("logs: %q", logs)
	}
	h.Invoke("t/pay", "ann", "0")
	if got := h.Invoke("t/pay", "ann", "1").Int64(); got != 1 {
		t.Errorf("the deleted state came back: %d", got)
	}
}
