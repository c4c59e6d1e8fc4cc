//go:build postgres

package cdc_test

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// shop is a cluster whose function keeps the history of each row, such as "r0u1".
type shop struct {
	*schema
	*runtimetest.Cluster
	t      *testing.T
	latest atomic.Value // the history that the function last stored
}

func newShop(db *schema) *shop {
	s, a := &shop{schema: db, Cluster: runtimetest.New(db.t, nil), t: db.t}, &adapters.Set{Log: env.Log, JobSecrets: env.Secret}
	s.Configure = func(c *taskmanager.Config) { c.Ingress = a.Ingress }
	s.ConfigureJobs = func(c *jobmanager.Config) {
		c.Check, c.Letters, c.NoBroker, c.AwaitInput, c.Reserver = a.Check, a.Letters, true, a.AwaitInput(), a.Reserver()
	}
	s.Log, s.Modules["shop"] = io.Discard, runtimetest.Module{{Type: "shop/row", States: []string{"history"}, Run: func(c *runtimetest.Call) error {
		var event struct {
			Op    string
			After struct{ V int }
		}
		err := json.Unmarshal(c.Value, &event)
		history := fmt.Sprint(string(c.States[0]), event.Op, event.After.V)
		c.Set(0, []byte(history))
		s.latest.Store(history)
		return err
	}}}
	s.Start()
	s.Ready()
	return s
}

func (s *shop) must(_ any, err error) { s.t.Helper(); must(s.t, err) }

func (s *shop) spec(settings, fields string) *functions.Job {
	job := s.job(settings, fields)
	job.Modules[0].Digest = "shop"
	must(s.t, job.Bind([]*functions.Description{s.Modules["shop"].Description()}))
	return job
}

func (s *shop) awaitHistory(want string) {
	s.t.Helper()
	await(s.t, "the history "+want, func() bool { return s.latest.Load() == want })
}

func (s *shop) update(history string) {
	s.t.Helper()
	s.query("UPDATE t SET v = v + 1")
	s.awaitHistory(history)
}

// awaitView waits until the JSON of a job's view contains a text.
func (s *shop) awaitView(job, text string) {
	s.t.Helper()
	await(s.t, text, func() bool {
		view, _ := s.Jobs.Job(s.t.Context(), job)
		shown, _ := json.Marshal(view)
		return strings.Contains(string(shown), text)
	})
}

func (s *shop) awaitSlots(n int) {
	s.t.Helper()
	s.awaitTrue(fmt.Sprintf("SELECT count(*) = %[1]d AND (SELECT count(*) = %[1]d FROM pg_publication WHERE pubname LIKE 'weir_MINE%%')", n) + mySlots)
}

// awaitAdvance writes unrelated WAL, and waits until the slot has passed it.
func (s *shop) awaitAdvance(bytes int) {
	s.t.Helper()
	lsn := s.query(fmt.Sprintf("SELECT pg_current_wal_insert_lsn() + %[1]d / 2; SELECT pg_logical_emit_message(true, '', repeat('x', %[1]d))", bytes))[0]
	s.awaitTrue("SELECT confirmed_flush_lsn >= '" + lsn + "'" + mySlots)
}

func (s *shop) delete() {
	s.t.Helper()
	s.must(s.Jobs.Stop(s.t.Context(), s.name))
	must(s.t, s.Jobs.Delete(s.t.Context(), s.name))
}

func TestSlotLivesAsLongAsItsIngress(t *testing.T) {
	t.Parallel()
	s := newShop(newSchema(t, oneRow))
	s.Deploy(s.spec("parallelism: 1", "table: t"))
	s.awaitHistory("r0")
	s.awaitAdvance(10)
	s.update("r0u1")
	s.Crash()
	s.Start()
	s.update("r0u1u2")
	s.must(s.Jobs.Scale(t.Context(), s.name, 4, jobmanager.DeployOptions{}))
	s.update("r0u1u2u3")

	alias := s.spec("", "table: t, key: value.after.id")
	values := alias.Ingresses[0].Settings.Values
	values["url"] = strings.Replace(values["url"], "127.0.0.1", "localhost", 1)
	s.Deploy(alias)
	s.update("r0u1u2u3u4")
	s.must(s.Jobs.Stop(t.Context(), s.name))
	s.awaitView(s.name, "grows until you run or delete the job")
	s.awaitView(s.name, `"retained":[{"ingress":"in","holder":"replication slot weir_`)
	s.awaitSlots(1)

	s.Deploy(s.spec("", ""))
	s.awaitSlots(0)
}

