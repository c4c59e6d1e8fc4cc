package statequery

import (
	"io"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// BenchmarkSearch finds the first matches among 10 million keys in memory storage. Its times include
// the pauses that limit a scan to 25% of a core.
func BenchmarkSearch(b *testing.B) {
	blocks := make([]*statestore.BlockWriter, 128)
	for g := range blocks {
		blocks[g] = statestore.NewBlockWriter(functions.KeyGroup(g), nil)
	}
	e := statestore.Entry{Key: []byte("user-"), Value: make([]byte, 8), Present: true}
	for i := range int64(10_000_000) {
		e.Key = strconv.AppendInt(e.Key[:len("user-")], i, 10)
		blocks[functions.GroupOf(functions.Hash(e.Key), len(blocks))].Add(&e)
	}
	storage, base := &checkpoint.MemoryStorage{}, checkpoint.FileRef{Name: "base"}
	if err := storage.Create(b.Context(), base.Name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		for g, block := range blocks {
			if err := w.Section(checkpoint.KindBase, 0, functions.KeyGroup(g), "", block.Bytes()); err != nil {
				return err
			}
		}
		return w.Close(&base)
	}); err != nil {
		b.Fatal(err)
	}
	snapshot := &Snapshot{Pool: NewPool(storage), Manifest: &checkpoint.Manifest{KeyGroups: len(blocks), Bases: []checkpoint.FileRef{base}}}
	snapshot.Dictionary.States = []functions.StateKey{{State: "n"}}
	keys := snapshot.Keys(functions.TypeName{}, []functions.StateSpec{{Name: "n", Type: "int64"}}, KeyRange{})
	for _, text := range []string{"user", "user-7654321", "absent"} {
		b.Run(text, func(b *testing.B) {
			for b.Loop() {
				page, err := keys.Search(b.Context(), KeySearch{Contains: text, Limit: 100})
				for err == nil && len(page.Keys) == 0 && page.Cursor != "" {
					page, err = keys.Search(b.Context(), KeySearch{Contains: text, Limit: 100, Cursor: page.Cursor})
				}
				if err != nil || (len(page.Keys) == 0) != (text == "absent") {
					b.Fatalf("%+v, %v", page, err)
				}
			}
		})
	}
}
