//go:build postgres

package cdc_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const bankJob = `kind: weir.v1/job
spec: {name: MINE, parallelism: 2}
---
kind: weir.v1/module
spec: {file: bank.wasm}
---
kind: weir.v1/postgres-ingress
spec: {id: in, url: "postgres://postgres@%s/postgres", table: MINE.accounts, targets: [bank/account]}
`

// bankScript uses few accounts, so that a snapshot is quick.
const bankScript = `\set aid random(1, 300)
\set closed random(1, 900)
\set delta random(1, 5000)
BEGIN;
INSERT INTO MINE.accounts AS a VALUES (:aid, :aid % 4 + 1, :delta) ON CONFLICT (aid) DO UPDATE SET abalance = a.abalance + :delta;
DELETE FROM MINE.accounts WHERE aid IN (SELECT aid FROM MINE.accounts WHERE aid = :closed FOR UPDATE SKIP LOCKED);
END;
`

// bank is the real binary, reading a pair of servers under pgbench.
type bank struct {
	*pair
	weir   *binary.Server
	random *rand.Rand
}

func (b *bank) run(args ...string) string {
	b.t.Helper()
	out, err := b.weir.Command(b.t.Context(), b.t.TempDir(), args...)
	must(b.t, err)
	return out
}

func (b *bank) pgbench(limit ...string) []string {
	return append(limit, "-n", "-c2", "-fbank.sql", fmt.Sprint("--random-seed=", b.random.Uint32()))
}

func (b *bank) work() {
	if out, err := b.server.Pgbench(b.pgbench(fmt.Sprint("-t", 20+b.random.IntN(100)))...).CombinedOutput(); err != nil {
		b.t.Fatalf("pgbench: %v: %s", err, out)
	}
}

func (b *bank) underLoad(fault func()) {
	load := b.server.Pgbench(b.pgbench("-T600", "-R300")...)
	must(b.t, load.Start())
	defer func() { load.Process.Kill(); load.Wait() }()
	b.work()
	fault()
}

// awaitEqual waits until a function's balances are those of a query, times a factor.
func (b *bank) awaitEqual(function, key string, factor int) {
	b.t.Helper()
	await(b.t, "the source's rows in "+function, func() bool {
		want := b.query(fmt.Sprintf("SELECT string_agg(k || '=' || v, ',' ORDER BY k::text) FROM (SELECT %s k, sum(abalance) * %d v FROM accounts GROUP BY 1) s", key, factor))[0]
		must(b.t, b.weir.WaitJob(b.t.Context(), b.name, func(v *jobmanager.JobView) bool { return v.Totals != nil }))
		return strings.Contains(b.run("sql", b.name, "-o", "json", `SELECT group_concat(key || '=' || balance, ',' ORDER BY key) FROM "`+function+`"`), `"`+want+`"`)
	})
}

func (b *bank) workAndCompare() {
	b.t.Helper()
	b.work()
	b.awaitEqual("bank/account", "aid", 1)
	b.awaitEqual("bank/branch", "bid", 1)
}

// remedy waits for the job to fail, and runs the command with a flag that its error offers.
func (b *bank) remedy(flag string) {
	b.t.Helper()
	var view jobmanager.JobView
	await(b.t, "the job to fail", func() bool {
		must(b.t, b.weir.Get(b.t.Context(), "/v1/jobs/"+b.name, &view))
		return view.State == jobmanager.Failed
	})
	b.t.Log(view.Error)
	b.run(strings.Fields(regexp.MustCompile(`restart \S+ ` + flag + ` [\w=-]+`).FindString(view.Error))...)
}

