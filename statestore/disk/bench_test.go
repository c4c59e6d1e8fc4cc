package disk_test

import (
	"encoding/binary"
	"testing"

	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
)

const batch = 64

// turn reads and then writes batches of random keys, like a task. An operation is one entry.
func turn(b *testing.B, keys uint64, valueBytes int, memory int64) {
	space, err := disk.Open(b.TempDir(), disk.Config{Memory: memory})
	if err != nil {
		b.Fatal(err)
	}
	backend := space.New(0, groups)
	defer closed(b, backend)
	entries, writes := make([]statestore.Entry, batch), make([]statestore.Entry, batch)
	for i := range entries {
		entries[i].State = 1
		writes[i].Value = make([]byte, valueBytes)
	}
	at, n, done := uint64(0), uint64(1), 0
	step := func(next func() uint64) {
		for i := range entries {
			setKey(&entries[i], next())
		}
		if err := backend.Read(1, entries); err != nil {
			b.Fatal(err)
		}
		for i, e := range entries {
			value := writes[i].Value
			if e.Present {
				copy(value, e.Value)
			}
			binary.LittleEndian.PutUint64(value, binary.LittleEndian.Uint64(value)+1)
			writes[i] = e
			writes[i].Value, writes[i].Present = value, true
		}
		if err := backend.Write(writes); err != nil {
			b.Fatal(err)
		}
		if done += batch; done%(1<<17) == 0 {
			backend.Seal().Release()
		}
	}
	for at < keys {
		step(func() uint64 { at++; return at - 1 })
	}
	b.ReportAllocs()
	b.ResetTimer()
	before := processor.Time()
	for i := 0; i < b.N; i += batch {
		step(func() uint64 {
			n = n*6364136223846793005 + 1442695040888963407
			return (n >> 20) % keys
		})
	}
	b.ReportMetric(float64(processor.Time()-before)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(space.Used())/float64(keys), "B/key")
}

func BenchmarkTurn1M(b *testing.B) { turn(b, 1_000_000, 8, disk.DefaultMemory) }

// In these two there is memory for a tenth of the state.
func BenchmarkTurnOnDisk1M(b *testing.B)  { turn(b, 1_000_000, 100, 13<<20) }
func BenchmarkTurnOnDisk10M(b *testing.B) { turn(b, 10_000_000, 100, 130<<20) }
