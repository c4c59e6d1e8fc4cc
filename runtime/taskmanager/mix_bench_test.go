package taskmanager

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
)

// BenchmarkMix runs the everyday functions of `make bench-peers` on a task, without Kafka or
// snapshot files. One op is one record. It omits avro, which is sum after the ingress has decoded it,
// and the functions that send messages.
//
// The guests are built as by `weir build`. To measure a prebuilt module, set MIX_WASM to its
// path and select its guest: -bench Mix/mix or -bench Mix/extras. MIX_COMPATIBILITY=0.6.0 turns large polls off.
func BenchmarkMix(b *testing.B) {
	for _, guest := range []string{"mix", "extras", "more", "state", "accounts"} {
		b.Run(guest, func(b *testing.B) {
			module := loadGuest(b, mixGuest(b, guest))
			for i, f := range module.Description.Functions {
				if !slices.Contains([]string{"avro", "idle", "rekey", "merchant"}, f.Type.Name) {
					b.Run(f.Type.Name, func(b *testing.B) { benchFunction(b, module, i, false) })
				}
				if guest == "state" {
					b.Run(f.Type.Name+"-zipf", func(b *testing.B) { benchFunction(b, module, i, true) })
				}
			}
		})
	}
}

func mixGuest(b *testing.B, name string) []byte {
	path := os.Getenv("MIX_WASM")
	if path == "" {
		return guesttest.Build(b, benchGuest+"/"+name)
	}
	code, err := os.ReadFile(path)
	if err != nil {
		b.Fatal(err)
	}
	return code
}

// warmUpPerKey is the number of records per key that fill the state of a function.
var warmUpPerKey = map[string]int{"history": 60, "entries": 64, "top": 50, "recent": 25, "median": 40, "leaders": 30, "counters": 160, "peak": 30}

func benchFunction(b *testing.B, module loaded, index int, skewed bool) {
	description := module.Description
	description.Functions = slices.Clone(description.Functions)
	name := description.Functions[index].Type.Name
	description.Functions[index].Type = benchCounter

	next := payments.JSON()
	if name == "invoice" {
		next = payments.Carts()
	}
	source := &endless{fetch: router.Fetch{Partition: router.Partition{Ingress: "in", Topic: "in"}}}
	for range max(64, warmUpPerKey[name]) * payments.Keys {
		key, value := next()
		source.records = append(source.records, router.Record{Key: key, Value: value, Time: 1_700_000_000_000})
	}
	if skewed {
		rank := payments.Zipf(1e6)
		source.records = slices.Repeat(source.records, 16)
		for i := range source.records {
			source.records[i].Key = strconv.AppendUint(nil, rank.Uint64(), 10)
		}
	}
	t := benchTaskOf(b, functions.AtLeastOnce, source, module, &description)
	t.scope.Plan.Job.Compatibility = cmp.Or(os.Getenv("MIX_COMPATIBILITY"), functions.Release070)
	records := 0
	step := func() {
		if records++; records%ingress.PollRecords != 0 {
			return
		}
		err := t.turn()
		for err == nil && t.queue.Bytes() > 0 {
			err = t.process()
		}
		if failures := t.scope.Stats.Failures.Load(); err != nil || failures > 0 {
			b.Fatalf("%d invocations failed, error %v", failures, err)
		}
		if records%(64*ingress.PollRecords) == 0 { // an epoch
			t.runCommands()
			t.output.Seal()
			t.state.Seal().Release()
		}
	}
	for records < max(5, warmUpPerKey[name])*payments.Keys || records%ingress.PollRecords != 0 {
		step()
	}
	b.ReportAllocs()
	began, fuel := processor.Time(), t.scope.Stats.Fuel.Load()
	for b.Loop() {
		step()
	}
	done := float64(b.N - b.N%ingress.PollRecords)
	b.ReportMetric(float64(processor.Time()-began)/done, "cpu-ns/op")
	b.ReportMetric(float64(t.scope.Stats.Fuel.Load()-fuel)/done, "fuel/op")
}