func TestJobsOfOneNameHaveTheirOwnSlots(t *testing.T) {
	t.Parallel()
	db := newSchema(t, oneRow)
	s, otherCluster := newShop(db), newShop(db)
	for _, cluster := range []*shop{s, otherCluster} {
		cluster.Deploy(s.spec("", "table: t"))
		cluster.awaitHistory("r0")
	}
	s.awaitSlots(2)
	otherCluster.delete()
	s.awaitSlots(1)
	s.update("r0u1")

	// The release fails, and then a new job replaces the tombstone.
	s.query("ALTER ROLE MINE CONNECTION LIMIT 0")
	s.delete()
	s.Deploy(s.spec("", "table: t"))
	s.awaitView(s.name, "source-not-released")
	s.Crash()
	s.query("ALTER ROLE MINE CONNECTION LIMIT -1")
	s.Start()
	s.awaitHistory("r1")
	s.awaitSlots(1)
	s.update("r1u2")
}

func TestSavepointContinuesWhileItsSlotHasTheChanges(t *testing.T) {
	t.Parallel()
	s := newShop(newSchema(t, oneRow))
	s.Deploy(s.spec("", "table: t"))
	s.awaitHistory("r0")
	s.must(s.Jobs.StopWithSavepoint(t.Context(), s.name, "saved"))
	s.query("UPDATE t SET v = 1")
	_, err := s.Jobs.Deploy(t.Context(), s.spec("name: MINE-fork", "table: t"), jobmanager.DeployOptions{Savepoint: "saved"})
	wantError(t, err, "deploy to another namespace")
	fork := s.spec("name: MINE-fork, namespace: trial", "table: t")
	s.must(s.Jobs.Deploy(t.Context(), fork, jobmanager.DeployOptions{Savepoint: "saved"}))
	s.awaitHistory("r0u1")
	s.update("r0u1u2")
	must(t, s.Jobs.Delete(t.Context(), s.name))
	s.awaitSlots(1)
	s.update("r0u1u2u3")

	s.must(s.Jobs.Deploy(t.Context(), s.spec("", "table: t"), jobmanager.DeployOptions{Savepoint: "saved"}))
	s.awaitView(s.name, `"state":"failed"`)
	s.awaitView(s.name, "--snapshot in=2")
	s.Deploy(s.spec("", "table: t, snapshot: 2"))
	s.awaitHistory("r0r3")
}

func TestSleepingJobWakesForChangesAndToAdvanceItsSlot(t *testing.T) {
	t.Parallel()
	s := newShop(newSchema(t, oneRow))
	s.Deploy(s.spec("autoscale: {min: 0, max: 1, idleAfter: 1s}", "table: t"))
	s.awaitHistory("r0")
	s.awaitView(s.name, `"state":"sleeping"`)
	s.awaitAdvance(2 << 20)
	s.awaitView(s.name, `"state":"sleeping"`)
	s.update("r0u1")
}

func TestStoppedJobUnpublishesATableThatLosesItsKey(t *testing.T) {
	t.Parallel()
	s := newShop(newSchema(t, oneRow+"CREATE TABLE u (id int PRIMARY KEY)"))
	s.Deploy(s.spec("", "tables: [t, u]"))
	s.awaitHistory("r0")
	s.must(s.Jobs.Stop(t.Context(), s.name))
	s.query(`ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t RENAME TO "Old.t"`)
	s.awaitTrue("SELECT array_agg(tablename) = '{u}' FROM pg_publication_tables WHERE schemaname = 'MINE'")
	s.query(`UPDATE "Old.t" SET v = 1`)
}
