package wasm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/sdk/abi"
)

// outputsOf sends one message to a function with one state, and returns the values of its ops.
func outputsOf(i *wasm.Instance, function uint16, value string) (outputs []string, err error) {
	var b abi.Batch
	b.Reset(1_700_000_000_123, 1)
	b.Single(function, []byte("key"), nil, &abi.Message{Kind: abi.KindRequest, Value: []byte(value)})
	return outputsOfBatch(i, &b)
}

func outputsOfBatch(i *wasm.Instance, b *abi.Batch) (outputs []string, err error) {
	out, err := i.Call(b.Bytes())
	var r abi.Result
	if err == nil {
		err = r.Open(out, 1, b.Counts())
	}
	if err != nil {
		return nil, err
	}
	r.Next()
	if _, text, failed := r.Failure(); failed {
		return nil, errors.New(string(text))
	}
	for op := new(abi.Op); r.NextOp(op); {
		outputs = append(outputs, string(op.Value))
	}
	return outputs, nil
}

func TestTypedValues(t *testing.T) {
	engine, guest := newEngine(t), build(t, "values")
	m := load(t, engine, guest, wasm.Limits{})
	large := "[" + strings.Repeat(`{"SKU":"a","Qty":1,"Price":1.5},`, 1<<20/32-1) + `{"SKU":"z","Qty":2,"Price":0}]`

	t.Run("they equal encoding/json and survive garbage collection", func(t *testing.T) {
		i := instance(t, m, nil)
		for n := range 2000 {
			name := strings.Repeat(fmt.Sprint(n), n%50)
			value := fmt.Sprintf(`{"name":%[1]q,"Next":{"Name":"\u00e4<"},"Children":[{"Children":[{"Name":%[1]q}]},{}],
				"At":"2026-01-02T03:04:05.06%s","ByKey":{"b":[{"Name":%[1]q}],"a":null},"Raw":[1, %[1]q],
				"Any":{%[1]q:[1.5,{"x":%[1]q},true]},"IP":"::1"}`, name, []string{"Z", "+02:00", "Z"}[n%3])
			if out, err := outputsOf(i, uint16(n%2), value); err != nil || out[0] != out[1] {
				t.Fatalf("message %d: %q, %v", n, out, err)
			}
		}
	})
	t.Run("output on the stack survives a move of the stack", func(t *testing.T) {
		const want = `{"A":1,"B":1,"List":[7]} {"A":{},"B":{},"List":[7]} {"P":{"A":1,"B":1,"List":null}} [7] {"a":1,"b":7} {"M":{"7":1}} 2`
		i := instance(t, m, nil)
		for range 3 {
			if out, err := outputsOf(i, 3, "7"); err != nil || strings.Join(out, " ") != want {
				t.Fatalf("got %s, %v; want %s", out, err, want)
			}
		}
	})
	t.Run("the runtime can use the host's maps", func(t *testing.T) {
		i := instance(t, load(t, engine, guest, wasm.Limits{Fuel: 1e10}), nil)
		for _, n := range []string{"0", "7", "13", "100", "894"} {
			if out, err := outputsOf(i, 4, n); err != nil || out[0] != out[1] {
				t.Fatalf("%s entries: %.200q, %v", n, out, err)
			}
		}
	})
	t.Run("free-form values are cheap and do not accumulate", func(t *testing.T) {
		i := instance(t, load(t, engine, guest, wasm.Limits{Memory: 24 << 20}), nil)
		value, least := "["+strings.Repeat(`{"a":[{"b":{"c":"d"}}]},`, 20)+"1]", int64(1e9)
		for range 1500 {
			if out, err := outputsOf(i, 5, value); err != nil || out[0] != value {
				t.Fatalf("got %q, %v", out, err)
			}
			least = min(least, i.Fuel())
		}
		if least > 100_000 {
			t.Errorf("a call takes %d units of fuel, so the guest builds the maps", least)
		}
	})
	t.Run("1 MiB converts with the default fuel", func(t *testing.T) {
		if out, err := outputsOf(instance(t, m, nil), 2, large); err != nil || out[0] != large {
			t.Errorf("the reply differs from the request: %v", err)
		}
	})
	t.Run("conversion costs fuel", func(t *testing.T) {
		i := instance(t, load(t, engine, guest, wasm.Limits{Fuel: 2_000_000}), nil)
		if _, err := outputsOf(i, 2, `[{"unknown":1}]`); err != nil {
			t.Fatal(err)
		}
		if _, err := outputsOf(i, 2, `[{"unknown":`+large+`}]`); !errors.Is(err, wasm.ErrFuel) {
			t.Errorf("got %v, want %v", err, wasm.ErrFuel)
		}
	})
	t.Run("the description lists the feature and the fallbacks", func(t *testing.T) {
		d := m.Description
		if !slices.Equal(d.Features, []string{abi.FeatureValues}) || len(d.Notes) != 1 || !strings.Contains(d.Notes[0], "has an unsupported tag") {
			t.Errorf("features %q, notes %q", d.Features, d.Notes)
		}
	})
}

func TestAModuleThatRequiresAnUnknownFeatureIsRefused(t *testing.T) {
	for feature, want := range map[string]string{"teleport": `"teleport"`, "edition-4": "declares edition 4, and this server has editions 1 to 3"} {
		document := `{"abi":1,"features":["values","` + feature + `"],"functions":[{"type":"test/f"}]}`
		m := plain()
		body := append([]byte{0}, append(asm(fmt.Sprintf("i64.const %d", 64<<32+len(document))), 0x0B)...)
		m.entries[codes][1] = append(size(len(body)), body...)
		_, err := newEngine(t).Prepare(t.Context(), m.add(datas, append(append([]byte{0}, asm("i32.const 64 end")...), text(document)...)).bytes())
		if r := new(wasm.Refusal); !errors.As(err, &r) || r.Code != wasm.WrongABI || !strings.Contains(r.Detail, want) {
			t.Errorf("got %v, want a refusal that names the feature", err)
		}
	}
}

// BenchmarkOrders measures an ordinary JSON function, with the host's conversions.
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
	i := instance(b, load(b, newEngine(b), build(b, "../../../tools/internal/bench/guest/orders"), wasm.Limits{}), nil)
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
