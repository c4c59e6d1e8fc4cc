package tsbuild_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/sdk/abi"
)

func jsonSamples() []string {
	wide := `{"k":0`
	for i := range 50 {
		wide += fmt.Sprintf(`,"k%d":%d`, i, i)
	}
	return []string{
		``, `1`, `"a"`, wide + "}",
		`{"id":"o-1","customer":"12345678","gift":false,"items":[{"sku":"a","qty":1},{"sku":"","qty":null}],"ok":true}`,
		" {\t\"a\" : [ ] ,\r\n\"b\" : { } , \"\" : [ 1 , 2,3,4,5 ] } ",
		`[0,-0,-0.0,0.1,12.50,-3,2147483648,999999999999999,9007199254740993,0.1234567890123,1e2,1E-7]`, `[1e999]`,
		`[0.000001,-0.0000015,19.99,999999999.999999,1234567890.5,0.30000000000000004,-1.05]`,
		`{"a\\":-1790000000000000001,"\"1e999":[1.123456789012345678,123456789012345.59,1.5e+300,4e-324]}`,
		`{"a":1,"a":2,"__proto__":{"toJSON":1}}`, `{"b":1,"2":2,"1":3}`, `{"b":1,"4000000000":2}`,
		`[{"abc":1},{"axc":2},{"long-key-a-1":1},{"long-key-b-1":2}]`,
		`{"a":"\"\\\n\u0000\ud83d\ude00\ud800","\u0061":"ä€😀","ä":1}`, "[\"\xff\",\"\xed\xa0\x80\"]", "\"\xed\xa0\x80\"",
		`{"` + strings.Repeat("k", 64) + `":1}`, strings.Repeat("[", 66) + strings.Repeat("]", 66),
	}
}

// compareJSON checks the engine's fast paths against JSON.parse and JSON.stringify.
func compareJSON(t *testing.T, g *guest, text string) {
	want := g.send(t, "test/reference-json", text)
	got := g.send(t, "test/fast-json", text, text) // the second one finds its shapes in the cache
	if !slices.Equal(got.outputs, slices.Repeat(want.outputs, 2)) {
		t.Fatalf("%q:\n got %+v\nwant %+v", text, got, want)
	}
	want = g.send(t, "test/reference-exact", text)
	for _, function := range []string{"test/exact-json", "test/exact-text"} {
		if got := g.send(t, function, text); !slices.Equal(got.outputs, want.outputs) {
			t.Fatalf("%s of %q:\n got %+v\nwant %+v", function, text, got, want)
		}
	}
}

func TestMutatedJSON(t *testing.T) {
	const alphabet = "{}[]\",:\\ \n\f-+.eE019atu\x00\x7f\xc3"
	g, r := start(t, "test/guest", wasm.Limits{}), rand.New(rand.NewPCG(1, 2))
	for _, sample := range jsonSamples() {
		for range 200 {
			at := r.IntN(len(sample) + 1)
			inserted := alphabet[r.IntN(len(alphabet)):][:min(1, r.IntN(4))]
			compareJSON(t, g, sample[:at]+inserted+sample[min(len(sample), at+r.IntN(3)):])
		}
	}
}

func FuzzJSON(f *testing.F) {
	g := start(f, "test/guest", wasm.Limits{})
	for _, sample := range jsonSamples() {
		f.Add(sample)
	}
	f.Fuzz(func(t *testing.T, text string) {
		compareJSON(t, g, text[:min(len(text), 600)]) // longer texts can nest deeper than the stack allows
	})
}

func TestLargeJSONFitsTheDefaultFuel(t *testing.T) {
	const item = `{"sku":"ä","qty":1,"price":1.5},`
	large := "[" + strings.Repeat(item, 300<<10/len(item)) + "0]"
	start(t, "test/guest", wasm.Limits{Fuel: wasm.FuelFor(50 * time.Millisecond)}).send(t, "test/echo", large).want(t, large)
}

func TestOrdersExample(t *testing.T) {
	order := `{"id":"o-1","country":"DE","items":[{"qty":2,"cents":150},{"qty":1,"cents":5}]}`
	start(t, "examples/orders", wasm.Limits{}).send(t, "shop/customer", order, order).want(t,
		`{"orders":1,"cents":305,"lastOrder":"o-1","country":"DE"}`,
		`{"orders":2,"cents":610,"lastOrder":"o-1","country":"DE"}`)
}

// BenchmarkOrders uses the same input as the benchmark of that name in functions/wasm.
func BenchmarkOrders(b *testing.B) {
	const records = 64
	r := rand.New(rand.NewPCG(1, 1))
	batches := make([]abi.Batch, 64) // too many for the branch predictor to learn
	for n := range batches {
		batches[n].Reset(1_700_000_000_000, 1)
		for range records {
			key, items := fmt.Sprintf("c%07d", r.IntN(100_000)), make([]string, 1+r.IntN(4))
			for i := range items {
				items[i] = fmt.Sprintf(`{"sku":"sku-%d","qty":%d,"cents":%d}`, r.IntN(9999), 1+r.IntN(5), r.IntN(9999))
			}
			state := fmt.Appendf(nil, `{"orders":%d,"cents":%d,"lastOrder":"o-000000001","country":"DE"}`, r.IntN(100), r.IntN(4_000_000))
			batches[n].Single(0, []byte(key), state, &abi.Message{Kind: abi.KindIngress, Value: fmt.Appendf(nil,
				`{"id":"o-%09d","customer":%q,"country":"US","time":1790000000000,"gift":%v,"items":[%s]}`, n, key, r.IntN(9) == 0, strings.Join(items, ","))})
		}
	}
	i := start(b, "examples/orders", wasm.Limits{})
	began, fuel := processor.Time(), int64(0)
	for n := 0; b.Loop(); n++ {
		if _, err := i.Call(batches[n%len(batches)].Bytes()); err != nil {
			b.Fatal(err)
		}
		fuel += i.Fuel()
	}
	b.ReportMetric(float64(processor.Time()-began)/float64(b.N)/records, "cpu-ns/message")
	b.ReportMetric(float64(fuel)/float64(b.N)/records, "units/message")
}
