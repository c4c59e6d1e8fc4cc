package stdpatch_test

import (
	"bytes"
	"encoding/binary"
	"flag"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/guest/stdhost"
	"github.com/weir-run/weir/internal/guest/stdpatch/testdata/cases"
	"github.com/weir-run/weir/internal/guest/untrusted"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/sdk/abi"
)

func TestMain(m *testing.M) { guesttest.Main(m) }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t testing.TB, module []byte, memory int64, compiler ...string) *wasm.Instance {
	engine, err := wasm.New(wasm.Config{CacheDir: filepath.Join(guesttest.Scratch(t), "cache"), CompileTimeout: 10 * time.Minute, Compiler: compiler})
	check(t, err)
	t.Cleanup(func() { check(t, engine.Close()) })
	limits := wasm.Limits{Memory: memory, Fuel: wasm.FuelFor(time.Minute)}
	m, err := engine.Load(t.Context(), wasm.Digest(module), func() ([]byte, error) { return module, nil }, limits)
	check(t, err)
	t.Cleanup(func() { check(t, m.Close()) })
	i, err := m.NewInstance(t.Context(), nil, func(_ int, line []byte) { t.Logf("%s", line) })
	check(t, err)
	t.Cleanup(i.Close)
	return i
}

// run runs a case n times in one batch, and returns the first result.
func run(t testing.TB, i *wasm.Instance, name, in string, n int) string {
	var b abi.Batch
	b.Reset(1_700_000_000_000, 1)
	b.Group(0, []byte(name))
	for range n {
		b.Message(&abi.Message{Kind: abi.KindRequest, Value: []byte(in)})
	}
	out, err := i.Call(b.Bytes())
	check(t, err)
	var r abi.Result
	check(t, r.Open(out, 1, b.Counts()))
	r.Next()
	if _, text, failed := r.Failure(); failed {
		t.Fatalf("%s: %s", name, text)
	}
	var op abi.Op
	r.NextOp(&op)
	return string(op.Value)
}

var rounds = flag.Int("rounds", 1, "multiplies the number of seeds")

func TestGuestEqualsNative(t *testing.T) {
	module := guesttest.Build(t, "./testdata/guest")
	// With another descriptor, the host responds like a release without package stdhost.
	encode := binary.LittleEndian.AppendUint32
	alone := start(t, bytes.ReplaceAll(module, encode(nil, stdhost.Descriptor), encode(nil, stdhost.Descriptor+1)), 0)
	helped, restricted := start(t, module, 0), start(t, module, 0, untrusted.Mark)
	compare := func(t *testing.T, i *wasm.Instance, name, in string) (fuel int64) {
		if got, want := run(t, i, name, in, 1), string(cases.Run(name, []byte(in))); got != want {
			t.Fatalf("input %s\n guest: %q\nnative: %q", in, got, want)
		}
		return i.Fuel()
	}
	leastFuel := func(t *testing.T, i *wasm.Instance, name string) int64 { // a call may include set-up or a collection
		fuel := compare(t, i, name, cases.Event)
		for range 4 {
			fuel = min(fuel, compare(t, i, name, cases.Event))
		}
		return fuel
	}
	redirected := []string{"text", "redact", "hmac", "base64", "gzip", "gunzip", "gcm", "ed25519", "ecdsa", "rsa"}
	for _, name := range slices.Sorted(maps.Keys(cases.Everyday)) {
		t.Run(name, func(t *testing.T) {
			compare(t, restricted, name, cases.Event)
			if with, without := leastFuel(t, helped, name), leastFuel(t, alone, name); slices.Contains(redirected, name) && 3*with > 2*without {
				t.Errorf("%d units of fuel with the host, and %d without", with, without)
			}
		})
	}
	t.Run("encoding/json uses the SDK's codecs", func(t *testing.T) {
		const stock = 80_000
		for _, name := range []string{"json", "stream"} {
			if fuel := leastFuel(t, helped, name); fuel > stock/2 {
				t.Errorf("%s takes %d units of fuel", name, fuel)
			}
		}
	})
	for name, c := range cases.Random {
		t.Run(name, func(t *testing.T) {
			for seed := range c.Seeds * *rounds {
				if compare(t, helped, name, strconv.Itoa(seed)); seed%10 == 9 {
					compare(t, alone, name, strconv.Itoa(seed))
					compare(t, restricted, name, strconv.Itoa(seed))
				}
			}
		})
	}
}

func TestHeapGoalFollowsTheMemoryLimit(t *testing.T) {
	for memory, want := range map[int64]string{32 << 20: "4", 64 << 20: "8"} {
		if got := run(t, start(t, guesttest.Build(t, "./testdata/guest"), memory), "heap goal", "", 1); got != want {
			t.Errorf("with %d bytes, the goal is %s MiB, want %s", memory, got, want)
		}
	}
}

func TestGarbageBesideALargeTableIsCollectedWithinTheLimit(t *testing.T) {
	if got := run(t, start(t, guesttest.Build(t, "./testdata/guest"), 64<<20), "large table", "", 1); got != "kept" {
		t.Errorf("got %q", got)
	}
}

func TestCollectionsFinishWithoutABackgroundWorker(t *testing.T) {
	peak, err := strconv.Atoi(run(t, start(t, guesttest.Build(t, "./testdata/guest"), 0), "peak heap", "", 1))
	if err != nil || peak > 16 {
		t.Errorf("the heap reached %d MiB with 2 MiB of live data (%v)", peak, err)
	}
}

// BenchmarkEveryday measures each case in a guest and natively. Set WEIR_GO_STDLIB=stock for the
// unpatched library.
func BenchmarkEveryday(b *testing.B) {
	const batch = 32
	i := start(b, guesttest.Build(b, "./testdata/guest"), 0)
	for _, name := range slices.Sorted(maps.Keys(cases.Everyday)) {
		b.Run(name, func(b *testing.B) {
			run(b, i, name, cases.Event, 1)
			began, fuel := processor.Time(), int64(0)
			for b.Loop() {
				run(b, i, name, cases.Event, batch)
				fuel += i.Fuel()
			}
			ended, calls, in := processor.Time(), float64(b.N*batch), []byte(cases.Event)
			for range b.N * batch {
				cases.Run(name, in)
			}
			b.ReportMetric(float64(ended-began)/calls, "cpu-ns/call")
			b.ReportMetric(float64(processor.Time()-ended)/calls, "native-ns/call")
			b.ReportMetric(float64(fuel)/calls, "units/call")
		})
	}
}
