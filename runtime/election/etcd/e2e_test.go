//go:build e2e

package etcd_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/etcdserver"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/election/electiontest"
	"github.com/weir-run/weir/runtime/election/etcd"
)

const (
	// buildLimit covers a first build of etcd from its modules.
	buildLimit = 10 * time.Minute
	// standsBy is the variable that has this program stand for election in place of its tests: members of etcd, and the name.
	standsBy = "WEIR_TEST_STANDS_BY"
)

var server *etcdserver.Cluster // of all tests but one; each has an election of its own

func TestMain(m *testing.M) {
	if at := os.Getenv(standsBy); at != "" {
		standBy(at)
	}
	os.Exit(run(m))
}

// standBy says when this process is chosen, and leads until it is killed.
func standBy(at string) {
	members, name, _ := strings.Cut(at, " ")
	e, err := etcd.NewElector(etcd.Config{Endpoints: strings.Split(members, ","), Name: name, Log: newJournal().log()})
	if err != nil {
		panic(err)
	}
	if _, _, err := e.Campaign(context.Background()); err != nil {
		panic(err)
	}
	fmt.Println("chosen")
	select {}
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "weir-etcd-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir) // a temporary folder
	ctx, cancel := context.WithTimeout(context.Background(), buildLimit)
	defer cancel()
	if server, err = etcdserver.Start(ctx, dir, 3, nil); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = server.Stop() }() // it ends with this process anyway
	return m.Run()
}

var elections atomic.Int64

func newElection() etcd.Config {
	return etcd.Config{Endpoints: server.Addresses(), Name: fmt.Sprintf("weir-test-%d", elections.Add(1)), Process: "here:1"}
}

// leader is a process that was chosen.
type leader struct {
	lost   <-chan struct{}
	resign func()
}

func stand(t *testing.T, e *etcd.Elector) <-chan leader {
	chosen := make(chan leader, 1)
	go func() {
		lost, resign, err := e.Campaign(t.Context())
		if err != nil {
			t.Error(err)
		}
		chosen <- leader{lost, resign}
	}()
	return chosen
}

func TestEtcdIsAnElector(t *testing.T) {
	electiontest.Run(t, func(t *testing.T) election.Elector { return elector(t, newElection()) })
}

func TestALeaderThatIsKilledIsReplaced(t *testing.T) {
	config := newElection()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), standsBy+"="+strings.Join(config.Endpoints, ",")+" "+config.Name)
	says := newJournal()
	cmd.Stdout, cmd.Stderr = says, os.Stderr
	gone, err := child.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	says.await("chosen")
	next := stand(t, elector(t, config))
	if err := child.Kill(cmd, gone); err != nil {
		t.Fatal(err)
	}
	(<-next).resign()
}

func TestAnyMemberOfEtcdMayDie(t *testing.T) {
	e := elector(t, newElection())
	leads := <-stand(t, e)
	for _, n := range server.All() {
		next := stand(t, e)
		if err := server.Kill(n); err != nil {
			t.Fatal(err)
		}
		leads.resign()
		leads = <-next
		if err := server.Restart(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	leads.resign()
}

func TestALeaderOutlivesEtcd(t *testing.T) {
	config, hears := newElection(), newJournal()
	next := elector(t, config)
	config.Log = hears.log()
	leads := <-stand(t, elector(t, config))
	chosen := stand(t, next)
	if err := server.Kill(server.All()...); err != nil {
		t.Fatal(err)
	}
	silent := make(chan string, 1)
	go func() { silent <- hears.await("etcd is unreachable") }()
	select {
	case <-silent: // its lease would have run out
	case <-leads.lost:
		t.Fatal("who leads was told that another one may, which nobody can choose")
	}
	if err := server.Restart(t.Context(), server.All()...); err != nil {
		t.Fatal(err)
	}
	again := make(chan string, 1)
	go func() { again <- hears.await("still the leader") }()
	select {
	case <-again:
		leads.resign()
	case <-leads.lost: // this machine was too slow to renew the lease within its time
		t.Log("etcd was back for longer than the lease")
		leads.resign()
	}
	(<-chosen).resign()
}

func TestALeaderWhoseLeaseIsGoneIsTold(t *testing.T) {
	config := newElection()
	e := elector(t, config)
	leads := <-stand(t, e)
	chosen := stand(t, e)
	client, err := clientv3.New(clientv3.Config{Endpoints: config.Endpoints})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	oldest, err := client.Get(t.Context(), config.Name+"/", clientv3.WithFirstCreate()...)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(oldest.Kvs[0].Value); got != config.Process {
		t.Errorf("others see %q", got)
	}
	if _, err := client.Revoke(t.Context(), clientv3.LeaseID(oldest.Kvs[0].Lease)); err != nil {
		t.Fatal(err)
	}
	<-leads.lost
	(<-chosen).resign()
	leads.resign()
}

func TestEtcdIsReachedWithCertificatesAndAPassword(t *testing.T) {
	authority, err := kafkabroker.NewAuthority("etcd")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := authority.Issue(dir, "here"); err != nil {
		t.Fatal(err)
	}
	files := &functions.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	secured, err := etcdserver.Start(t.Context(), t.TempDir(), 1, files)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := secured.Stop(); err != nil {
			t.Error(err)
		}
	})
	addUser(t, secured.Addresses(), files, "weir", "correct horse", "weir-guarded/")

	config := etcd.Config{
		Endpoints: secured.Addresses(), Name: "weir-guarded", TLS: files, Username: "weir", Password: "${file:password}",
		Secrets: func(ref string) (string, error) {
			return strings.Replace(ref, "${file:password}", "correct horse", 1), nil
		},
	}
	(<-stand(t, elector(t, config))).resign()

	says := newJournal()
	config.Log, config.Secrets = says.log(), func(ref string) (string, error) {
		return strings.Replace(ref, "${file:password}", "battery staple", 1), nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	end := make(chan error, 1)
	refused := elector(t, config)
	go func() {
		_, _, err := refused.Campaign(ctx)
		end <- err
	}()
	if line := says.await("invalid user ID or password"); !strings.Contains(line, "leader election is waiting for etcd") || strings.Contains(line, "staple") {
		t.Errorf("a wrong password is said as %s", line)
	}
	cancel()
	if err := <-end; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// addUser has etcd want passwords, and lets one user do what an election takes with the keys of one prefix.
func addUser(t *testing.T, members []string, files *functions.TLS, name, password, prefix string) {
	t.Helper()
	trusted, err := certs.Open(files, slog.New(slog.NewTextHandler(t.Output(), nil)))
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: members, TLS: trusted.Client()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := t.Context()
	steps := []func() error{
		func() error { _, err := client.UserAdd(ctx, "root", password); return err },
		func() error { _, err := client.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := client.RoleAdd(ctx, name); return err },
		func() error {
			_, err := client.RoleGrantPermission(ctx, name, prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermReadWrite))
			return err
		},
		func() error { _, err := client.UserAdd(ctx, name, password); return err },
		func() error { _, err := client.UserGrantRole(ctx, name, name); return err },
		func() error { _, err := client.AuthEnable(ctx); return err },
	}
	for n, step := range steps {
		if err := step(); err != nil {
			t.Fatalf("step %d: %v", n, err)
		}
	}
}
