package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/tools/internal/bench/machine"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

const ledgerJob = `kind: weir.v1/job
spec: {name: %s}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, startupPosition: {type: earliest}, topics: [{topic: %s, targets: [ledger/enter]}]}
---
kind: weir.v1/postgres-egress
spec: {id: out, url: %q, table: %s}
`

// idleCores is the CPU use below which a pass may have ended. Only then is the table scanned.
const idleCores = 0.15

// postgresBench compares the PostgreSQL egress with Flink's exactly-once JDBC sink.
type postgresBench struct {
	*contest
	database *postgresserver.Server
}

func (c *contest) runPostgres(ctx context.Context, kafka string, publish bool) (err error) {
	if c.records < payments.Block || c.records%payments.Block != 0 {
		return fmt.Errorf("-postgres needs -records to be a multiple of %d", payments.Block)
	}
	weir, flink := &weirSystem{binary: c.weir, dir: c.dir}, c.flink("Ledger")
	c.bring(ctx, page.Flink, flink.prepare)
	if err := errors.Join(c.unfit[page.Flink], weir.buildProject(ctx, goGuests+"ledger")); err != nil {
		return err
	}
	b := postgresBench{contest: c}
	// Autovacuum and checkpoints would charge one system for the other's rows.
	b.database, err = postgresserver.Start(ctx, "max_prepared_transactions=64", "shared_buffers=1GB", "fsync=on",
		"autovacuum=off", "max_wal_size=16GB", "checkpoint_timeout=1h")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.database.Stop()) }()
	return c.withKafka(ctx, kafka, func() error {
		result := page.PostgresRun{Versions: c.describeVersions(), Machine: page.Machine()}
		for _, kind := range []string{"append", "upsert"} {
			row, err := b.compareTables(ctx, kind, weir, *flink)
			if err != nil {
				return fmt.Errorf("%s: %w", kind, err)
			}
			fmt.Printf("%+v\n", row)
			result.Rows = append(result.Rows, row)
		}
		if !publish {
			return nil
		}
		return storeResult("postgres", result)
	})
}

// compareTables lets each system fill a table of one kind, and checks that both hold the same rows.
func (b postgresBench) compareTables(ctx context.Context, kind string, weir *weirSystem, flink javaSystem) (row page.PostgresRow, err error) {
	row.Table = kind
	flink.options = append(slices.Clip(flink.options), fmt.Sprint("-Dupsert=", kind == "upsert"),
		"-Durl=jdbc:postgresql://"+b.database.Address+"/postgres?user=postgres")
	row.Weir, err = b.fill(ctx, weirName, kind, func(ctx context.Context, a assignment) (process, error) {
		return weir.run(ctx, a.dir, a.id, fmt.Sprintf(ledgerJob, a.id, a.in, b.database.URL(), a.out), a.brokers)
	})
	if err != nil {
		return row, err
	}
	if row.Flink, err = b.fill(ctx, "flink", kind, flink.start); err != nil {
		return row, err
	}
	const digest = "SELECT sum(hashtextextended(t::text, 0)) FROM %s_%s t"
	same, err := b.database.Query(ctx, fmt.Sprintf("SELECT ("+digest+") = ("+digest+")", weirName, kind, "flink", kind))
	if err == nil && !slices.Equal(same, []string{"t"}) {
		err = errors.New("the two tables differ")
	}
	return row, err
}

// fill runs one pass of the input to warm a system up, and measures a second one.
func (b postgresBench) fill(ctx context.Context, system, kind string, start func(context.Context, assignment) (process, error)) (rates page.PostgresRates, err error) {
	id, key := fmt.Sprint(system, "-", kind, time.Now().Unix()), ""
	a := b.assign(entry{System: system, Delivery: exactlyOnce, Interval: "1000"}, id, id+"-in")
	a.tasks, a.out = 1, system+"_"+kind
	if kind == "upsert" {
		key = "PRIMARY KEY"
	}
	_, err = b.database.Query(ctx, "CREATE TABLE "+a.out+" (id uuid "+key+", card text, merchant text, at timestamptz, cents bigint, number bigint)")
	if err := errors.Join(err, os.Mkdir(a.dir, 0o755), b.kafka.Create(ctx, a.in)); err != nil {
		return rates, err
	}
	p, err := start(ctx, a)
	if err != nil {
		return rates, err
	}
	defer func() { err = errors.Join(err, p.stop(), b.kafka.remove(ctx, of(id))) }()
	for pass := int64(1); pass <= 2; pass++ {
		err := errors.Join(syscall.Kill(p.pid(), syscall.SIGSTOP), b.kafka.Repeat(ctx, a.in, payments.Block, b.records/payments.Block, payments.JSON()))
		from, readErr := b.read(p)
		if err := errors.Join(err, readErr, syscall.Kill(p.pid(), syscall.SIGCONT)); err != nil {
			return rates, err
		}
		to, err := b.awaitRows(ctx, p, a.out, pass*b.records, from)
		if err != nil {
			return rates, fmt.Errorf("%s: %w", system, err)
		}
		n := float64(b.records)
		rates = page.PostgresRates{PerCPUSecond: n / (to.system - from.system), WithDatabase: n / (to.total - from.total)}
	}
	return rates, nil
}

// cpuSeconds is what a system has used, alone and with the database.
type cpuSeconds struct{ system, total float64 }

func (b postgresBench) read(p process) (cpuSeconds, error) {
	own, err := machine.Used(p.pid())
	database, databaseErr := machine.FamilyCPU(b.database.PID())
	return cpuSeconds{own.CPU, own.CPU + database}, errors.Join(err, databaseErr)
}

// awaitRows waits until a table reflects a number of records, and returns the CPU time without that of its own queries.
func (b postgresBench) awaitRows(ctx context.Context, p process, table string, records int64, last cpuSeconds) (cpuSeconds, error) {
	var queries float64
	for deadline := time.Now().Add(2 * startLimit); time.Now().Before(deadline); {
		err := errors.Join(pause(ctx, 2*time.Second), p.ended())
		now, readErr := b.read(p)
		if err := errors.Join(err, readErr); err != nil {
			return now, err
		}
		idle := (now.total-last.total)/2 < idleCores
		if last = now; !idle {
			continue
		}
		got, err := b.database.Query(ctx, "SELECT sum(n) FROM (SELECT max(number) n FROM "+table+" GROUP BY card) cards")
		if err != nil || slices.Equal(got, []string{fmt.Sprint(records)}) {
			return cpuSeconds{now.system, now.total - queries}, err
		}
		if last, err = b.read(p); err != nil {
			return now, err
		}
		queries += (last.total - last.system) - (now.total - now.system)
	}
	return last, fmt.Errorf("table %s did not reach %d records", table, records)
}
