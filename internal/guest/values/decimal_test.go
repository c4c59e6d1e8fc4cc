package values

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// checkDecimal compares the reading of a number and the writing of its value with the standard
// library. It reports whether neither was declined.
func checkDecimal(t *testing.T, number string) bool {
	t.Helper()
	end, d := text(number + ",        ").decimal(0)
	if end < 0 {
		return false
	}
	var f float64
	number = number[:end]
	if err := json.Unmarshal([]byte(number), &f); err != nil || d.float() != math.Abs(f) {
		t.Fatalf("%s is read as %v, want %v, %v", number, d.float(), f, err)
	}
	want, _ := json.Marshal(f)
	e := encoder{Converter: &Converter{}, out: make([]byte, 64)}
	written := e.decimal(f)
	if written && string(e.out[:e.n]) != string(want) {
		t.Fatalf("%s is written as %s", want, e.out[:e.n])
	}
	if got := d.spells(d.float()); got != (number == string(want)) && (got || written) {
		t.Fatalf("%s is written as %s, but spells returns %v", number, want, got)
	}
	return written
}

func TestDecimalsEqualTheStandardLibrary(t *testing.T) {
	around := func(f float64) {
		for _, f := range []float64{math.Nextafter(f, 0), -f, math.Nextafter(f, 2*f)} {
			if !checkDecimal(t, strconv.FormatFloat(f, 'f', -1, 64)) && f >= minPlain && f < 1<<52 {
				t.Fatalf("%v is declined", f)
			}
			for digits := 15; digits < 20; digits++ {
				checkDecimal(t, strconv.FormatFloat(f, 'g', digits, 64))
			}
		}
	}
	for exponent := -24; exponent < 64; exponent++ {
		around(math.Ldexp(1, exponent))
		around(math.Pow10(exponent))
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		around(math.Ldexp(1+r.Float64(), r.IntN(80)-22))
		around(math.Ldexp(float64(r.Uint64()>>r.IntN(64)), -r.IntN(40)))
		around(float64(r.IntN(1000)) / math.Pow10(r.IntN(10)))
		checkDecimal(t, fmt.Sprint(1<<52+r.Int64N(1<<52), ".5")) // halfway between two floats
	}
}

func FuzzDecimal(f *testing.F) {
	for _, number := range []string{"-0", "0.0", "1.", "01", ".5", "-", "1e3", "9007199254740993", "0.00000000000000000000001", "18446744073709551617"} {
		f.Add(number)
	}
	f.Fuzz(func(t *testing.T, number string) { checkDecimal(t, number) })
}