// addStandby lets PostgreSQL synchronize the slot, if it can.
func (b *bank) addStandby() {
	b.pair.addStandby()
	if b.query("SHOW server_version_num")[0] < "17" {
		return
	}
	standby := b.onStandby()
	must(b.t, b.standby.Shutdown())
	copies, _ := filepath.Glob(filepath.Join(b.standby.Dir, "pg_replslot", "weir_*"))
	for _, dir := range copies {
		must(b.t, os.RemoveAll(dir))
	}
	must(b.t, b.standby.Restart(b.t.Context()))
	_, err := b.standby.Query(b.t.Context(), "ALTER SYSTEM SET sync_replication_slots = on")
	must(b.t, err)
	standby.query("SELECT pg_reload_conf()")
	await(b.t, "the standby's slot", func() bool {
		b.query("SELECT pg_log_standby_snapshot()")
		b.work()
		return len(standby.query("SELECT 1"+mySlots)) > 0
	})
}

func (b *bank) loseCommits(replace func()) {
	b.addStandby()
	must(b.t, b.standby.Shutdown())
	b.workAndCompare()
	b.underLoad(func() { must(b.t, b.weir.Kill()); replace() })
	b.work()
	b.work()
	must(b.t, b.weir.Restart(b.t.Context()))
	b.remedy("--rebuild")
}

// SEED selects the order of the faults and the transactions.
func TestJobEqualsItsSourceOrOffersARemedy(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	must(t, err)
	ctx, dir := t.Context(), t.TempDir()
	b := &bank{random: rand.New(rand.NewPCG(seed, 0))}
	b.pair = newPair(t, "CREATE TABLE accounts (aid int PRIMARY KEY, bid int, abalance int); ALTER TABLE accounts REPLICA IDENTITY FULL")
	must(t, b.server.WriteFile("bank.sql", b.expand(bankScript)))
	must(t, os.WriteFile(filepath.Join(dir, "module.yaml"), fmt.Appendf(nil, b.expand(bankJob), b.hosts), 0o600))
	must(t, guest.Build(ctx, filepath.Join(dir, "bank.wasm"), "./testdata/bank"))
	path, err := binary.Find()
	must(t, err)
	b.weir, err = binary.Start(ctx, binary.Config{Path: path, Data: t.TempDir(), Log: t.Output()})
	must(t, err)
	defer b.weir.Kill()
	b.underLoad(func() { must(t, b.weir.Deploy(ctx, dir, b.name)) })
	b.workAndCompare()
	faults := []func(){
		func() { b.addStandby(); b.workAndCompare(); b.underLoad(b.switchOver) },
		func() { b.loseCommits(b.failOver) },
		func() { b.loseCommits(b.restore) },
		func() { b.underLoad(func() { must(t, b.weir.Kill()); must(t, b.weir.Restart(ctx)) }) },
		func() { b.underLoad(func() { must(t, b.server.Kill()); must(t, b.server.Restart(ctx)) }) },
		func() { b.underLoad(func() { b.query("ALTER TABLE accounts ADD note int") }) },
		func() { b.query("TRUNCATE accounts"); b.remedy("--rebuild") },
	}
	for _, i := range b.random.Perm(len(faults)) {
		t.Log("fault", i)
		faults[i]()
		b.workAndCompare()
	}

	b.query("CREATE TEMP TABLE kept AS TABLE accounts; TRUNCATE accounts; INSERT INTO accounts TABLE kept")
	for flags, refusal := range map[string]string{"--rebuild": "add --yes", "--snapshot=out=2": "no PostgreSQL ingress", "--snapshot=in=0": "higher number"} {
		_, err := b.weir.Command(ctx, dir, "restart", b.name, flags)
		wantError(t, err, refusal)
	}
	must(t, b.server.Shutdown())
	_, err = b.weir.Command(ctx, dir, "restart", b.name, "--rebuild", "--yes")
	wantError(t, err, "nothing was deleted")
	must(t, b.server.Restart(ctx))
	b.remedy("--snapshot")
	b.awaitEqual("bank/branch", "bid", 2) // the state is kept, and the rows repeat
	b.run("restart", b.name, "--rebuild", "--yes")
	b.workAndCompare()
}
