package memory_test

import (
	"encoding/binary"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// loadKeys make 100 MB of blocks, with 9-byte keys and 91-byte values. That is about one of 16
// tasks of a job with 10 million keys.
const loadKeys = 1_000_000

// BenchmarkLoad restores whole key groups, one after the other; an operation is one entry.
func BenchmarkLoad(b *testing.B) {
	source := loaded(b)
	sealed := source.Seal()
	b.ReportAllocs()
	for b.Loop() {
		target := memory.New(memory.Config{})
		for _, block := range sealed.Blocks {
			if err := target.Load(block.Group, block.Bytes); err != nil {
				b.Fatal(err)
			}
		}
		if err := target.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/loadKeys, "ns/entry")
	sealed.Release()
	if err := source.Close(); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkAdopt gives the same keys to another backend, as a planned restart does.
func BenchmarkAdopt(b *testing.B) {
	source := loaded(b)
	source.Seal().Release()
	for b.Loop() {
		target := memory.New(memory.Config{})
		for group := range functions.KeyGroup(functions.DefaultKeyGroups) {
			if !target.Adopt(group, source) {
				b.Fatalf("key group %d is not adopted", group)
			}
		}
		if err := source.Close(); err != nil {
			b.Fatal(err)
		}
		source = target
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/loadKeys, "ns/entry")
	if err := source.Close(); err != nil {
		b.Fatal(err)
	}
}

func loaded(b *testing.B) *memory.Backend {
	source := memory.New(memory.Config{})
	entries := []statestore.Entry{{State: 1, Key: make([]byte, 9), Value: make([]byte, 91), Present: true}}
	for n := range uint64(loadKeys) {
		e := &entries[0]
		binary.BigEndian.PutUint64(e.Key, n)
		e.Hash = functions.Hash(e.Key)
		e.Group = functions.GroupOf(e.Hash, functions.DefaultKeyGroups)
		if err := source.Write(entries); err != nil {
			b.Fatal(err)
		}
	}
	return source
}
