//go:build kubernetes

package gitops

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/router/kafkaio"
)

const (
	root  = "../../../../"
	chart = root + "deploy/helm/weir"
)

// site is a way to run Weir in a Kubernetes cluster.
type site interface {
	// install installs the chart, and returns when a JobManager leads.
	install(t *testing.T)
	// api returns the URL of the control API and an admin's token.
	api(t *testing.T) (url, token string)
	// killLeader returns when the leading JobManager has received SIGKILL.
	killLeader(t *testing.T)
	// awaitStandby returns when the killed JobManager is back.
	awaitStandby(t *testing.T)
	// addSecret makes a secret available to the jobs of a namespace.
	addSecret(t *testing.T, namespace, name, value string)
	// lose ends the uninstalled release, and keeps only its backups.
	lose(t *testing.T)
}

// TestWithProcesses is the short version. No kubelet runs the chart's pods, so processes take
// their place, with the chart's service account.
func TestWithProcesses(t *testing.T) {
	cluster, err := kubecluster.Start(t.Context(), t.TempDir())
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Stop()) })
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(broker.Close)
	registry, err := loopback.Free(1)
	must(t, err)
	s := &scenario{
		cluster: cluster, brokers: broker.Address(), registry: startRegistry(t, registry[0]),
		site:        &processes{cluster: cluster, brokers: broker.Address(), token: rand.Text(), secrets: t.TempDir(), backups: t.TempDir()},
		jobsPerTeam: 2, resources: 24, interval: 100 * time.Millisecond,
		quiet: 12 * time.Second, // the reconciler looks at each job every 10 s
	}
	s.run(t)
}

// TestOnANode is the long version. Run it with tools/kubernetes-node.sh.
func TestOnANode(t *testing.T) {
	node, err := kubecluster.Join(t.Context(), map[string]string{"test": weir(t)})
	must(t, err)
	cache, err := os.UserCacheDir()
	must(t, err)
	broker, err := kafkabroker.Start(t.Context(), kafkabroker.Config{
		Dir: t.TempDir(), Address: kubecluster.NodeAddress, Port: 9092, Cache: filepath.Join(cache, "weir-kafka"),
	})
	must(t, err)
	t.Cleanup(func() { must(t, broker.Kill()) })
	s := &scenario{
		cluster: node.Cluster, brokers: broker.Address(), registry: startRegistry(t, kubecluster.NodeAddress+":5000"),
		site:        &pods{node: node, brokers: broker.Address(), s3: startS3(t, node)},
		jobsPerTeam: 10, resources: 1000, interval: time.Second,
		quiet: 130 * time.Second, // retries back off to 2 minutes
	}
	s.run(t)
}

// startS3 starts a backup storage that pods can reach, and returns its URL.
func startS3(t *testing.T, node *kubecluster.Node) string {
	path, err := s3server.Build(t.Context())
	must(t, err)
	server, err := s3server.StartOn(t.Context(), (*exec.Cmd).Start, kubecluster.NodeAddress+":7070", path, t.TempDir())
	must(t, err)
	t.Cleanup(func() { must(t, server.Stop()) })
	create := []string{"create", "secret", "generic", "s3"}
	for _, variable := range s3server.Env() {
		create = append(create, "--from-literal="+variable)
	}
	must(t, node.Command(t.Context(), "kubectl", create...))
	return server.URL()
}

func weir(t *testing.T) string {
	path, err := binary.Find()
	must(t, err)
	return path
}

// processes are two JobManagers and a TaskManager on loopback.
type processes struct {
	cluster          *kubecluster.Cluster
	brokers, token   string
	secrets, backups string // directories
	weir             *binary.Cluster
	killed           *binary.Server
}

