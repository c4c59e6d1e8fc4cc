package tsbuild_test

import (
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestLongNumbers(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	for _, c := range []struct{ text, warning string }{
		{`[9007199254740991,0.30000000000000004,19.990000000000000000,5e-324,0e9,"\"9007199254740993"]`, ""},
		{`{"total":1000000000000000000}`, ""},
		{`{"id":1790000000000000001}`, `1790000000000000001 at "id"`},
		{`{"id":1790000000000000002}`, `1790000000000000002 at "id"`},
		{`{"id":1790000000000000003}`, ""},
		{`{"rates":[1,-1.123456789012345678]}`, `-1.123456789012345678 at "rates"`},
		{strings.Repeat("[", 66) + "1e-999" + strings.Repeat("]", 66), "1e-999 at $"},
	} {
		g.logLine = ""
		o := g.send(t, "test/echo", c.text)
		warned := g.logLine != "" && g.logLevel == int(slog.LevelWarn)
		if o.code != 0 || warned != (c.warning != "") || !strings.Contains(g.logLine, c.warning) {
			t.Errorf("%s: got %+v and log %q, want warning %q", c.text, o, g.logLine, c.warning)
		}
	}

	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		f := r.NormFloat64() * math.Pow10(r.IntN(40)-20)
		if r.IntN(10) == 0 {
			f = math.Ldexp(1, r.IntN(60)-20) // the spacing of doubles changes here
		}
		token := strconv.FormatFloat(f, "eg"[r.IntN(2)], []int{-1, 15, 16, 17}[r.IntN(4)], 64)
		f, _ = strconv.ParseFloat(token, 64)
		written, _ := new(big.Rat).SetString(token)
		printed, _ := new(big.Rat).SetString(fmt.Sprint(f))
		rounded := written.Cmp(printed) != 0 || !strings.ContainsAny(token, ".e") && math.Abs(f) >= 1<<53
		if o := g.send(t, "test/exact-json", token); o.code != 0 || (o.outputs[0] == `["`+token+`"]`) != rounded {
			t.Errorf("%s: got %+v, want a string: %t", token, o, rounded)
		}
	}
}

func BenchmarkNumbers(b *testing.B) {
	g := start(b, "test/guest", wasm.Limits{})
	for _, number := range []string{"19.99", "0.30000000000000004", "1790000000000000001"} {
		b.Run(number, func(b *testing.B) {
			batch := g.batch("test/decode", "", "["+strings.Repeat(`{"sku":"sku-1234","qty":1,"n":`+number+"},", 100)+"0]")
			for b.Loop() {
				g.run(b, batch).want(b)
			}
			b.ReportMetric(float64(g.Fuel())/100, "units/object")
		})
	}
}
