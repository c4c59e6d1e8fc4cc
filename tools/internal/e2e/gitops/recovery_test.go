//go:build kubernetes

package gitops

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/router/kafkaio"
)

// recovery is an installation that an operator runs with the CLI.
type recovery struct {
	*testing.T
	cluster *kubecluster.Cluster
	home    string // has the service account, the token and the backups
	broker  *kafkaio.Embedded
	weir    *binary.Cluster
}

// install starts Weir and Kafka with nothing stored.
func (r *recovery) install() {
	var err error
	r.broker, err = kafkaio.StartEmbedded(r.Context(), kafkaio.EmbeddedConfig{Dir: r.TempDir(), Address: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	must(r.T, err)
	r.Cleanup(r.broker.Close)
	host, port, err := net.SplitHostPort(r.cluster.Address)
	must(r.T, err)
	dir := r.TempDir()
	r.Cleanup(func() { logOnFailure(r.T, dir+"/*.log") })
	r.weir, err = binary.StartCluster(r.Context(), binary.ClusterConfig{
		Path: weir(r.T), Dir: dir, Kafka: r.broker.Address(), JobManagers: 1, TaskManagers: 1, Slots: 8, Election: "file:" + dir + "/election",
		Env: []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port},
		Customize: func(m *binary.Member) error {
			if m.Role == binary.JobManager {
				m.Verb = append(m.Verb, "--gitops", "--service-account-dir="+r.home+"/account", "--admin-token-file="+r.home+"/token", "--backup-storage="+r.home+"/backups")
			} else {
				m.Verb = append(m.Verb, "--authenticate")
			}
			return nil
		},
	})
	must(r.T, err)
	started := r.weir
	r.Cleanup(func() { must(r.T, started.Close()) })
}

// expect runs weir or kubectl, and returns an error unless its output has a text.
func (r *recovery) expect(command, want string) error {
	args := strings.Fields(command)
	var out []byte
	var err error
	if args[0] == "kubectl" {
		out, err = r.cluster.Output(r.Context(), args[0], args[1:]...)
	} else {
		leader, unled := r.weir.Leader(r.Context())
		must(r.T, unled)
		cmd := exec.CommandContext(r.Context(), weir(r.T), args[1:]...)
		cmd.Env = []string{"HOME=" + r.home, "WEIR_SERVER=" + leader.URL, "WEIR_TOKEN=" + read(r.T, r.home+"/token")}
		out, err = cmd.CombinedOutput()
	}
	if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		return fmt.Errorf("%s: %v: %s\nwant %q", command, err, out, want)
	}
	r.Logf("$ %s\n%s", command, out)
	return nil
}

func (r *recovery) run(command, want string) { r.Helper(); must(r.T, r.expect(command, want)) }

func (r *recovery) await(command, want string) {
	r.Helper()
	eventually(r.T, func() error { return r.expect(command, want) })
}

func (r *recovery) awaitReason(j job, reason string) {
	r.Helper()
	r.await("kubectl get weirjob --namespace=team-shop --output=jsonpath={.status.conditions[0].reason} "+j.name, reason)
}

// produce sends each job some records of the key k.
func (r *recovery) produce(n int, jobs ...job) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker.Address()))
	must(r.T, err)
	defer client.Close()
	for _, j := range jobs {
		for range n {
			must(r.T, client.ProduceSync(r.Context(), &kgo.Record{Topic: j.topic() + "-in", Key: []byte("k"), Value: make([]byte, 16)}).FirstErr())
		}
	}
}

func (r *recovery) awaitCount(j job, n int) {
	r.Helper()
	r.await(fmt.Sprintf("weir state get %s/count k --job %v", j.name, j), fmt.Sprintf("int64 %d ", n))
}

// TestRecoveryWithTheCLI loses Weir, Kafka and the resources, after Git has changed since the backup.
func TestRecoveryWithTheCLI(t *testing.T) {
	cluster, err := kubecluster.Start(t.Context(), t.TempDir())
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Stop()) })
	address, err := loopback.Free(1)
	must(t, err)
	r := &recovery{T: t, cluster: cluster, home: t.TempDir()}
	git := repository{t.TempDir(), startRegistry(t, address[0]), 100 * time.Millisecond}
	must(t, cluster.Command(t.Context(), "helm", "install", "weir", chart, "--set=kafka.brokers=unused:9092,gitops.enabled=true"))
	r.run("kubectl wait customresourcedefinitions --all --for=condition=Established", "")
	_, err = cluster.ServiceAccount(t.Context(), "weir-jobmanager", r.home+"/account")
	must(t, err)
	write(t, r.home+"/token", rand.Text())

	same, newer, retired, empty := job{"shop", "same0"}, job{"shop", "newer"}, job{"shop", "retir"}, job{"shop", "empty"}
	all := []job{same, newer, retired, empty}
	git.addTeam(t, "shop")
	for _, j := range all {
		git.commit(t, j, first)
	}
	r.install()
	r.run("kubectl apply --filename="+git.dir, "")
	for _, j := range all {
		r.awaitReason(j, "Running")
		r.produce(3, j)
		r.awaitCount(j, 3)
	}
	r.run("weir backups create nightly", "4 jobs")
	r.run("kubectl delete weirjobs --all --namespace=team-shop", "")
	must(t, r.weir.Close())
	must(t, os.Remove(git.file(retired)))
	git.commit(t, newer, second)

	r.install()
	r.run("kubectl apply --filename="+git.dir, "")
	for _, j := range []job{same, newer, empty} {
		r.awaitReason(j, "JobMissing")
	}
	r.run("weir backups start-empty empty --namespace shop", "empty@shop")
	r.awaitReason(empty, "Running")
	r.run("weir backups restore nightly", "jobs: 3")
	for _, j := range all[:3] {
		for _, suffix := range []string{"-in", "-out", "-letters"} {
			r.run("weir topics "+j.topic()+suffix+" --create 2 --kafka "+r.broker.Address(), "")
		}
	}
	r.produce(5, all...) // as in a mirror
	from := time.Now().Add(time.Millisecond).Format(time.RFC3339Nano)
	r.run("weir backups resume --original-gone --start-from "+from, "starts if weirjob:team-shop/retir exists")
	r.awaitReason(same, "Running")
	r.awaitReason(newer, "Running")
	r.produce(1, all...)
	r.awaitCount(same, 4)
	r.awaitCount(newer, 4)
	r.awaitCount(empty, 6)
	r.run("weir jobs retir@shop", "stopped until weirjob:team-shop/retir starts it")
	r.run("weir backups create again", "4 jobs")
	r.run("weir delete retir@shop", "")
}
