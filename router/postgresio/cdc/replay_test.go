//go:build postgres

package cdc_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const ledgerSource = `import * as weir from "@weir/sdk";
const balance = weir.value("balance", weir.int), version = weir.value("version", weir.int);
weir.handle("bank/account", { input: weir.int }, (c, cents) => {
  balance.set(c, (balance.get(c) ?? 0) + %d * cents);
  version.set(c, (version.get(c) ?? 0) + 1);
  c.emit("balances", c.key, { cents: balance.get(c), version: version.get(c) });
  c.emit("entries", c.key, { cents });
});
weir.handle("bank/row", { input: weir.json<any>() }, (c, e) => c.send("bank/account", "ann", (e.after?.v ?? 0) - (e.before?.v ?? 0)));
`

const ledgerJob = `kind: weir.v1/job
spec: {name: MINE, parallelism: 2, state: {backend: %s}, restorePoints: {keepInput: true}}
---
kind: weir.v1/module
spec: {file: bank.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: bank/deposits, address: embedded, startupPosition: {type: earliest}, topics: [{topic: deposits, targets: [bank/account]}]}
---
kind: weir.v1/postgres-ingress
spec: {id: in, url: %[2]q, table: MINE.t, targets: [bank/row]}
---
kind: weir.v1/postgres-egress
spec: {id: balances, url: %[2]q, table: MINE.balances, versionColumn: version}
---
kind: weir.v1/postgres-egress
spec: {id: entries, url: %[2]q, table: MINE.entries}
`

func TestReplayInMemory(t *testing.T) { undoBadVersion(t, "memory") }

func TestReplayOnDiskAndKafkaStorage(t *testing.T) {
	undoBadVersion(t, "disk", "WEIR_CHECKPOINT_STORAGE=kafka://checkpoints", "WEIR_CHECKPOINT_TOPIC_ALLOW=min.insync.replicas")
}

func TestReplayOnRedis(t *testing.T) {
	redis, err := redisserver.Start(t.Context(), t.TempDir())
	must(t, err)
	defer redis.Stop()
	undoBadVersion(t, "redis", "WEIR_REDIS="+redis.Address)
}

// undoBadVersion feeds one account from requests, a topic and a table.
func undoBadVersion(t *testing.T, backend string, env ...string) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	db := newSchema(t, `CREATE TABLE t (id int PRIMARY KEY, v int); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 1000);
		CREATE TABLE balances (id text PRIMARY KEY, cents int, version int); CREATE TABLE entries (cents int)`)
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "deposits"))
	must(t, err)
	defer broker.Close()
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("deposits"))
	must(t, err)
	defer producer.Close()
	path, err := binary.Find()
	must(t, err)
	weir, err := binary.Start(ctx, binary.Config{Path: path, Data: t.TempDir(), Kafka: broker.ListenAddrs()[0], Env: env, Log: t.Output()})
	must(t, err)
	defer weir.Kill()
	run := func(command string, wanted ...string) {
		t.Helper()
		out, err := weir.Command(ctx, dir, strings.Fields(db.expand(command))...)
		must(t, err)
		t.Log(out)
		for _, text := range wanted {
			wantError(t, errors.New(out), text)
		}
	}
	deploy := func(factor int) {
		must(t, os.WriteFile(filepath.Join(dir, "main.ts"), fmt.Appendf(nil, ledgerSource, factor), 0o600))
		run("deploy")
	}
	expect := func(cents, entries int) {
		t.Helper()
		db.awaitTrue(fmt.Sprintf("SELECT coalesce(sum(cents), 0) = %d AND (SELECT count(*) = %d FROM entries) FROM balances", cents, entries))
	}
	deposit := func() {
		_, err := weir.Invoke(ctx, "bank/account", "ann", []byte("1"+strings.Repeat(" ", 70_000))) // too large for a manifest
		must(t, errors.Join(err, producer.ProduceSync(ctx, kgo.KeyStringRecord("ann", "10")).FirstErr()))
		db.query("UPDATE t SET v = v + 100")
	}
	run("new bank --lang typescript")
	dir = filepath.Join(dir, "bank")
	must(t, os.WriteFile(filepath.Join(dir, "module.yaml"), fmt.Appendf(nil, db.expand(ledgerJob), backend, server.URL()), 0o600))
	deploy(1)
	expect(1000, 1)
	deploy(-1)
	deposit()
	deposit()
	expect(778, 7)
	run("rollback MINE --with-state", "2 requests to bank/account", "2 records from in", "rows of balances", "the output to entries stays", "--ignore-versions")
	run("rollback MINE --with-state --yes --repeated-output skip")
	must(t, errors.Join(weir.Kill(), weir.Restart(ctx), weir.WaitRunning(ctx, db.name)))
	deposit()
	expect(1333, 10)
	deploy(2)
	run("restore-points list MINE")
	var list jobmanager.RestorePointList
	must(t, weir.Get(ctx, "/v1/jobs/"+db.name+"/restore-points", &list))
	run(fmt.Sprint("restore MINE --yes --keep-code --repeated-output publish --skip-handler bank/account --ignore-versions --at ", list.Points[0].Checkpoint), "3 inputs")
	expect(1660, 16)
	deposit()
	expect(1882, 19)
	abandoned := list.Points[slices.IndexFunc(list.Points, func(p jobmanager.RestorePoint) bool { return p.Reason == "restore" })]
	undo := fmt.Sprint("restore MINE --repeated-output skip --skipped-before skip --at ", abandoned.Checkpoint)
	run(undo, "--accept-stale-rows: the restore to point", "has rewritten rows of balances")
	run(undo + " --accept-stale-rows --yes")
}
