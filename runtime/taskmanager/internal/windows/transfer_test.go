package windows_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

func (f *fixture) spec() *abi.Windows {
	return f.Scope.Plan.Functions[f.Scope.Plan.IDs["t/window"]].Windows
}

// fill adds n messages of 1 MiB at the times 5 to 9, and returns them as a firing has them.
func (f *fixture) fill(n int) string {
	var parts []string
	for i := range n {
		parts = append(parts, fmt.Sprint(i+1, strings.Repeat("0", 1<<20)))
		f.run(record(int64(5+i*5/n), parts[i]))
	}
	return strings.Join(parts, ",")
}

// retry runs the parked messages once, and reports whether there were any.
func (f *fixture) retry() bool {
	f.Scope.Steady += 10_000
	if !f.Queue.Release(f.Scope.Steady) {
		return false
	}
	f.run(f.Dequeue()...)
	return true
}

// contents returns the key's failed firings by their first bytes, and the number of its other entries.
func (f *fixture) contents() (kept map[string]string, others int) {
	chunks := map[window.ID][]byte{}
	f.Must(f.State.Each(f.Scope.GroupOf([]byte("k")), 0, func(e statestore.Entry) bool {
		if _, item, _ := functions.SplitMapEntry(e.Key); e.State&functions.MapEntries != 0 && e.State != functions.DelayedState {
			if id, ok := window.ParseID(item); id.Kept() {
				chunks[id] = bytes.Clone(e.Value)
			} else if ok {
				others++
			}
		}
		return true
	}))
	kept = map[string]string{}
	for id, value := range chunks {
		var head window.Pane
		if head.Parse(id.Pane, value); id.Chunk == 0 {
			var whole []byte
			for chunk := range head.Chunks {
				whole = append(whole, chunks[window.ID{Pane: id.Pane, Chunk: chunk + 1}]...)
			}
			start, parts, _ := strings.Cut(string(whole), `,"parts":[`)
			kept[start] = parts
		}
	}
	return kept, others
}

func TestAnOversizedWindowIsKeptInSteps(t *testing.T) {
	for name, test := range map[string]struct {
		spec abi.Windows
		want []string
	}{
		"tumbling": {abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10}, []string{`{"start":0,"end":10,"timing":0`}},
		"final":    {abi.Windows{Kind: abi.WindowSession, Size: 2, Final: true}, []string{`{"start":5,"end":11,"timing":0`, `{"start":5,"end":11,"timing":3`}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 0)
			*f.spec() = test.spec
			f.spec().Full = true
			parts := f.fill(31)
			written := f.State.Written
			f.advance(20)
			for more := true; more; more = f.retry() {
				if step := f.State.Written - written; step > 8<<20 {
					t.Fatalf("one step wrote %d bytes", step)
				}
				written = f.State.Written
			}
			kept, others := f.contents()
			if letters := f.Scope.Stats.DeadLetters.Load(); int(letters) != len(test.want) || len(kept) != len(test.want) || others > 0 {
				t.Errorf("%d letters, %d failed firings and %d other entries", letters, len(kept), others)
			}
			if !f.Scope.WindowTransfers {
				t.Error("the checkpoint would not record the transfer")
			}
			for _, start := range test.want {
				if kept[start] != parts+"]}" {
					t.Errorf("%s has %d bytes that differ from its %d bytes of messages", start, len(kept[start]), len(parts))
				}
			}
		})
	}
}

func TestOverlappingOversizedWindowsKeepTheirMessagesOnce(t *testing.T) {
	for _, lateness := range []int64{0, 5} {
		f := newFixture(t, 0)
		*f.spec() = abi.Windows{Kind: abi.WindowSliding, Size: 15, Slide: 5, Lateness: lateness, Full: true}
		f.run(record(1, "7"))
		parts := f.fill(31)
		f.advance(4)
		f.Expect(`fire {"start":-10,"end":5,"timing":0,"parts":[7]}`)
		for _, watermark := range []int64{9, 14, 19, 24} {
			for f.advance(watermark); f.retry(); {
			}
		}
		want := map[string]string{
			`["partial",{"start":-5,"end":10,"timing":0`: "]}]",
			`["partial",{"start":0,"end":15,"timing":0`:  "7]}]",
			`{"start":5,"end":20,"timing":0`:             parts + "]}",
		}
		if kept, others := f.contents(); !maps.Equal(kept, want) || others > 0 {
			t.Errorf("lateness %d: kept %.60q and %d other entries", lateness, kept, others)
		}
	}
}

func TestAWindowIsKeptAtOnceWhileAnOlderReleaseMayReadIt(t *testing.T) {
	f := newFixture(t, 0)
	*f.spec() = abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 5, Full: true}
	f.Scope.NoTransfers.Store(true)
	parts := f.fill(31)
	f.advance(9)
	kept, _ := f.contents()
	if !maps.Equal(kept, map[string]string{`{"start":0,"end":10,"timing":0`: parts + "]}"}) || f.Scope.Stats.DeadLetters.Load() != 1 {
		t.Errorf("kept %.60q, want the whole window and a letter", kept)
	}
	if f.Scope.WindowTransfers || f.Queue.ParkedBytes() > 0 {
		t.Error("it has begun a transfer")
	}
}

// Each line of the golden file is a queued transfer, or the kept firing that the one before it ends in.
func TestStoredFormatOfATransfer(t *testing.T) {
	golden, err := os.ReadFile("testdata/transfer-v1.txt")
	if err != nil {
		t.Fatal(err)
	}
	for lines := range slices.Chunk(strings.Split(strings.TrimSpace(string(golden)), "\n"), 2) {
		f := newFixture(t, 0)
		f.spec().Full = true
		f.run(record(1, "7"), record(11, "8"))
		ext := functions.AppendExt(abi.AppendHeader(nil, abi.HeaderHandler, abi.HandlerFire), functions.TagWindowTimer, nil)
		f.run(functions.Message{Kind: functions.KindSend, Key: []byte("k"), Value: []byte(lines[0]), Ext: ext})
		start, parts, _ := strings.Cut(lines[1], `,"parts":[`)
		if kept, others := f.contents(); !maps.Equal(kept, map[string]string{start: parts}) || others != 1 || f.Scope.Stats.DeadLetters.Load() != 1 {
			t.Errorf("%s: kept %q and %d other entries", lines[0], kept, others)
		}
	}
}

func TestALargeFiringWaitsForMemory(t *testing.T) {
	f := newFixture(t, 0)
	f.spec().Full = true
	parts := f.fill(3)
	full := membudget.New(membudget.Config{Limit: 512 << 20, Free: func() int64 { return 0 }})
	f.driver = windows.New(f.Applier, guest.NewRunner(f.Applier, guest.Config{Memory: full}))
	f.advance(9)
	if _, entries := f.contents(); entries != 3 || f.Queue.ParkedBytes() == 0 || f.Queue.ParkedBytes() > 1000 {
		t.Fatalf("%d entries and %d parked bytes, want the whole window and its timer", entries, f.Queue.ParkedBytes())
	}
	f.driver = windows.New(f.Applier, guest.NewRunner(f.Applier, guest.Config{}))
	f.retry()
	if got := f.Dequeue(); len(got) != 1 || string(got[0].Value) != firing(0, window.OnTime, parts) {
		t.Errorf("got %d messages, want the whole firing", len(got))
	}
}
