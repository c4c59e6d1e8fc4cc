package history

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// everyField returns an entry in which each stored field is set.
func everyField() *Entry {
	at := func(millis int64) time.Time { return time.UnixMilli(1_700_000_000_000 + millis).UTC() }
	text := func(s string) *wire.Payload { return &wire.Payload{Text: s, Size: len(s)} }
	return &Entry{
		Outcome: Failed, Version: 7, Failures: 2, FirstFailure: at(1), Skipped: 300, Interrupted: true, Replayed: true, Shortened: true,
		Invocation: wire.Invocation{
			Time: at(2), EventTime: at(3), Handler: "pay", Source: "ingress", Origin: "orders[1]@42", Attempt: 3, Omitted: 4, Error: "no stock", Redacted: true,
			Sender: &wire.KeyAddress{Function: "shop/cart", Key: "\xff", KeyBytes: []byte("\xff")},
			Input:  wire.Payload{Bytes: []byte{0, 1}, Size: 5000, Truncated: true},
			States: []wire.StateChange{{Name: "items", Type: "map[string]json", Entry: text("tea"), Before: text("1"), After: text(""), Changed: true}, {Name: "total"}},
			Effects: []wire.Effect{{
				Kind: "timer", To: &wire.KeyAddress{Function: "shop/order", Key: "4711"}, Target: "expire", Topic: "out", Token: "t",
				Key: text("k"), Value: text("v"), Due: at(4), Status: 201,
			}},
			Logs: []wire.InvocationLog{{Level: "info", Text: "paying", Source: "main.go:12"}},
		},
	}
}

var everyHeadField = Head{Oldest: 1, Newest: 2, Skipped: 3, Expires: 4, Period: 5, Failing: 6}

func golden(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestFormat1(t *testing.T) {
	entry, head := golden(t, "entry-v1"), golden(t, "head-v1")
	if got, err := Parse(entry); err != nil || !reflect.DeepEqual(got, everyField()) || !bytes.Equal(everyField().Append(nil), entry) {
		t.Errorf("got %+v, %v", got, err)
	}
	ring := Ring{Head: everyHeadField}
	if got, err := ParseHead(head); err != nil || got != everyHeadField || !bytes.Equal(ring.head().Value, head) {
		t.Errorf("got %+v, %v", got, err)
	}
	for n := range len(entry) {
		if _, err := Parse(entry[:n]); !errors.Is(err, checkpoint.ErrDamaged) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
	if _, err := Parse([]byte{format + 1}); !errors.Is(err, checkpoint.ErrNewer) {
		t.Errorf("a later format: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(golden(f, "entry-v1"))
	f.Add(golden(f, "head-v1"))
	f.Fuzz(func(t *testing.T, value []byte) {
		_, _ = ParseHead(value) // it must not panic
		if e, err := Parse(value); err == nil {
			if _, err := Parse(e.fit()); err != nil {
				t.Errorf("%+v cannot be read back: %v", e, err)
			}
		}
	})
}

func TestAnEntryIsCutOnlyBeyondItsLimit(t *testing.T) {
	for _, over := range []int{0, 1} {
		e := &Entry{Invocation: wire.Invocation{Error: strings.Repeat("é", 4000)}}
		e.Input.Text = strings.Repeat("x", MaxEntryBytes-len(e.Append(nil))-1+over) // its length takes 1 more byte
		if stored := e.fit(); len(stored) > MaxEntryBytes || e.Cut() != (over > 0) || !utf8.ValidString(e.Error) {
			t.Errorf("%d over the limit: %d bytes, cut %v", over, len(stored), e.Cut())
		}
	}
}

func TestALongKeyIsLeftOutAndNotShortened(t *testing.T) {
	e := everyField()
	e.Sender.Key, e.Omitted = strings.Repeat("k", MaxEntryBytes), 0
	if stored := e.fit(); len(stored) > MaxEntryBytes || e.Sender != nil || e.Omitted != 1 || len(e.Effects) != 1 {
		t.Errorf("%d bytes: %+v", len(stored), e)
	}
}

func TestALowerLimitDeletesTheOlderEntries(t *testing.T) {
	ring, kept := Ring{Owner: []byte("ann")}, map[string]bool{}
	for i, last := range []int{3, 3, 3, 3, 5, 1} {
		for _, w := range ring.Add(nil, everyField(), functions.HistoryLimit{Last: last, KeepFor: time.Hour}) {
			if kept[string(w.Key)] = true; !w.Present {
				delete(kept, string(w.Key))
			}
		}
		if want := []int{1, 2, 3, 3, 4, 1}[i]; len(kept) != want+1 || !kept[string(ring.Key(uint64(i+1)).Key)] {
			t.Errorf("after entry %d: %d stored, want the head and %d entries", i+1, len(kept), want)
		}
	}
}
