package history_test

import (
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestHistoryIsCompleteAfterItsLastGap(t *testing.T) {
	const never = -1
	for name, c := range map[string]struct {
		head      history.Head
		sequences []uint64 // each is also the entry's time in seconds
		skipped   uint64   // the entry that follows skipped invocations
		period    int
		since     int64
	}{
		"all entries":           {history.Head{Newest: 3, Period: 1}, []uint64{3, 1, 2}, 0, 1, 1},
		"rotated":               {history.Head{Newest: 3, Period: 1}, []uint64{2, 3}, 0, 1, 2},
		"expired in the middle": {history.Head{Newest: 3, Period: 1}, []uint64{1, 3}, 0, 1, 3},
		"skipped in the middle": {history.Head{Newest: 3, Period: 1}, []uint64{1, 2, 3}, 2, 1, 2},
		"expired at the end":    {history.Head{Newest: 3, Period: 1}, []uint64{1, 2}, 0, 1, never},
		"skipped at the end":    {history.Head{Newest: 1, Period: 1, Skipped: 1}, []uint64{1}, 0, 1, never},
		"off":                   {history.Head{Newest: 1, Period: 1}, []uint64{1}, 0, -1, never},
		"off and on again":      {history.Head{Newest: 1, Period: 1}, []uint64{1}, 0, 2, never},
	} {
		past := history.Past{Head: c.head}
		for _, n := range c.sequences {
			e := history.Entry{Invocation: wire.Invocation{Time: time.Unix(int64(n), 0)}}
			if n == c.skipped {
				e.Skipped = 1
			}
			if err := past.Add([]byte{7: byte(n)}, e.Append(nil)); err != nil {
				t.Fatal(err)
			}
		}
		since := past.CompleteSince(c.period)
		if got := max(since.Unix(), never); got != c.since {
			t.Errorf("%s: complete since %d, want %d", name, got, c.since)
		}
	}
}