func (p *processes) install(t *testing.T) {
	must(t, p.cluster.Command(t.Context(), "helm", "install", "weir", chart, "--set=kafka.brokers="+p.brokers+",gitops.enabled=true"))
	dir := t.TempDir()
	_, err := p.cluster.ServiceAccount(t.Context(), "weir-jobmanager", dir+"/account")
	must(t, err)
	write(t, dir+"/token", p.token)
	host, port, err := net.SplitHostPort(p.cluster.Address)
	must(t, err)
	t.Cleanup(func() { logOnFailure(t, dir+"/*.log") })
	p.weir, err = binary.StartCluster(t.Context(), binary.ClusterConfig{
		Path: weir(t), Dir: dir, Kafka: p.brokers, JobManagers: 2, TaskManagers: 1, Slots: 8,
		Election: "file:" + dir + "/election", // a Lease would take seconds to expire
		Env:      []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port},
		Customize: func(m *binary.Member) error {
			m.Verb = append(m.Verb, "--secrets-dir="+p.secrets)
			if m.Role == binary.JobManager {
				m.Verb = append(m.Verb, "--backup-storage="+p.backups, "--gitops-default-policy="+defaultPolicy, "--conventional-metrics")
				m.Verb = append(m.Verb, "--gitops", "--service-account-dir="+dir+"/account", "--admin-token-file="+dir+"/token")
			} else {
				m.Verb = append(m.Verb, "--authenticate")
			}
			return nil
		},
	})
	must(t, err)
	t.Cleanup(func() { must(t, p.weir.Close()) })
}

func (p *processes) leader(t *testing.T) *binary.Server {
	leader, err := p.weir.Leader(t.Context())
	must(t, err)
	return leader
}

func (p *processes) api(t *testing.T) (url, token string) { return p.leader(t).URL, p.token }

func (p *processes) killLeader(t *testing.T) {
	p.killed = p.leader(t)
	must(t, p.killed.Kill())
}

func (p *processes) awaitStandby(t *testing.T) { must(t, p.killed.Restart(t.Context())) }

func (p *processes) addSecret(t *testing.T, namespace, name, value string) {
	must(t, os.MkdirAll(filepath.Join(p.secrets, namespace), 0o700))
	write(t, filepath.Join(p.secrets, namespace, name), value)
}

func (p *processes) lose(t *testing.T) { must(t, p.weir.Close()) }

// pods are the chart's release on a node.
type pods struct {
	node             *kubecluster.Node
	brokers, gateway string
	s3               string // the backups' endpoint
	killed           string // the former holder of the Lease
}

func (p *pods) install(t *testing.T) {
	must(t, p.node.Install(t.Context(), chart, p.brokers, "--values=testdata/values.yaml", "--set-json=gitops.defaultPolicy="+defaultPolicy,
		"--set=backup.storage=s3://"+s3server.Bucket+"/backups,settings.s3-endpoint="+p.s3))
	secret, err := p.node.Secret(t.Context(), "weir-admin")
	must(t, err)
	gateway := httptest.NewServer(p.node.Gateway("weir", string(secret["token"])))
	t.Cleanup(gateway.Close)
	p.gateway = gateway.URL
	_, _, err = p.node.AwaitLeader(t.Context(), "")
	must(t, err)
}

func (p *pods) api(*testing.T) (url, token string) { return p.gateway, "" } // the gateway adds it

func (p *pods) killLeader(t *testing.T) {
	holder, pod, err := p.node.AwaitLeader(t.Context(), "")
	must(t, err)
	must(t, p.node.Signal(t.Context(), pod, syscall.SIGKILL))
	p.killed = holder
}

func (p *pods) awaitStandby(t *testing.T) {
	_, _, err := p.node.AwaitLeader(t.Context(), p.killed)
	must(t, err)
	must(t, p.node.Command(t.Context(), "kubectl", "wait", "pods", "--selector="+kubecluster.JobManagers, "--for=condition=Ready", "--timeout=6m"))
}

func (p *pods) addSecret(t *testing.T, namespace, name, value string) {
	must(t, p.node.Command(t.Context(), "kubectl", "create", "secret", "generic", "jobs-"+namespace, "--from-literal="+name+"="+value))
}

func (p *pods) lose(t *testing.T) {
	eventually(t, func() error {
		if pods, err := p.node.Pods(t.Context(), ""); err != nil || len(pods) > 0 {
			return fmt.Errorf("%d pods remain: %v", len(pods), err)
		}
		return nil
	})
	must(t, p.node.Command(t.Context(), "kubectl", "delete", "lease", "--all"))
	client, err := kgo.NewClient(kgo.SeedBrokers(p.brokers))
	must(t, err)
	defer client.Close()
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("weir.weir.checkpoints")}}
	response, err := request.RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}
