package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/page"
	"github.com/weir-run/weir/tools/internal/bench/peers/workload"
)

// dataset is the input of one or more rows.
type dataset struct {
	title    string
	topic    string // as declared by the guests
	keys     int
	records  int64 // enough to keep a system busy for about its time limit
	generate func(keys int) workload.Workload
	rows     []jsonEntry
}

// jsonEntry is a system that runs on a dataset.
type jsonEntry struct {
	name, system string
	source       string // the guest's folder, or Flink's main class
}

const (
	weirGo   = "Weir, Go"
	weirRust = "Weir, Rust"
	goGuests = "tools/internal/bench/guest/"
)

var datasets = []dataset{
	{"JSON orders", "orders", 100_000, 16_000_000, workload.Orders, []jsonEntry{
		{"orders-go", weirGo, goGuests + "orders"},
		{"orders-flink", page.Flink, "Orders"},
		{"orders-rust", weirRust, "sdk/rust/examples/orders"},
		{"orders-typescript", "Weir, TypeScript", "sdk/typescript/examples/orders"},
	}},
	{"JSON orders, 10x keys", "orders", 1_000_000, 10_000_000, workload.Orders, []jsonEntry{
		{"keys-go", weirGo, goGuests + "orders"},
	}},
	{"JSON orders, 10x size", "orders", 100_000, 2_000_000, workload.LargeOrders, []jsonEntry{
		{"size-go", weirGo, goGuests + "orders"},
	}},
	{"JSON page views", "pageviews", 100_000, 6_000_000, workload.PageViews, []jsonEntry{
		{"pageviews-go", weirGo, goGuests + "pageviews"},
		{"pageviews-flink", page.Flink, "PageViews"},
	}},
}

func jsonRowNames(sets []dataset) (names []string) {
	for _, d := range sets {
		for _, e := range d.rows {
			names = append(names, e.name)
		}
	}
	return names
}

// chooseJSON returns the datasets with the selected rows. records overrides their size unless 0.
func chooseJSON(selection string, records int64) (chosen []dataset, err error) {
	known, names := jsonRowNames(datasets), strings.Split(selection, ",")
	if selection == "all" {
		names = known
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("-json: unknown row %q; use all, or any of %s", name, strings.Join(known, ","))
		}
	}
	for _, d := range datasets {
		d.records = cmp.Or(records, d.records)
		d.rows = slices.DeleteFunc(slices.Clone(d.rows), func(e jsonEntry) bool { return !slices.Contains(names, e.name) })
		if len(d.rows) > 0 {
			chosen = append(chosen, d)
		}
	}
	return chosen, nil
}

// jsonBench is a run of the JSON workloads. It uses the contest's systems, directory and broker.
type jsonBench struct {
	*contest
	sets    []dataset
	publish bool
	result  page.JSONRun
}

// runJSON measures the datasets and prints the result. A run with a failed row is not published.
func (c *contest) runJSON(ctx context.Context, sets []dataset, kafka string, publish bool) error {
	if c.baseline != "" {
		return c.compareJSON(ctx, sets, kafka)
	}
	b := &jsonBench{contest: c, publish: publish, result: page.JSONRun{
		Date: time.Now().UTC().Format(time.DateOnly), Machine: page.Machine(), FlinkHeap: c.heap,
	}}
	if err := b.build(ctx, sets); err != nil {
		return err
	}
	failed := c.withKafka(ctx, kafka, func() (err error) {
		for _, d := range b.sets {
			if err = errors.Join(err, b.runDataset(ctx, d)); ctx.Err() != nil {
				return ctx.Err()
			}
		}
		return err
	})
	b.result.Versions = c.describeVersions()
	table, err := b.result.Table()
	fmt.Print("\n", table, "\n")
	if err = errors.Join(failed, err); err != nil || !publish {
		return err
	}
	return storeResult("json", b.result)
}

func (c *contest) describeVersions() string {
	return fmt.Sprintf("weir %s, %s, Apache Flink %s, Apache Kafka %s",
		c.version, runtime.Version(), cmp.Or(c.versions[page.Flink], "not used"), c.brokerIs)
}

// storeResult keeps a result for `make bench-publish`.
func storeResult(name string, result any) error {
	return page.Store(page.LocalDir+"/peers-"+name+".json", result)
}

// build compiles every program before anything is measured. It omits rows that lack a toolchain.
func (b *jsonBench) build(ctx context.Context, sets []dataset) error {
	for _, d := range sets {
		var built []jsonEntry
		for _, e := range d.rows {
			var s system = &bareModule{binary: b.weir, file: filepath.Join(b.dir, e.name+".wasm"), jsonEntry: e}
			if e.system == page.Flink {
				s = b.flink(e.source)
			}
			version, err := s.prepare(ctx)
			switch {
			case errors.Is(err, errNoToolchain):
				b.omit(e, err)
			case err != nil:
				return fmt.Errorf("build %s: %w", e.name, err)
			default:
				b.systems[e.name], b.versions[e.system], built = s, version, append(built, e)
			}
		}
		if d.rows = built; len(built) > 0 {
			b.sets = append(b.sets, d)
		}
	}
	return nil
}

func (b *jsonBench) omit(e jsonEntry, reason error) {
	b.log.Warn("row left out", "row", e.name, "reason", reason)
	b.result.Omitted = append(b.result.Omitted, fmt.Sprintf("`%s` is left out: %s.", e.name, oneLine(reason.Error())))
}

// recordsPerKey sizes the block that is repeated to fill a topic. It draws 99% of the keys.
const recordsPerKey = 5

// fill writes the input topic, and rounds d.records up to whole blocks.
func (d *dataset) fill(ctx context.Context, k *topics) (w workload.Workload, recordBytes float64, err error) {
	w, size := d.generate(d.keys), 0
	block := min(d.records, int64(d.keys)*recordsPerKey)
	times := (d.records + block - 1) / block
	d.records = block * times
	err = k.Repeat(ctx, d.topic, block, times, func() (key, value []byte) {
		key, value = w.Next()
		size += len(value)
		return key, value
	})
	if err != nil {
		return w, 0, fmt.Errorf("fill the topic for %s: %w", d.title, err)
	}
	return w, float64(size) / float64(block), nil
}

// runDataset fills the input topic and runs each row on it. A failed row does not stop the others.
func (b *jsonBench) runDataset(ctx context.Context, d dataset) error {
	return b.withTopic(ctx, d.topic, func(k *topics) (failed error) {
		b.log.Info("filling topic", "workload", d.title)
		w, recordBytes, err := d.fill(ctx, k)
		if err != nil {
			return err
		}
		for _, e := range d.rows {
			row, err := b.measure(ctx, d, e, weirLimit, w.Checker())
			if err != nil {
				b.omit(e, err)
				failed = errors.Join(failed, fmt.Errorf("%s: %w", e.name, err))
				continue
			}
			row.Name, row.Workload, row.System = e.name, d.title, e.system
			row.Keys, row.RecordBytes = d.keys, recordBytes
			b.result.Rows = append(b.result.Rows, row)
			fmt.Printf("%s: %.0f records per CPU-second, peak RSS %.0f MB, %.0f s warm-up, drift %.2f, %d commits, %d outputs read back\n",
				e.name, row.PerCPUSecond, row.PeakMB, row.WarmUpSeconds, row.Drift, row.Commits, row.Outputs)
		}
		return failed
	})
}
