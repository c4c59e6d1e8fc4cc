package main

import (
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/page"
)

func TestJSONSelection(t *testing.T) {
	for args, want := range map[string]string{
		"-json all": "[orders-go orders-flink orders-rust orders-typescript keys-go size-go pageviews-go pageviews-flink] 16000000",

		"-json size-go,orders-go -records 9 -write=false": "[orders-go size-go] 9",

		"-json orders-go":           "add -write=false",
		"-json all -records 9":      "add -write=false",
		"-json all -records 0":      "at least 1",
		"-json all -keys 5":         "-keys applies only to the counter",
		"-json orders -write=false": `unknown row "orders"`,
	} {
		flags := flag.NewFlagSet("peers", flag.ContinueOnError)
		rows, records, write := flags.String("json", "", ""), flags.Int64("records", 5, ""), flags.Bool("write", true, "")
		flags.Int("keys", 1, "")
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		sets, err := jsonSelection(flags, *rows, *records, *write)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(jsonRowNames(sets), sets[0].records)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

func TestSecondHalfExcludesWarmUpAndTransactionMarkers(t *testing.T) {
	var readings []reading
	for i, cpu := range []float64{0, 10, 20, 30, 40, 43, 46, 47, 48} {
		commit := reading{at: time.Unix(int64(10*i), 0), done: int64(200 * i), cpu: cpu, busy: cpu + float64(5*i)}
		between := reading{at: commit.at.Add(time.Second), done: commit.done, cpu: cpu * 1.01}
		readings = append(readings, commit, between)
	}
	want := page.JSONRow{PerCPUSecond: 50, PerSecond: 10, Drift: 3, WarmUpSeconds: 30, OtherCores: 0.5, Commits: 4}
	if got, err := secondHalf(readings, 0.5); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, n := range []int{0, 8} {
		if got, err := secondHalf(readings[:n], 1); err == nil {
			t.Errorf("%d readings gave %+v, want an error", n, got)
		}
	}
}

func TestOnlyAMissingToolchainOmitsARow(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	b := &jsonBench{contest: &contest{weir: "absent", log: slog.New(slog.DiscardHandler)}}
	build := func(row string) error {
		sets, err := chooseJSON(row, 0)
		if err != nil {
			t.Fatal(err)
		}
		return b.build(t.Context(), sets)
	}
	if err := build("orders-rust"); err != nil || len(b.sets) != 0 {
		t.Fatalf("got %v and %d datasets, want neither", err, len(b.sets))
	}
	if table, err := b.result.Table(); err != nil || !strings.Contains(table, "`orders-rust` is left out: missing toolchain") {
		t.Errorf("the table does not explain the missing row: %v\n%s", err, table)
	}
	if build("orders-go") == nil {
		t.Error("a failed build did not fail the run")
	}
}
