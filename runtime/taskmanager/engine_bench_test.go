package taskmanager

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
)

func TestMain(m *testing.M) { guesttest.Main(m) }

// BenchmarkEngine is a record's way through the engine without a broker or a disk: from a fetch through a batch, a WASM guest
// and its state to the encoded output, with an epoch per 64 fetches. Every key is there before anything is measured.
func BenchmarkEngine(b *testing.B) {
	for _, guest := range []struct {
		name string
		read func(*testing.B) []byte
	}{{"guest in C", guestInC}, {"Go guest", guestInGo}} {
		for _, keys := range []int{1_000_000, 10_000_000} {
			b.Run(fmt.Sprintf("%s/%d keys", guest.name, keys), func(b *testing.B) {
				benchEngine(b, loadGuest(b, guest.read(b)), shape{keys: keys, value: benchValue, fetch: ingress.PollRecords})
			})
		}
	}
}

// shape is what the records of an engine benchmark look like.
type shape struct {
	keys  int // distinct
	value int // bytes of each
	fetch int // records of a fetch, at most pollRecords
}

// fetcher returns a function that runs the records of one fetch.
func fetcher(b *testing.B, t *testTask) func() {
	fetches := 0
	return func() {
		if err := t.turn(); err != nil {
			b.Fatal(err)
		}
		for t.queue.Bytes() > 0 {
			if err := t.process(); err != nil {
				b.Fatal(err)
			}
		}
		if fetches++; fetches%64 == 0 { // an epoch
			t.runCommands() // acknowledges the output, so that its buffers are reused
			t.output.Seal()
			t.state.Seal().Release()
		}
	}
}

func benchEngine(b *testing.B, module loaded, s shape) {
	t := benchTaskOf(b, functions.AtLeastOnce, newDrawn(s), module, &module.Description)
	fetch := fetcher(b, t)
	for range s.keys/s.fetch + 1 { // newDrawn begins with each key once
		fetch()
	}
	held := t.state.Stats()
	if held.Keys != int64(s.keys) {
		b.Fatalf("%d keys, want %d", held.Keys, s.keys)
	}
	b.ReportAllocs()
	began, records := processor.Time(), 0
	for b.Loop() {
		if records++; records%s.fetch == 0 {
			fetch()
		}
	}
	b.ReportMetric(float64(records)/(processor.Time()-began).Seconds(), "records/cpu-s")
	b.ReportMetric(float64(held.Bytes)/float64(held.Keys), "B/key")
}

// drawn hands out each key once, and then keys at random.
type drawn struct {
	router.Ingress
	shape
	random *rand.Rand
	next   int
	fetch  router.Fetch
}

const drawnKeyBytes = 9

func newDrawn(s shape) *drawn {
	d := &drawn{
		Ingress: &endless{}, shape: s, random: rand.New(rand.NewPCG(1, 2)),
		fetch: router.Fetch{Partition: router.Partition{Ingress: "in", Topic: "in"}, Records: make([]router.Record, s.fetch)},
	}
	keys, values := make([]byte, s.fetch*drawnKeyBytes), make([]byte, s.fetch*s.value)
	for i := range d.fetch.Records {
		d.fetch.Records[i] = router.Record{Key: keys[i*drawnKeyBytes:][:drawnKeyBytes], Value: values[i*s.value:][:s.value], Time: 1_700_000_000_000}
	}
	return d
}

func (d *drawn) Poll(int) *router.Fetch {
	for i := range d.fetch.Records {
		k := d.next
		if d.next++; k >= d.keys {
			k = d.random.IntN(d.keys)
		}
		record := &d.fetch.Records[i]
		putKey(record.Key, k)
		binary.BigEndian.PutUint64(record.Value, uint64(d.next))
	}
	return &d.fetch
}

// putKey writes key number n, of drawnKeyBytes: its half bytes as letters from a to p, since digits would take a twentieth of what is
// measured.
func putKey(key []byte, n int) {
	x := uint64(uint32(n))
	x = x&0xFFFF0000<<16 | x&0xFFFF
	x = x&0xFF000000FF00<<8 | x&0xFF000000FF
	x = x&0xF000F000F000F0<<4 | x&0xF000F000F000F
	key[0] = 'k'
	binary.BigEndian.PutUint64(key[1:], x+0x6161616161616161)
}

// loaded is a module as tasks use it.
type loaded struct{ *wasm.Module }

func (l loaded) NewInvoker(log func(int, []byte)) (Invoker, error) {
	i, err := l.NewInstance(context.Background(), nil, log)
	return called{i}, err
}

func (loaded) Close() {} // its benchmark does

// called is an instance as tasks call it.
type called struct{ *wasm.Instance }

func (c called) Call(in []byte, now int64, seed uint64) ([]byte, error) {
	c.SetTime(now, seed)
	return c.Instance.Call(in)
}

func loadGuest(b testing.TB, guest []byte) loaded {
	e, err := wasm.New(wasm.Config{CacheDir: b.TempDir(), CompileTimeout: 5 * time.Minute})
	if err != nil {
		b.Fatal(err)
	}
	m, err := e.Load(b.Context(), wasm.Digest(guest), func() ([]byte, error) { return guest, nil }, wasm.Limits{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := m.Close(); err != nil {
			b.Error(err)
		}
		if err := e.Close(); err != nil {
			b.Error(err)
		}
	})
	return loaded{m}
}

const benchGuest = "../../tools/internal/bench/guest"

func guestInC(b *testing.B) []byte {
	code, err := os.ReadFile(benchGuest + "/c/count.wasm")
	if err != nil {
		b.Fatal(err)
	}
	return code
}

func guestInGo(b *testing.B) []byte { return guesttest.Build(b, benchGuest) }
