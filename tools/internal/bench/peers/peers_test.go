package main

import (
	"errors"
	"flag"
	"math"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestChosenRunsAlwaysHaveWeirBesideThem(t *testing.T) {
	for _, c := range []struct {
		only, delivery string
		want           string
	}{
		{"", "", "weir exactly-once auto, weir, guest in C exactly-once auto, flink exactly-once 1000, flink exactly-once 100, " +
			"weir, state on disk exactly-once auto, flink-rocksdb exactly-once 1000, statefun exactly-once 1000, statefun exactly-once 100, weir exactly-once auto, weir at-least-once auto, weir, guest in C at-least-once auto, flink at-least-once 1000, statefun at-least-once 1000, weir at-least-once auto"},
		{"statefun", "", "weir exactly-once auto, weir, guest in C exactly-once auto, statefun exactly-once 1000, statefun exactly-once 100, weir exactly-once auto, weir at-least-once auto, weir, guest in C at-least-once auto, statefun at-least-once 1000, weir at-least-once auto"},
		{"flink-rocksdb", exactlyOnce, "weir exactly-once auto, weir, guest in C exactly-once auto, weir, state on disk exactly-once auto, flink-rocksdb exactly-once 1000, weir exactly-once auto"},
		{"flink,statefun", atLeastOnce, "weir at-least-once auto, weir, guest in C at-least-once auto, flink at-least-once 1000, statefun at-least-once 1000, weir at-least-once auto"},
		{"", exactlyOnce, "weir exactly-once auto, weir, guest in C exactly-once auto, flink exactly-once 1000, flink exactly-once 100, " +
			"weir, state on disk exactly-once auto, flink-rocksdb exactly-once 1000, statefun exactly-once 1000, statefun exactly-once 100, weir exactly-once auto"},
	} {
		chosen, err := choose(c.only, c.delivery)
		var got []string
		for _, e := range chosen {
			got = append(got, e.System+" "+e.Delivery+" "+e.Interval)
		}
		if err != nil || strings.Join(got, ", ") != c.want {
			t.Errorf("-only %q -delivery %q: %v, %v", c.only, c.delivery, got, err)
		}
	}
}

func TestWhatIsNotInTheLineupIsRefused(t *testing.T) {
	for _, c := range []struct{ only, delivery, want string }{
		{"storm", "", `no system "storm"`},
		{"flink,", "", `no system ""`},
		{"", "at-most-once", `delivery "at-most-once": want exactly-once or at-least-once`},
	} {
		if _, err := choose(c.only, c.delivery); err == nil || err.Error() != c.want {
			t.Errorf("-only %q -delivery %q: %v, want %s", c.only, c.delivery, err, c.want)
		}
	}
}

func TestSteadyPartIsTheSecondHalfOfTheSecondPass(t *testing.T) {
	start := time.Unix(1_000, 0)
	var readings []reading
	for i := range 41 { // 100 records a second; the system takes 0.5 s of CPU for them at first, 0.25 s in the second pass
		r := reading{at: start.Add(time.Duration(i) * time.Second), done: int64(100 * i), busy: float64(i), stolen: 0.1 * float64(i), resident: 5e6}
		r.cpu = 0.5 * float64(min(i, 20))
		r.cpu += 0.25 * float64(max(0, i-20))
		readings = append(readings, r)
	}
	found, err := steady(readings, 2_000, 2_000)
	if err != nil {
		t.Fatal(err)
	}
	got := *found
	got.StolenCores = math.Round(got.StolenCores*1e6) / 1e6
	want := throughput{Pass: 2_000, PerCPUSecond: 400, PerSecond: 100, Cores: 0.25, OtherCores: 0.75, StolenCores: 0.1, ResidentMB: 5, Commits: 9}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestScheduleHasTwoEqualPasses(t *testing.T) {
	start := time.Unix(1_700_000_000, 123_456_789)
	s := plan(start, 30, rate)
	if s.total != 2*30*rate || s.of(0) != start.UnixNano() || s.from != start.Add(30*time.Second).UnixNano() || s.of(1)-s.of(0) != int64(100*time.Microsecond) {
		t.Errorf("plan %+v, second record after %d ns", s, s.of(1)-s.of(0))
	}
}

func TestQuantilesAreOfSortedValues(t *testing.T) {
	values := make([]float64, 1_000)
	for i := range values {
		values[i] = float64(i)
	}
	for q, want := range map[float64]float64{0.5: 500, 0.99: 990, 0.999: 999, 1: 999} {
		if got := quantile(values, q); got != want {
			t.Errorf("quantile %v: %v, want %v", q, got, want)
		}
	}
}

func TestSlowSystemsDrainATenth(t *testing.T) {
	c := &contest{records: 500}
	for _, e := range lineup {
		first, got := c.passes(e)
		if slow := e.System == "statefun"; first != got || slow != (got == 50) || !slow != (got == 500) {
			t.Errorf("%s drains %d records", e.System, got)
		}
	}
}

func TestPartWithFewCommitsHasNoFigure(t *testing.T) {
	start := time.Unix(1_000, 0)
	readings := []reading{
		{at: start, done: 0}, {at: start.Add(time.Second), done: 160, cpu: 1}, {at: start.Add(2 * time.Second), done: 180, cpu: 2},
		{at: start.Add(3 * time.Second), done: 200, cpu: 3},
	}
	if got, err := steady(readings, 100, 100); err == nil || !strings.Contains(err.Error(), "2 commits") {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestFiguresShowRatiosAgainstTheMeanOfWeirWithTheSameGuarantee(t *testing.T) {
	weir := entry{System: weirName, Delivery: exactlyOnce, Interval: auto, Timed: true}
	flink := entry{System: "flink", Delivery: exactlyOnce, Interval: "100", Timed: true}
	r := report{Date: "2026-01-02", Machine: "2 x CPU", Versions: "weir 1", Records: 100, Seconds: 5, Keys: 10, Tasks: 2, Rows: []row{
		{entry: weir, Version: "1", Throughput: &throughput{PerCPUSecond: 500, PerSecond: 400, Commits: 9, Checked: 200}, Latency: &latency{P50: 8, P99: 15, Checked: 7}},
		{entry: entry{System: weirCName, Delivery: exactlyOnce, Interval: auto}, Version: "1", Throughput: &throughput{PerCPUSecond: 800, PerSecond: 900, Commits: 9, Checked: 200}},
		{entry: flink, Version: "2", Throughput: &throughput{PerCPUSecond: 200, PerSecond: 1000, Commits: 8, Checked: 200}, Latency: &latency{P50: 150, P99: 300, Checked: 7}},
		{entry: entry{System: "statefun", Delivery: exactlyOnce, Interval: "100", Timed: true}, Failed: "fetch:\n no network"},
		{entry: weir, Version: "1", Throughput: &throughput{PerCPUSecond: 700, PerSecond: 600, Commits: 9, Checked: 200}, Latency: &latency{P50: 12, P99: 25, Checked: 7}},
		{entry: entry{System: "flink", Delivery: atLeastOnce, Interval: "1000"}, Version: "2", Throughput: &throughput{PerCPUSecond: 300, PerSecond: 2000, Commits: 7, Checked: 200}},
	}}
	got := r.figures()
	for _, want := range []string{
		"| weir 1 | exactly-once | auto | 500 | 1.20 | 1.60 | 400 | 1.25 | 0 | 0 | 0 | 0 | 9 | 200 | 0, 0 |\n",
		"| flink 2 | exactly-once | 100 ms | 200 | 3.00 | 4.00 | 1000 | 0.50 | 0 | 0 | 0 | 0 | 8 | 200 | 0, 0 |\n",
		"| flink 2 | at-least-once | 1000 ms | 300 |  |  | 2000 |  | 0 | 0 | 0 | 0 | 7 | 200 | 0, 0 |\n", // Weir has no such row here
		"| flink 2 | exactly-once | 100 ms | 150 | 15.00 | 300 | 15.00 | 0 | 0 | 0 | 0 | 7 | 0, 0 |\n",
		"| statefun | exactly-once | 100 ms | failed |",
		"\nstatefun, exactly-once, 100 ms: fetch: no network\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in\n%s", want, got)
		}
	}
}

func TestStateOnDiskIsComparedWithStateOnDisk(t *testing.T) {
	of := func(system string, perCPU float64) row {
		return row{entry: entry{System: system, Delivery: exactlyOnce, Interval: auto}, Throughput: &throughput{PerCPUSecond: perCPU}}
	}
	r := report{Records: 1, Rows: []row{of(weirName, 900), of(weirCName, 990), of(weirDiskName, 100), of(rocksName, 50), of(weirDiskName, 200)}}
	if got, want := r.figures(), "| flink-rocksdb | exactly-once | auto | 50 | 3.00 |  |"; !strings.Contains(got, want) {
		t.Errorf("%q is not in\n%s", want, got)
	}
}

func TestRunTakesThePlaceOfOneWithTheSameFlagsAndOfNoOther(t *testing.T) {
	t.Chdir(t.TempDir())
	rows := map[string][]row{}
	for i, flags := range []string{"-only=flink", "", "-only=flink"} {
		rows[flags] = []row{{entry: lineup[0], Throughput: &throughput{PerCPUSecond: float64(500 + i)}, Latency: &latency{P50: 8}}}
		if err := (&contest{flags: flags, records: 100, seconds: 5, rows: rows[flags]}).write(); err != nil {
			t.Fatal(err)
		}
	}
	runs, err := readRuns(resultsFile)
	if err != nil || len(runs) != 2 || !reflect.DeepEqual(runs[0].Rows, rows[""]) || !reflect.DeepEqual(runs[1].Rows, rows["-only=flink"]) {
		t.Errorf("read back %+v, %v", runs, err)
	}
}

func TestRunIsToldByTheFlagsThatChangeWhatIsMeasured(t *testing.T) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.String("only", "", "")
	flags.String("weir", "", "")
	flags.Int("tasks", 2, "")
	flags.Bool("large", false, "")
	err := flags.Parse(strings.Fields("-weir elsewhere -only flink -tasks 2 -large"))
	if got, want := telling(flags), "-large -only=flink"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestWithLargeStateTheFirstPassHasEveryKey(t *testing.T) {
	c := &contest{large: true, keys: 50, records: 7}
	first, second := c.passes(largeLineup[0])
	next, seen := draw(c.keys, first), map[string]bool{}
	for range first {
		seen[string(next())] = true
	}
	if behind := next(); len(seen) != 50 || second != 7 || !seen[string(behind)] {
		t.Errorf("%d keys in %d records, and then %d, of which the first is %s", len(seen), first, second, behind)
	}
}

func TestSystemThatCannotTakePartHasARowThatSaysSo(t *testing.T) {
	flink := entry{System: "flink", Delivery: exactlyOnce, Interval: "100", Timed: true}
	c := &contest{records: 100, seconds: 5, unfit: map[string]error{"flink": errors.New("fetch flink: no network")}}
	err := c.all(t.Context(), []entry{flink})
	if want := "flink, exactly-once, 100: fetch flink: no network"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if want := []row{{entry: flink, Failed: "fetch flink: no network"}}; !slices.Equal(c.rows, want) {
		t.Errorf("got %+v, want %+v", c.rows, want)
	}
}

func TestPeerWithoutSourcesCannotTakePart(t *testing.T) {
	j := &javaSystem{name: "absent", cache: t.TempDir(), dir: t.TempDir()}
	if _, err := j.prepare(t.Context()); err == nil || !strings.Contains(err.Error(), "fetch absent") || !strings.Contains(err.Error(), "root of the repository") {
		t.Errorf("got %v", err)
	}
}

func TestFirstOutputMayTakeLongerThanAnyOther(t *testing.T) {
	if first, second := patience(0), patience(1); first != startLimit || second != stall || first <= second {
		t.Errorf("patience for the first record %v, behind it %v", first, second)
	}
}

func TestProgramEndsWithItsInput(t *testing.T) {
	p, err := launch(exec.Command("cat"), filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.ended(); err != nil {
		t.Errorf("it runs: %v", err)
	}
	if err := p.stop(); err != nil || !p.cmd.ProcessState.Success() {
		t.Errorf("stop: %v, %v", err, p.cmd.ProcessState)
	}
}

func TestProgramThatEndsByItselfSaysWhy(t *testing.T) {
	p, err := launch(exec.Command("sh", "-c", "echo no such topic >&2; exit 3"), filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	p.gone <- <-p.gone
	if err, want := p.ended(), "the program ended by itself (exit status 3): no such topic"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if err := p.stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
}
