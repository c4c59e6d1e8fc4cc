package hostjson

import "testing"

// ticket has a marshaler whose only effect is on a global variable.
type ticket int

var tickets int

func (ticket) MarshalText() ([]byte, error) { tickets++; return nil, nil }

func TestRedirectedMarshalFallsBackBeforeAnyMarshalerRuns(t *testing.T) {
	ownMarshals++
	defer func() { ownMarshals-- }()
	var deep any
	for range 120 {
		deep = []any{deep}
	}
	for i, test := range []struct {
		value any
		calls int // 0 for a fallback
	}{
		{[]any{ticket(1), &shout{}}, 0},
		{[]any{[]ticket{1}, map[level]any{1: deep}}, 0},
		{map[ticket]any{1: deep}, 0},
		{[]any{[]ticket{1, 2}, ticket(3), int16(4)}, 3},
		{map[ticket]int{1: 1}, 1},
	} {
		tickets, forget = 0, true
		if _, ok := appendValue(nil, test.value, 0); tickets != test.calls || ok != (test.calls > 0) {
			t.Errorf("case %d: converted is %v after %d calls, want %d calls", i, ok, tickets, test.calls)
		}
	}
}
