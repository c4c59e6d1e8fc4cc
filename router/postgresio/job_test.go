//go:build postgres

package postgresio_test

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// shop is a cluster whose function writes each message as a row.
type shop struct {
	*schema
	*runtimetest.Cluster
	t *testing.T
}

func newShop(t *testing.T, ddl string, a *adapters.Set) *shop {
	s := &shop{newSchema(t, ddl), runtimetest.New(t, nil), t}
	a.Log, a.JobSecrets = env.Log, env.Secret
	s.Configure = func(c *taskmanager.Config) {
		c.Ingress, c.Egress, c.Watch, c.Reach = a.Ingress, a.Egress, a.Watch, a.Reach
	}
	s.ConfigureJobs = func(c *jobmanager.Config) {
		c.Check, c.Letters, c.NoBroker = a.Check, a.Letters, a.Broker.Address == ""
	}
	s.Log, s.Modules["shop"] = io.Discard, runtimetest.Module{{Type: "shop/order", Run: func(c *runtimetest.Call) error {
		c.Put("out", c.Key, c.Value)
		return nil
	}}, {Type: "shop/rows", Run: func(c *runtimetest.Call) error {
		for r := range router.EgressRecords(outbox(split(string(c.Value))...)[0]) {
			c.Effect(abi.Op{Kind: abi.Egress, Target: r.Topic, Key: r.Key, Value: r.Value, NoValue: r.Value == nil})
		}
		return nil
	}}, {Type: "shop/copy", Run: copyRow}}
	s.Start()
	s.Ready()
	return s
}

func (s *shop) must(_ any, err error) { s.t.Helper(); must(s.t, err) }

func (s *shop) spec(fields, more string) *functions.Job {
	job := s.job(s.document("out", "t", fields) + more)
	job.Modules[0].Digest = "shop"
	must(s.t, job.Bind([]*functions.Description{s.Modules["shop"].Description()}))
	return job
}

func (s *shop) awaitState(state string) (view jobmanager.JobView) {
	s.t.Helper()
	await(s.t, state, func() bool {
		view, _ = s.Jobs.Job(s.t.Context(), "shop")
		return strings.EqualFold(string(view.State), state)
	})
	return view
}

func TestLostCommitsFailTheJobUntilTheyAreAccepted(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (n int)", &adapters.Set{})
	other := s.document("other", "t", "") // which needs no acceptLoss of its own
	s.Deploy(s.spec("", other))
	// Only the last commit is lost, and no checkpoint follows it. Then all markers are lost.
	for _, loss := range []string{"UPDATE weir_markers SET epoch = 0", "DROP TABLE weir_markers"} {
		epoch := s.Call("shop/order", "k", `{"n":1}`).Epoch
		await(t, "a manifest without the outbox", func() bool { return s.awaitState("running").Checkpoint > epoch })
		s.Crash()
		s.query("TRUNCATE t;" + loss)
		s.Start()
		cause := s.awaitState("failed").Error
		if !strings.Contains(cause, "the database has lost commits") {
			t.Fatal(cause)
		}
		s.Deploy(s.spec(regexp.MustCompile(`acceptLoss: [\w-]+`).FindString(cause), other))
		s.awaitState("running")
	}
	s.Call("shop/order", "k", `{"n":2}`)
	s.awaitTrue("SELECT sum(n) = 2 FROM t")
}

func TestSavepointDoesNotHideLostCommits(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (n int)", &adapters.Set{})
	s.Deploy(s.spec("", ""))
	s.Call("shop/order", "k", `{"n":1}`)
	s.must(s.Jobs.StopWithSavepoint(t.Context(), "shop", "last"))
	must(t, s.Jobs.Delete(t.Context(), "shop"))
	s.query("TRUNCATE t; UPDATE weir_markers SET epoch = 0")
	from := jobmanager.DeployOptions{Savepoint: "last"}
	_, err := s.Jobs.Deploy(t.Context(), s.spec("", ""), from)
	wantError(t, err, "the database has lost commits")
	s.must(s.Jobs.Deploy(t.Context(), s.spec(regexp.MustCompile(`acceptLoss: [\w-]+`).FindString(err.Error()), ""), from))
	s.Call("shop/order", "k", `{"n":2}`)
	s.Deploy(s.spec("", ""))
	s.awaitState("running")
	s.want("TABLE t", "2")
}

func TestChangedEgressesDoNotHideLostCommits(t *testing.T) {
	t.Parallel()
	for _, change := range []string{"carrier", "address", "savepoint", "database"} {
		t.Run(change, func(t *testing.T) {
			s := newShop(t, "CREATE TABLE t (n int)", &adapters.Set{})
			carrier := newSchema(t, "CREATE TABLE t (n int)") // which has the markers that move
			job := s.spec("", carrier.document("first", "t", ""))
			slices.Reverse(job.Egresses)
			s.Deploy(job)
			s.Call("shop/order", "k", `{"n":1}`)
			s.must(s.Jobs.StopWithSavepoint(t.Context(), "shop", "last"))
			carrier.query("UPDATE weir_markers SET epoch = 0")
			var options jobmanager.DeployOptions
			switch change {
			case "address":
				s.url = bouncer.URL()
			case "savepoint":
				must(t, s.Jobs.Delete(t.Context(), "shop"))
				options.Savepoint = "last"
			case "database": // another one has no markers of the job
				s.url = bouncer.URL()
				s.query("DROP TABLE weir_markers, " + carrier.name + ".weir_markers")
			}
			_, err := s.Jobs.Deploy(t.Context(), s.spec("", ""), options)
			if change != "database" {
				wantError(t, err, "the database has lost commits")
				wantError(t, err, "/postgres")
				_, err = s.Jobs.Deploy(t.Context(), s.spec(regexp.MustCompile(`acceptLoss: [\w-]+`).FindString(err.Error()), ""), options)
			}
			must(t, err)
			s.Call("shop/order", "k", `{"n":2}`)
			s.awaitTrue("SELECT max(n) = 2 FROM t")
		})
	}
}

