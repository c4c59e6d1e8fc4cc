package wasm_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/sdk/abi"
)

// recordBatch returns 64 records of 100 bytes, perKey per key, for the guest's bench/count.
func recordBatch(perKey int) *abi.Batch {
	const records = 64
	var b abi.Batch
	b.Reset(1_700_000_000_000, 1)
	for k := range records / perKey {
		b.Group(0, []byte("key-"+strconv.Itoa(1_000_000+k)))
		b.State(make([]byte, 8), true)
		for range perKey {
			b.Message(&abi.Message{Kind: abi.KindIngress, Value: make([]byte, 100)})
		}
	}
	return &b
}

// BenchmarkRecordsOfTheGoSDK measures a record in a metered Go SDK module that counts by key and
// emits each record. Fuel units are exact; CPU time is comparable only on one machine. With one
// record per key, 40% of the units are per-key work: reading and writing state, and closing the
// group.
//
//	                                                1 per key     8 per key
//	slices on the heap, a call for each step        4664 units    2762 units
//	offsets into the batch, calls merged            4070 units    2532 units
//	fixed offsets, numbers in place                 1683 units    1035 units
//	a group and a message in one step each          1483 units     898 units
//	one step from message to message                1374 units     947 units
//
// On a busy machine (best of 12), row 2 took 1450 and 797 ns per record, and row 4 took 311 and
// 155. With the steps in Go (tag purego), the same took 5248 and 3701 units.
func BenchmarkRecordsOfTheGoSDK(b *testing.B) {
	benchmarkRecords(b, build(b, "../../../tools/internal/bench/guest"))
}

// BenchmarkRecordsOfAGuestInC measures the engine's cost per record with a minimal guest.
func BenchmarkRecordsOfAGuestInC(b *testing.B) { benchmarkRecords(b, guestInC(b)) }

func benchmarkRecords(b *testing.B, guest []byte) {
	m := load(b, newEngine(b), guest, wasm.Limits{})
	for _, perKey := range []int{1, 8} {
		b.Run(fmt.Sprintf("%d per key", perKey), func(b *testing.B) {
			i, in := instance(b, m, nil), recordBatch(perKey).Bytes()
			b.ReportAllocs()
			began := processor.Time()
			for b.Loop() {
				if _, err := i.Call(in); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(processor.Time()-began)/float64(b.N)/64, "cpu-ns/message")
			b.ReportMetric(float64(i.Fuel())/64, "units/message")
		})
	}
}
