// Command pgoutput compares the PostgreSQL egress of bin/weir with that of a release, in rows per
// CPU-second. Each pass is a bounded job that fills empty tables from a file.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	job = `{kind: weir.v1/job, spec: {name: bench, parallelism: 1}}
---
{kind: weir.v1/module, spec: {file: guest.wasm}}
---
{kind: weir.v1/file, spec: {id: in, path: in.jsonl, key: value.id, targets: [bench/order]}}
`
	egress       = "---\n{kind: weir.v1/postgres-egress, spec: {id: %s, table: %[1]s, url: %q}}\n"
	pollInterval = 500 * time.Millisecond // each poll costs the server CPU time
	warmUpRows   = 1000
)

// workload is a schema and its input.
type workload struct {
	name, key string
	lines     int // per order
}

var workloads = []workload{{"append", "", 0}, {"upsert", "PRIMARY KEY", 0}, {"orders with lines", "PRIMARY KEY", 3}}

type bench struct {
	dir      string
	database *postgresserver.Server
	servers  []*binary.Server // the release, then bin/weir
}

func main() {
	release := flag.String("release", "", "the `binary` to compare with")
	rows := flag.Int("rows", 400_000, "rows per pass; a multiple of 4")
	passes := flag.Int("passes", 3, "passes of each workload and binary, of which the median counts")
	flag.Parse()
	if *release == "" || *rows < 4 || *rows%4 != 0 || *passes < 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(context.Background(), *release, *rows, *passes); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, release string, rows, passes int) (err error) {
	var b bench
	if b.dir, err = os.MkdirTemp("", "weir-pgoutput-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	current, err := binary.Find()
	if err := errors.Join(err, guest.Build(ctx, filepath.Join(b.dir, "guest.wasm"), "./tools/internal/bench/guest/orderlines")); err != nil {
		return err
	}
	// Autovacuum and checkpoints would charge one binary for the other's rows.
	b.database, err = postgresserver.Start(ctx, "shared_buffers=512MB", "autovacuum=off", "max_wal_size=16GB", "checkpoint_timeout=1h")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.database.Stop()) }()
	for i, path := range []string{release, current} {
		data := filepath.Join(b.dir, fmt.Sprint("data", i))
		if err := errors.Join(os.Mkdir(data, 0o700), os.Symlink(b.dir, filepath.Join(data, "input"))); err != nil {
			return err
		}
		s, startErr := binary.Start(ctx, binary.Config{Path: path, Data: data})
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, s.Kill()) }()
		b.servers = append(b.servers, s)
		if _, err := b.pass(ctx, s, workloads[0], warmUpRows); err != nil { // compiles the module
			return err
		}
	}
	fmt.Printf("%-18s %-16s %9s %9s %6s\n", "rows/CPU-second", "", "release", "current", "ratio")
	for _, w := range workloads {
		if err := b.compare(ctx, w, rows, passes); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

func (b *bench) compare(ctx context.Context, w workload, rows, passes int) error {
	var rates [2][2][]float64 // by scope and server
	for range passes {
		for i, s := range b.servers {
			used, err := b.pass(ctx, s, w, rows)
			if err != nil {
				return err
			}
			for scope, seconds := range used {
				rates[scope][i] = append(rates[scope][i], float64(rows)/seconds)
			}
		}
	}
	for scope, name := range []string{"Weir", "with PostgreSQL"} {
		median := func(i int) float64 { return slices.Sorted(slices.Values(rates[scope][i]))[passes/2] }
		fmt.Printf("%-18s %-16s %9.0f %9.0f %6.2f\n", w.name, name, median(0), median(1), median(1)/median(0))
	}
	return nil
}

// prepare creates the tables, the input and module.yaml.
func (b *bench) prepare(ctx context.Context, w workload, rows int) error {
	spec, reference := job+fmt.Sprintf(egress, "orders", b.database.URL()), ""
	if w.lines > 0 {
		spec, reference = spec+fmt.Sprintf(egress, "lines", b.database.URL()), "REFERENCES orders"
	}
	var input []byte
	for i := range rows / (1 + w.lines) {
		input = fmt.Appendf(input, `{"id":"%d","cents":%d,"lines":%d}`+"\n", i, i%9973, w.lines)
	}
	_, err := b.database.Query(ctx, fmt.Sprintf(`DROP TABLE IF EXISTS lines, orders; CREATE TABLE orders (id bigint %s, cents int, note text);
		CREATE TABLE lines (id bigint %s, n int, cents int, note text, PRIMARY KEY (id, n))`, w.key, reference))
	return errors.Join(err, os.WriteFile(filepath.Join(b.dir, "in.jsonl"), input, 0o600), os.WriteFile(filepath.Join(b.dir, "module.yaml"), []byte(spec), 0o600))
}

// pass returns the CPU seconds of Weir, alone and with the database.
func (b *bench) pass(ctx context.Context, s *binary.Server, w workload, rows int) (used [2]float64, err error) {
	add := func(sign float64) error {
		own, err := machine.Used(s.PID())
		database, databaseErr := machine.FamilyCPU(b.database.PID())
		used[0], used[1] = used[0]+sign*own.CPU, used[1]+sign*(own.CPU+database)
		return errors.Join(err, databaseErr)
	}
	if err := errors.Join(b.prepare(ctx, w, rows), add(-1)); err != nil {
		return used, err
	}
	if _, err := s.Command(ctx, b.dir, "deploy"); err != nil {
		return used, err
	}
	finished := func(v *jobmanager.JobView) bool {
		if v.State != jobmanager.Finished {
			time.Sleep(pollInterval)
		}
		return v.State == jobmanager.Finished
	}
	if err := errors.Join(s.WaitJob(ctx, "bench", finished), add(1)); err != nil {
		return used, err
	}
	got, err := b.database.Query(ctx, "SELECT (SELECT count(*) FROM orders) + (SELECT count(*) FROM lines)")
	if err == nil && got[0] != strconv.Itoa(rows) {
		err = fmt.Errorf("the tables have %s of %d rows", got[0], rows)
	}
	_, deleteErr := s.Command(ctx, b.dir, "delete", "bench")
	return used, errors.Join(err, deleteErr)
}
