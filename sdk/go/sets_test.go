package weir_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
)

// hearing is a host without entries that notes the calls for its maps, and refuses sets when it is full.
type hearing struct {
	calls []string
	full  bool
}

func (h *hearing) MapGet(group, _ int, key, _ []byte) int {
	h.calls = append(h.calls, fmt.Sprintf("%d?%s", group, key))
	return abi.MapAbsent
}

func (h *hearing) MapSet(group, message, _ int, key, _ []byte) int {
	h.calls = append(h.calls, fmt.Sprintf("%d.%d+%s", group, message, key))
	if h.full {
		return abi.MapFull
	}
	return 0
}

func (h *hearing) MapDelete(group, message, _ int, key []byte) int {
	h.calls = append(h.calls, fmt.Sprintf("%d.%d-%s", group, message, key))
	return 0
}

func (h *hearing) MapNext(group, _ int, _ []byte, _ bool, _ []byte) (n int, work int64) {
	h.calls = append(h.calls, fmt.Sprintf("%d*", group))
	return 0, 0
}

// hear runs a batch of groups, each a function without values and its messages with | between them, and returns what the guest does.
func (h *hearing) hear(t *testing.T, groups ...string) int {
	t.Helper()
	g := weir.NewGuest(nil)
	g.ServeMaps(h)
	type function struct{ Type string }
	var d struct{ Functions []function }
	if err := json.Unmarshal(g.Describe(), &d); err != nil {
		t.Fatal(err)
	}
	var b abi.Batch
	b.Reset(1, 1)
	for i, group := range groups {
		parts := strings.Split(group, "|")
		b.Group(uint16(slices.Index(d.Functions, function{parts[0]})), fmt.Append(nil, i))
		for _, text := range parts[1:] {
			b.Message(&abi.Message{Kind: abi.KindIngress, Value: []byte(text)})
		}
	}
	copy(g.In(b.Len()), b.Bytes())
	g.Out(64 << 10)
	return g.Batch(len(b.Bytes()))
}

func TestSetsWaitUntilTheirAddressReadsOrAnythingElseIsWritten(t *testing.T) {
	for name, c := range map[string]struct {
		groups []string
		want   string
	}{
		"to the end":            {[]string{"t/store|add a", "t/store|add b"}, "0?a 1?b 0.0+a 1.0+b"},
		"a read of a number":    {[]string{"t/store|add a|add b", "t/store|add c"}, "0?a 0.0+a 0?b 1?c 0.1+b 1.0+c"},
		"any other read":        {[]string{"t/store|add a\nhas a", "t/store|has b"}, "0?a 0.0+a 0?a 1?b"},
		"a walk":                {[]string{"t/store|add a", "t/store|add b\nall"}, "0?a 1?b 0.0+a 1.0+b 1*"},
		"a delete":              {[]string{"t/store|add a", "t/store|drop b"}, "0?a 0.0+a 1.0-b"},
		"a large value":         {[]string{"t/store|add a", "t/store|label " + strings.Repeat("v", 256)}, "0?a 1?l 0.0+a 1.0+l 1?l"},
		"a read that may renew": {[]string{"t/store|add a", "t/visit|fail"}, "0?a 0.0+a 1?e"},
	} {
		var h hearing
		if n := h.hear(t, c.groups...); n <= 0 || strings.Join(h.calls, " ") != c.want {
			t.Errorf("%s: calls %q and result %d, want %q", name, h.calls, n, c.want)
		}
	}
}

func TestMoreSetsThanCanWaitAreAllMadeInOrder(t *testing.T) {
	var h hearing
	var text strings.Builder
	var want []string
	for n := range uint64(abi.MaxSets / 8) {
		fmt.Fprintln(&text, "order", n)
		want = append(want, "0.0+\x80\x00\x00\x00\x00\x00"+string([]byte{byte(n >> 8), byte(n)}))
	}
	if n := h.hear(t, "t/store|"+text.String(), "t/store|"); n <= 0 || !slices.Equal(h.calls, want) {
		t.Errorf("result %d, and %d calls, want %d in order", n, len(h.calls), len(want))
	}
}

func TestASetThatIsRefusedLateEndsItsBatch(t *testing.T) {
	h := hearing{full: true}
	for _, second := range []string{"t/store|", "t/store|drop b"} {
		if n := h.hear(t, "t/store|add a", second); n != abi.GuestRefused {
			t.Errorf("with %q the batch ends with %d", second, n)
		}
	}
	if n := h.hear(t, "t/store|add a"); n <= 0 { // its message fails
		t.Errorf("a batch of one address ends with %d", n)
	}
}
