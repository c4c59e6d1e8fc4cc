package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const changesJob = `kind: weir.v1/job
spec: {name: changes, parallelism: 1}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: weir.v1/postgres-ingress
spec: {id: in, url: %q, table: payments, targets: [bench/change]}
`

const (
	createPayments = `DROP TABLE IF EXISTS payments;
		CREATE TABLE payments (id bigint PRIMARY KEY, card text, merchant text, at timestamptz, amount numeric(12,2), settled bool);
		ALTER TABLE payments REPLICA IDENTITY FULL;`
	insertPayments = "INSERT INTO payments SELECT n, md5(n::text), 'merchant ' || mod(n, 1000), now(), n / 100.0, false FROM generate_series(%v, %v) n;"
	// A transaction of the throughput run has 5 inserts, 4 updates and 1 delete.
	changesPerTransaction = 10
	changePayments        = `DO $$ BEGIN SET enable_seqscan = off; FOR i IN %d..%d BY 10 LOOP ` + insertPayments + `
		UPDATE payments SET settled = true WHERE id BETWEEN i AND i + 3; DELETE FROM payments WHERE id = i + 4; COMMIT; END LOOP; END $$`
)

// ingressBench compares the PostgreSQL ingress with embedded Debezium. Both give each change as JSON to
// a consumer that does not parse it.
type ingressBench struct {
	*contest
	database *postgresserver.Server
	weir     *weirSystem
	debezium *javaSystem
}

// changeReader is a running system, with the number of events that it has processed.
type changeReader struct {
	process
	count func() (int64, error)
}

type startReader func(ctx context.Context, dir string) (changeReader, error)

func (c *contest) runPostgresIngress(ctx context.Context) (err error) {
	if c.records < changesPerTransaction || c.records > 1_000_000 || c.records%changesPerTransaction != 0 {
		return errors.New("-postgres-ingress needs -records to be a multiple of 10 up to 1000000, such as 300000")
	}
	b := ingressBench{contest: c, weir: &weirSystem{binary: c.weir, dir: c.dir}, debezium: c.java("debezium", "debezium-embedded", "Changes")}
	if b.database, err = postgresserver.Start(ctx, "wal_level=logical", "fsync=off", "autovacuum=off", "max_wal_size=8GB", "max_replication_slots=20"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.database.Stop()) }()
	if c.baseline != "" {
		return b.compareWithBaseline(ctx)
	}
	version, err := b.debezium.prepare(ctx)
	if err := errors.Join(err, b.weir.buildProject(ctx, goGuests+"changes")); err != nil {
		return err
	}
	ours, err := b.throughput(ctx, b.startWeir)
	if err != nil {
		return fmt.Errorf("weir: %w", err)
	}
	theirs, err := b.throughput(ctx, b.startDebezium)
	if err != nil {
		return fmt.Errorf("debezium: %w", err)
	}
	fmt.Printf("changes per CPU-second: Weir %.0f, Debezium %s %.0f: %.2fx (target: at least 3)\n", ours, version, theirs, ours/theirs)
	for _, kind := range []string{"table", "transaction"} {
		rows := c.records / 4
		small, smallErr := b.memory(ctx, kind, rows)
		large, largeErr := b.memory(ctx, kind, 10*rows)
		if err := errors.Join(smallErr, largeErr); err != nil {
			return fmt.Errorf("memory for a %s: %w", kind, err)
		}
		fmt.Printf("peak memory for a %s: %.0f MiB for %d rows, %.0f MiB for %d: %.2fx (target: at most 1.5)\n", kind, small/(1<<20), rows, large/(1<<20), 10*rows, large/small)
	}
	return nil
}

func (b ingressBench) compareWithBaseline(ctx context.Context) error {
	weirs, err := b.buildWithEach(ctx, goGuests+"changes", b.baseline)
	if err != nil {
		return err
	}
	var rates [2][]float64
	for round := range b.rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			b.weir = weirs[i]
			rate, err := b.throughput(ctx, b.startWeir)
			if err != nil {
				return fmt.Errorf("%s: %w", binaryNames[i], err)
			}
			rates[i] = append(rates[i], rate)
		}
	}
	fmt.Printf("changes per CPU-second: %.0f, baseline %.0f: %.2fx (target: at least 0.95)\n", rates[0], rates[1], median(rates[0])/median(rates[1]))
	return nil
}

