package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	_ "modernc.org/sqlite" // the baseline

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	sqlGuest   = "sql.wasm"
	sqlShops   = 1000 // as in the guest
	sqlScans   = 3
	sqlLookups = 31
	// groupByShop reduces its groups to one value that depends on all of them.
	groupByShop = `SELECT count(*) || ' ' || sum(n) || ' ' || sum(total)
		FROM (SELECT shop, count(*) AS n, sum(amount) AS total FROM "bench/order" GROUP BY shop)`
)

func groupedShops(keys int64) string {
	return fmt.Sprint(min(keys, sqlShops), keys, keys*(keys-1)/2)
}

// sqlFigures are median milliseconds and peak resident bytes.
type sqlFigures struct{ groupBy, running, stopped, server, engine float64 }

// sqlQueries measures queries over -keys keys and over ten times as many.
func (b *bench) sqlQueries(ctx context.Context) error {
	if err := guest.Build(ctx, filepath.Join(b.dir, sqlGuest), "./tools/internal/bench/guest/sql"); err != nil {
		return err
	}
	plain, err := plainGroupBy(ctx, b.keys)
	if err != nil {
		return err
	}
	b.add(fmt.Sprintf("sql: %d keys, GROUP BY on SQLite's own table in memory", b.keys), plain, "ms", "")
	var all []sqlFigures
	for _, keys := range []int64{b.keys, 10 * b.keys} {
		f, err := b.sqlOver(ctx, keys)
		if err != nil {
			return err
		}
		all = append(all, f)
		prefix := fmt.Sprintf("sql: %d keys, ", keys)
		b.add(prefix+"GROUP BY", f.groupBy, "ms", "")
		b.add(prefix+"GROUP BY, peak memory of the server", f.server/1e6, "MB", "")
		b.add(prefix+"GROUP BY, peak memory of the engine", f.engine/1e6, "MB", "")
		b.add(prefix+"query by key, running job", f.running, "ms", "")
		b.add(prefix+"query by key, stopped job", f.stopped, "ms", "")
	}
	b.add("sql: GROUP BY against SQLite's own table", all[0].groupBy/plain, "", "<= 3")
	b.add("sql: ten times the keys, GROUP BY", all[1].groupBy/all[0].groupBy, "", "<= 12")
	b.add("sql: ten times the keys, query by key, running job", all[1].running/all[0].running, "", "<= 1.2")
	b.add("sql: ten times the keys, query by key, stopped job", all[1].stopped/all[0].stopped, "", "<= 1.2")
	return nil
}

func (b *bench) sqlOver(ctx context.Context, keys int64) (f sqlFigures, err error) {
	j := job{name: fmt.Sprint("sql-", keys), parallelism: 1, interval: "auto", guest: sqlGuest}
	s, err := b.server(ctx, j.name)
	if err != nil {
		return f, err
	}
	defer b.end(s)
	api := apiclient.New(s.URL)
	query := func(text, want string) error {
		var result jobmanager.SQLResult
		err := api.Post(ctx, apiclient.Path("v1", "jobs", j.name, "sql"), deploy.SQLRequest{Query: text}, &result)
		if err == nil && string(result.Rows) != "[["+want+"]]" {
			err = fmt.Errorf("%s returned %s, want %s", text, result.Rows, want)
		}
		return err
	}
	lookUp := func(i int) error {
		key := fmt.Sprint(keys / sqlLookups * int64(i))
		return query(`SELECT amount FROM "bench/order" WHERE key = '`+key+"'", key)
	}
	if err := b.deploy(ctx, s, j); err != nil {
		return f, err
	}
	if err := api.Post(ctx, j.path("fill", "all"), keys, nil); err != nil {
		return f, err
	}
	if err := apiclient.Poll(ctx, 10*time.Minute, time.Second, func() (bool, error) { return lookUp(0) == nil, nil }); err != nil {
		return f, errors.Join(err, lookUp(0))
	}
	if f.running, err = medianMillis(sqlLookups, lookUp); err != nil {
		return f, err
	}
	// After a restart, the server's peak memory no longer includes the tasks' state.
	if err := errors.Join(api.Post(ctx, apiclient.JobAction(j.name, "stop"), nil, nil), s.Stop(), s.Restart(ctx)); err != nil {
		return f, err
	}
	api = apiclient.New(s.URL)
	peak := watchChildren(s)
	f.groupBy, err = medianMillis(sqlScans, func(int) error { return query(groupByShop, strconv.Quote(groupedShops(keys))) })
	if f.engine = peak(); err != nil {
		return f, err
	}
	if f.server, err = machine.PeakResident(s.PID()); err != nil {
		return f, err
	}
	f.stopped, err = medianMillis(sqlLookups, lookUp)
	return f, err
}

func plainGroupBy(ctx context.Context, keys int64) (float64, error) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return 0, err
	}
	defer db.Close() // nothing is kept
	_, err = db.ExecContext(ctx, fmt.Sprintf(`CREATE TABLE "bench/order" (key TEXT, shop TEXT, amount INTEGER);
		WITH RECURSIVE r(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM r LIMIT %d)
		INSERT INTO "bench/order" SELECT n, 'shop-' || (n %% %d), n FROM r`, keys, sqlShops))
	if err != nil {
		return 0, err
	}
	return medianMillis(sqlScans, func(int) error {
		var got string
		if err := db.QueryRowContext(ctx, groupByShop).Scan(&got); err != nil || got == groupedShops(keys) {
			return err
		}
		return fmt.Errorf("the baseline returned %s, want %s", got, groupedShops(keys))
	})
}

func medianMillis(runs int, do func(run int) error) (float64, error) {
	millis := make([]float64, runs)
	for i := range millis {
		started := time.Now()
		if err := do(i); err != nil {
			return 0, err
		}
		millis[i] = time.Since(started).Seconds() * 1000
	}
	slices.Sort(millis)
	return millis[runs/2], nil
}

// watchChildren samples the peak memory of a server's child processes until stop is called. It ignores
// errors, because they exit at any time.
func watchChildren(s *binary.Server) (stop func() float64) {
	result := make(chan float64)
	go func() {
		for peak := 0.0; ; {
			select {
			case result <- peak:
				return
			case <-time.After(100 * time.Millisecond):
			}
			files, _ := filepath.Glob("/proc/[0-9]*/status")
			for _, file := range files {
				if status, _ := os.ReadFile(file); strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", s.PID())) {
					pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
					bytes, _ := machine.PeakResident(pid)
					peak = max(peak, bytes)
				}
			}
		}
	}()
	return func() float64 { return <-result }
}
