package inputlog

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
)

func TestProgressIsJoinedUnlessItsCheckpointHasOtherEntries(t *testing.T) {
	var got strings.Builder
	c := Compactor{Partial: true, Next: func(e *Entry) error {
		fmt.Fprintf(&got, " %d@%d", e.Checkpoint, e.Time())
		for p, offset := range e.Offsets {
			fmt.Fprintf(&got, ",%d=%d", p.ID, offset)
		}
		return nil
	}}
	for i, number := range []uint64{1, 2, 3, 4, 5, 5, 5, 6, 7, 8} {
		e := Entry{Checkpoint: number, Kind: Timer, Accepted: int64(10 * i)}
		if i != 5 {
			e.Kind, e.Message.Time, e.After = Progress, e.Accepted, AppendOffset(nil, router.Partition{ID: int32(i % 2)}, int64(i))
		}
		if err := c.Add(&e); err != nil {
			t.Fatal(err)
		}
	}
	const want = " 1@0,0=0 4@20,0=2,1=3 5@40,0=4 5@50 5@60,0=6 7@75,0=8,1=7 8@90,1=9"
	if err := c.Flush(); err != nil || got.String() != want {
		t.Errorf("got  %s (%v)\nwant %s", &got, err, want)
	}
}
