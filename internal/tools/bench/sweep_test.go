package main

import (
	"encoding/json"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// grown is a growth over powers of ten.
func grown(expected float64, costs ...float64) growth {
	g := growth{Name: "keys", Cause: "keys", Cost: "ns", Expected: expected}
	for i, cost := range costs {
		cause := math.Pow(10, float64(i))
		g.Samples = append(g.Samples, sample{Label: count(cause), Cause: cause, Cost: cost})
	}
	return g
}

func TestExponentIsThatOfAPower(t *testing.T) {
	for _, c := range []struct {
		growth growth
		want   float64
	}{
		{grown(0, 7, 7, 7), 0},
		{grown(0, 1, 10, 100, 1000), 1},
		{grown(0, 1, 100, 10_000), 2},
		{grown(0, 1000, 100, 10), -1},
		{grown(0, 10, 1, 10), 0}, // the middle is on neither side
	} {
		if got := c.growth.trend(); math.Abs(got-c.want) > 1e-9 {
			t.Errorf("%v: exponent %v, want %v", c.growth.Samples, got, c.want)
		}
	}
	if got := grown(0, 1, 10, 1000).step(2); math.Abs(got-2) > 1e-9 {
		t.Errorf("the last step has exponent %v, want 2", got)
	}
}

func TestWhatGrowsFasterThanItsCauseIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		growth growth
		want   []string
	}{
		"flat":                 {grown(0, 100, 100, 100), nil},
		"noise":                {grown(0, 100, 110, 95, 105), nil},
		"falling":              {grown(0, 100, 50, 10), nil},
		"a little each time":   {grown(0, 100, 160, 256), []string{"over all points with exponent 0.20"}},
		"one step":             {grown(0, 100, 100, 250, 100, 100), []string{"from 10 to 100 with exponent 0.40"}},
		"a power that it may":  {grown(1, 1, 10, 100), nil},
		"slower than it may":   {grown(1, 100, 101, 150), nil},
		"more than it may":     {grown(1, 1, 10, 1000), []string{"over all points with exponent 1.50", "from 10 to 100 with exponent 2.00"}},
		"late, below the mean": {grown(1, 10, 11, 20, 700), []string{"from 100 to 1 k with exponent 1.54"}},
	} {
		if got := c.growth.faster(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if flagged := strings.Contains(c.growth.verdict(), "**Faster"); flagged != (c.want != nil) {
			t.Errorf("%s: %s", name, c.growth.verdict())
		}
	}
}

const sweepOutput = `goos: linux
BenchmarkSweep/keys/10000-2   	 1270255	      1282 ns/op	        98.30 B/key	   1000000 records/cpu-s	      48 B/op	       0 allocs/op
BenchmarkSweep/keys/100000-2  	  893266	      1495 ns/op	        83.23 B/key	   500000 records/cpu-s	      48 B/op	       0 allocs/op
BenchmarkSweep/keys/10000-2   	 1270255	      1282 ns/op	        98.30 B/key	   2000000 records/cpu-s	      48 B/op	       0 allocs/op
PASS
`

func TestEngineSweepTakesTheCheapestRound(t *testing.T) {
	costs, sizes, err := engineSamples(sweepOutput, count)
	if err != nil {
		t.Fatal(err)
	}
	if want := []sample{{Label: "10 k", Cause: 10_000, Cost: 500}, {Label: "100 k", Cause: 100_000, Cost: 2000}}; !slices.Equal(costs, want) {
		t.Errorf("got costs %+v, want %+v", costs, want)
	}
	if want := []sample{{Label: "10 k", Cause: 10_000, Cost: 98.3}, {Label: "100 k", Cause: 100_000, Cost: 83.23}}; !slices.Equal(sizes, want) {
		t.Errorf("got sizes %+v, want %+v", sizes, want)
	}
	if got, _, err := engineSamples(strings.ReplaceAll(sweepOutput, "/100000-", "/10000-"), count); err == nil {
		t.Errorf("a sweep of one point became %+v", got)
	}
}

func TestSweepTakesThePlaceOfItsEarlierFiguresAlone(t *testing.T) {
	t.Chdir(t.TempDir())
	flat, steep := grown(0, 100, 100, 100), grown(0, 100, 1000, 10_000)
	flat.Name, flat.Taken, steep.Taken = "flat", "earlier", "later"
	for _, run := range [][]growth{{grown(0, 7, 7), flat}, {steep}} {
		if err := (&bench{growths: run}).writeSweeps(); err != nil {
			t.Fatal(err)
		}
	}
	r := sweepReport{steep, flat}
	text, err := os.ReadFile(sweepResultsFile)
	if err != nil {
		t.Fatal(err)
	}
	var read sweepReport
	if err := json.Unmarshal(text, &read); err != nil || !reflect.DeepEqual(read, r) {
		t.Errorf("read back %+v, %v", read, err)
	}
	if got, want := steep.lines(), "| 10 | 1000 | 1.00 |  |\n"; !strings.Contains(got, want) {
		t.Errorf("%q is not in\n%s", want, got)
	}
	for _, g := range r {
		if _, err := os.Stat(g.plotFile()); err != nil {
			t.Error(err)
		}
	}
}

func TestWhatIsApartRunsOnlyWhenItIsNamed(t *testing.T) {
	all, err := choose("", scenarios, apart)
	if err != nil || slices.ContainsFunc(all, func(s scenario) bool { return s.name == "compare" }) {
		t.Errorf("a usual run has %v, %v", all, err)
	}
	if one, err := choose("compare", scenarios, apart); err != nil || len(one) != 1 {
		t.Errorf("got %v, %v", one, err)
	}
}

func TestEachFunctionOfAJobHasItsTopic(t *testing.T) {
	one, many := job{name: "a", kafka: true}, job{name: "a", kafka: true, functions: 2}
	if got := one.document(); !strings.Contains(got, "topics: [{topic: a-in, valueType: bench/record, targets: [bench/count]}]\n") {
		t.Error(got)
	}
	if got := many.document(); !strings.Contains(got, "targets: [bench/count]}, {topic: a-in-1, valueType: bench/record, targets: [bench/count-1]}]\n") {
		t.Error(got)
	}
}

func TestLabelsAreShort(t *testing.T) {
	for want, got := range map[string]string{
		"1": count(1), "512": count(512), "10 k": count(10_000), "100 M": count(1e8), "8 B": size(8), "4 KiB": size(4 << 10),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