func (b ingressBench) startWeir(ctx context.Context, dir string) (changeReader, error) {
	p, err := b.weir.run(ctx, dir, "changes", fmt.Sprintf(changesJob, b.database.URL()), "")
	return changeReader{p, func() (int64, error) {
		var view jobmanager.JobView
		if err := p.server.Get(ctx, "/v1/jobs/changes", &view); err != nil || view.Totals == nil {
			return 0, err
		}
		if view.DeadLetters > 0 || view.Error != "" {
			return 0, fmt.Errorf("the job has %d dead letters and the error %q", view.DeadLetters, view.Error)
		}
		return int64(view.Totals.Ingresses["in"].Delivered), nil
	}}, err
}

func (b ingressBench) startDebezium(ctx context.Context, dir string) (changeReader, error) {
	_, port, _ := net.SplitHostPort(b.database.Address)
	b.debezium.options = []string{"-Dport=" + port, "-Ddir=" + dir}
	p, err := b.debezium.start(ctx, assignment{dir: dir})
	return changeReader{p, func() (int64, error) {
		text, err := os.ReadFile(filepath.Join(dir, "count"))
		if errors.Is(err, fs.ErrNotExist) {
			return 0, nil
		} else if err != nil {
			return 0, err
		}
		return strconv.ParseInt(string(text), 10, 64)
	}}, err
}

// afterSnapshot starts a system on a new table, and calls measure after it has read the table's rows.
func (b ingressBench) afterSnapshot(ctx context.Context, start startReader, rows int64, measure func(changeReader) error) (err error) {
	dir, err := os.MkdirTemp(b.dir, "changes-")
	if err := errors.Join(err, b.exec(ctx, createPayments+insertPayments, 1, rows)); err != nil {
		return err
	}
	r, err := start(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.stop()) }()
	if err := r.await(ctx, rows); err != nil {
		return err
	}
	return measure(r)
}

func (b ingressBench) exec(ctx context.Context, format string, args ...any) error {
	_, err := b.database.Query(ctx, fmt.Sprintf(format, args...))
	return err
}

// throughput returns the changes per CPU-second for a backlog, after 2 equal passes have warmed the system up.
func (b ingressBench) throughput(ctx context.Context, start startReader) (rate float64, err error) {
	err = b.afterSnapshot(ctx, start, 1, func(r changeReader) error {
		for pass := int64(1); pass <= 3; pass++ {
			last := 1 + pass*b.records
			err := errors.Join(syscall.Kill(r.pid(), syscall.SIGSTOP), b.exec(ctx, changePayments, last-b.records+1, last, "i", "i + 4"))
			from, readErr := machine.Used(r.pid())
			if err := errors.Join(err, readErr, syscall.Kill(r.pid(), syscall.SIGCONT)); err != nil {
				return err
			}
			err = r.await(ctx, last)
			to, readErr := machine.Used(r.pid())
			if err := errors.Join(err, readErr); err != nil {
				return err
			}
			rate = float64(b.records) / (to.CPU - from.CPU)
			b.log.Info("read a backlog", "pass", pass, "changesPerCPUSecond", int(rate))
		}
		return nil
	})
	return rate, err
}

// memory returns the peak resident bytes of a new server that reads rows from a table, or from one transaction.
func (b ingressBench) memory(ctx context.Context, kind string, rows int64) (peak float64, err error) {
	existing := rows
	if kind == "transaction" {
		existing = 1
	}
	err = b.afterSnapshot(ctx, b.startWeir, existing, func(r changeReader) (err error) {
		if err := errors.Join(b.exec(ctx, insertPayments, existing+1, rows), r.await(ctx, rows)); err != nil {
			return err
		}
		peak, err = machine.PeakResident(r.pid())
		return err
	})
	return peak, err
}

func (r changeReader) await(ctx context.Context, want int64) error {
	for deadline := time.Now().Add(startLimit); ; {
		got, err := r.count()
		if err := errors.Join(err, r.ended()); err != nil || got == want {
			return err
		}
		if got > want || time.Now().After(deadline) {
			return fmt.Errorf("got %d events, want %d", got, want)
		}
		if err := pause(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
}