func TestScalingDownDoesNotHideLostCommits(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (n int)", &adapters.Set{})
	s.Deploy(s.spec("", ""))
	s.Call("shop/order", "k", `{"n":1}`)
	s.query("DELETE FROM weir_markers WHERE lane LIKE '%-1'")
	job := s.spec("", "")
	job.Parallelism = 1
	_, err := s.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
	wantError(t, err, "the database has lost commits")
}

func TestRecreatedJobHasItsOwnMarkers(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (n int)", &adapters.Set{})
	s.Deploy(s.spec("", ""))
	s.must(s.Jobs.CreateSavepoint(t.Context(), "shop", "old"))
	for _, savepoint := range []string{"old", "", ""} {
		s.Call("shop/order", "k", `{"n":1}`)
		s.must(s.Jobs.Stop(t.Context(), "shop"))
		must(t, s.Jobs.Delete(t.Context(), "shop"))
		s.must(s.Jobs.Deploy(t.Context(), s.spec("", ""), jobmanager.DeployOptions{Savepoint: savepoint}))
	}
	s.want("TABLE t", "1", "1", "1")
}

func TestShadowWritesNothing(t *testing.T) {
	t.Parallel()
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"})
	must(t, err)
	t.Cleanup(broker.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address()), kgo.DefaultProduceTopic("in"))
	must(t, err)
	defer client.Close()
	a := &adapters.Set{Embedded: true}
	a.Broker.Address = broker.Address()
	s := newShop(t, "CREATE TABLE t (n int)", a)
	const in = "---\nkind: io.statefun.kafka.v1/ingress\nspec: {id: shop/in, address: embedded, startupPosition: {type: earliest}, topics: [{topic: in, create: 1, valueType: shop/row, targets: [shop/order]}]}"
	s.Deploy(s.spec("", in))
	// A shadow needs committed offsets.
	must(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord("k", `{"n":0}`)).FirstErr())
	s.awaitTrue("SELECT count(*) > 0 FROM t")
	s.must(s.Jobs.StartShadow(t.Context(), s.spec("round: true", in)))
	must(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord("k", `{"n":1}`)).FirstErr())
	s.awaitTrue("SELECT count(*) > 1 FROM t")
	await(t, "the shadow to replay the record", func() bool {
		view, err := s.Jobs.Shadow(t.Context(), "shop")
		if must(t, err); view.Comparison != nil && view.Comparison.Offsets > 0 {
			return true
		}
		if view.State != jobmanager.ShadowRunning {
			s.must(s.Jobs.CompareShadow(t.Context(), "shop"))
		}
		return false
	})
	s.want("TABLE t; SELECT count(*) FROM weir_markers", "0", "1", "2")
}

func TestStopWithSavepointKeepsTheLastRefusal(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE t (n int)", &adapters.Set{})
	s.Deploy(s.spec("", ""))
	s.query("ALTER TABLE t RENAME TO away")
	s.Call("shop/order", "k", `{"n":"x"}`)
	before, stopped := s.awaitState("running").Checkpoint, make(chan error, 1)
	go func() { _, err := s.Jobs.StopWithSavepoint(t.Context(), "shop", "last"); stopped <- err }()
	await(t, "the stop's first checkpoint", func() bool { return s.awaitState("running").Checkpoint > before })
	s.query("ALTER TABLE away RENAME TO t")
	must(t, <-stopped)
	s.want("TABLE weir_refusals")
	must(t, s.Jobs.Delete(t.Context(), "shop"))
	s.must(s.Jobs.Deploy(t.Context(), s.spec("", ""), jobmanager.DeployOptions{Savepoint: "last"}))
	if view := s.awaitState("running"); view.DeadLetters != 1 {
		t.Errorf("the savepoint has %d dead letters", view.DeadLetters)
	}
}

func TestBoundedJobCountsAndRedrivesItsLastRefusals(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{"", "delivery: at-least-once", "kafka"} {
		t.Run(fields, func(t *testing.T) {
			t.Parallel()
			a, path := &adapters.Set{}, filepath.Join(t.TempDir(), "in.jsonl")
			if a.Config.AnyInputFile = true; fields == "kafka" {
				broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"})
				must(t, err)
				t.Cleanup(broker.Close)
				fields, a.Broker.Address, a.Embedded = "", broker.Address(), true
			}
			must(t, os.WriteFile(path, []byte("{\"k\":\"a\"}\n{\"k\":\"b\",\"n\":1}\n"), 0o600))
			s := newShop(t, "CREATE TABLE t (k text)", a)
			s.must(s.Jobs.Deploy(t.Context(), s.spec(fields, "---\nkind: weir.v1/file\nspec: {id: in, key: value.k, targets: [shop/order], path: '"+path+"'}"), jobmanager.DeployOptions{}))
			if view := s.awaitState("finished"); view.DeadLetters != 1 {
				t.Fatalf("finished with %d dead letters", view.DeadLetters)
			}
			s.query("ALTER TABLE t ADD n int")
			for _, want := range []int{1, 0} {
				if done, err := s.Jobs.Redrive(t.Context(), "shop", nil); err != nil || done.Rewritten != want {
					t.Fatalf("got %+v, %v, want %d rewritten", done, err, want)
				}
			}
			if view := s.awaitState("finished"); view.DeadLetters != 0 {
				t.Errorf("%d dead letters remain", view.DeadLetters)
			}
			s.want("TABLE t ORDER BY k; TABLE weir_refusals", "a|NULL", "b|1")
		})
	}
}
