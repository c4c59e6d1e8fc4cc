package statequery

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// storedRow maps the keys of an address's entries to their values.
type storedRow map[string]string

func storedList(first int64, elements ...string) storedRow {
	row := storedRow{}
	for i, element := range elements {
		number := functions.MapNumber(first + int64(i))
		row[string(number[:])] = element
	}
	return row
}

// storedPane keeps the last part in the pane, and the others in its chunks.
func storedPane(number int64, parts ...string) storedRow {
	p, last := window.Pane{First: 5, Last: 7, Chunks: int64(len(parts) - 1)}, len(parts)-1
	row := storedRow{string(window.ID{Pane: number}.Append(nil)): string(p.AppendHeader(nil)) + parts[last]}
	for i, part := range parts[:last] {
		row[string(window.ID{Pane: number, Chunk: int64(i + 1)}.Append(nil))] = part
	}
	return row
}

// snapshotOf stores row as the state of the key "ann". windows is nil for a list of strings.
func snapshotOf(t *testing.T, pool *Pool, name string, windows *functions.Windows, row storedRow) *Snapshot {
	block, base := statestore.NewBlockWriter(0, nil), checkpoint.FileRef{Name: name}
	for key, value := range row {
		block.Add(&statestore.Entry{State: functions.MapEntries, Key: functions.AppendMapEntry(nil, []byte("ann"), []byte(key)), Value: []byte(value), Present: true})
	}
	if err := pool.storage.Create(t.Context(), name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		if err := w.Section(checkpoint.KindBase, 0, 0, "", block.Bytes()); err != nil {
			return err
		}
		return w.Close(&base)
	}); err != nil {
		t.Fatal(err)
	}
	state, kind := functions.StateKey{Function: functions.TypeName{Namespace: "t", Name: "f"}, State: "s"}, "list[string]"
	if windows != nil {
		kind = windows.Layout()
	}
	return &Snapshot{
		Pool: pool, Manifest: &checkpoint.Manifest{KeyGroups: 1, Bases: []checkpoint.FileRef{base}},
		Dictionary: functions.Dictionary{States: []functions.StateKey{state}, Types: []string{kind}},
		Windows:    map[functions.TypeName]*functions.Windows{state.Function: windows},
	}
}

func TestForksAreComparedByTheContentsOfListsAndWindows(t *testing.T) {
	count := &functions.Windows{Kind: abi.WindowCount, Size: 4, Slide: 4}
	full := &functions.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Full: true}
	for name, c := range map[string]struct {
		windows             *functions.Windows
		baseline, candidate storedRow
		want                []string // a suffix of "state live|shadow" for each difference
	}{
		"a list that was cleared":     {nil, storedList(5, "a", "b"), storedList(0, "a", "b"), nil},
		"another element":             {nil, storedList(5, "a", "b"), storedList(0, "a", "c"), []string{`s[1] "b"|"c"`}},
		"another order":               {nil, storedList(1, "a", "b"), storedList(0, "b", "a"), []string{`s[0] "a"|"b"`, `s[1] "b"|"a"`}},
		"a count window that fired":   {count, storedPane(1, "780"), storedPane(0, "780"), nil},
		"another accumulator":         {count, storedPane(1, "780"), storedPane(0, "781"), []string{" 780|781"}},
		"other chunks":                {full, storedPane(0, "1", "2,3", "4"), storedPane(0, "1,2", "3,4"), nil},
		"another message in a chunk":  {full, storedPane(0, "1,2", "3"), storedPane(0, "9", "2,3"), []string{" [1,2,3]|[9,2,3]"}},
		"a message in another window": {full, storedPane(0, "1"), storedPane(1, "1"), []string{" [1]|", " |[1]"}},
	} {
		pool := NewPool(&checkpoint.MemoryStorage{})
		baseline, candidate := snapshotOf(t, pool, "a", c.windows, c.baseline), snapshotOf(t, pool, "b", c.windows, c.candidate)
		diff, err := DiffForks(t.Context(), baseline, candidate, map[functions.StateKey]string{baseline.Dictionary.States[0]: baseline.Dictionary.Types[0]})
		var got []string
		for _, d := range diff.Differences {
			got = append(got, fmt.Sprintf("%s %s|%s", d.State, d.Live, d.Shadow))
		}
		if err != nil || !slices.EqualFunc(got, c.want, strings.HasSuffix) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}
