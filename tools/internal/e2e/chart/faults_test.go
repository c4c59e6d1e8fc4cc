//go:build kubernetes && linux

package chart

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// TestAlertsUnderFaults gives each scenario its own cluster of weir processes and its own Prometheus.
func TestAlertsUnderFaults(t *testing.T) {
	t.Parallel()
	var scenarios sync.WaitGroup // they mostly wait, so the limit of -parallel would only waste time
	for name, scenario := range map[string]func(*testing.T){
		"healthy": healthyCluster, "slots": noSlots, "leader": noLeader, "broker": brokerOutage, "storage": storageOutage,
		"full": fullStorage, "losses": lostTaskManagers, "certificate": expiringCertificate,
	} {
		scenarios.Go(func() { t.Run(name, scenario) })
	}
	scenarios.Wait()
}

// A busy, a sleeping and a paused job raise no alert under a new leader.
func healthyCluster(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{JobManagers: 2, TaskManagers: 1})
	c.deploy("paused", false)
	c.weir("pause", "paused")
	c.deploy("sleeper", true)
	c.deploy("default", false)
	first := c.leader()
	must(t, first.Kill())
	must(t, c.leader().WaitRunning(t.Context(), "default"))
	must(t, first.Restart(t.Context()))
	p := startPrometheus(t, c.Servers()...)
	p.await(`weir_job_state{job_name="sleeper", state="sleeping"}`)
	p.awaitNoAlert()
	const window = 11 * ruleMinute // longer than any rule waits
	for end, tick := time.Now().Add(window), time.Tick(time.Second); time.Now().Before(end); <-tick {
		must(t, c.invoke())
		p.wantNone(`ALERTS{alertstate="firing"}`)
	}
	p.wantNone(`last_over_time(weir_job_state{state=""}[1h])`)
	p.await(`weir_job_state{job_name="sleeper", state="sleeping"} and on () sum(weir_jobmanager_leader) == 1`)
}

// All processes are lost, and only the JobManager comes back.
func noSlots(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{TaskManagers: 1})
	c.deploy("default", false)
	must(t, c.invoke())
	for _, s := range c.Servers() {
		must(t, s.Kill())
	}
	must(t, c.JobManagers[0].Restart(t.Context()))
	p := startPrometheus(t, c.JobManagers...)
	c.awaitStall(p, "default", "slots")
	p.awaitPanel("weir_job_stalled")
	p.wantNone("weir_checkpoint_age_seconds") // 0 would claim a recent checkpoint
	must(t, c.TaskManagers[0].Restart(t.Context()))
	p.awaitNoAlert()
}

func noLeader(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{JobManagers: 2})
	leader := c.leader()
	p := startPrometheus(t, c.JobManagers...)
	p.awaitNoAlert()
	must(t, syscall.Kill(leader.PID(), syscall.SIGSTOP)) // it keeps the lock, so the other stays a standby
	p.awaitAlert("WeirNoLeader")
	p.await("weir_jobmanager_leader == 0")
	p.awaitAlert("WeirProcessDown")
	must(t, syscall.Kill(leader.PID(), syscall.SIGCONT))
	p.awaitNoAlert()

	for _, s := range c.JobManagers {
		must(t, s.Kill())
	}
	p.setTargets() // as if the pods were deleted
	p.await("absent(up)")
	p.awaitAlert("WeirNoLeader")
}

func brokerOutage(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{TaskManagers: 1})
	c.deploy("sleeper", true)
	c.deploy("default", false)
	p := startPrometheus(t, c.Servers()...)
	c.stopBroker()
	c.awaitStall(p, "sleeper", "waiting")
	p.await(`weir_job_state{job_name="sleeper", state="sleeping"}`)
	c.awaitStall(p, "default", "broker")
	p.wantNone(`ALERTS{alertname="WeirStorageUnavailable"}`)
}

// The chart's default storage is a Kafka topic.
func storageOutage(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{TaskManagers: 1, Env: []string{
		"WEIR_CHECKPOINT_STORAGE=kafka://checkpoints", "WEIR_CHECKPOINT_TOPIC_ALLOW=min.insync.replicas",
	}})
	c.deploy("default", false)
	p := startPrometheus(t, c.Servers()...)
	p.awaitNoAlert()
	c.stopBroker()
	p.awaitAlert("WeirStorageUnavailable") // although no job is using it
	c.invokeInBackground()
	p.awaitAlert("WeirCheckpointsFailing", `job_name="default"`)
	p.awaitAlert("WeirJobStalled", `job_name="default"`)
}

// Reads work but writes fail, as on a full disk.
func fullStorage(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{TaskManagers: 1})
	c.deploy("default", false)
	p := startPrometheus(t, c.Servers()...)
	p.awaitNoAlert()
	limitFiles := func(size uint64) {
		must(t, unix.Prlimit(c.JobManagers[0].PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}, nil))
	}
	limitFiles(0)
	c.invokeInBackground()
	p.awaitAlert("WeirStorageUnavailable")
	p.awaitAlert("WeirJobStalled", `job_name="default"`)
	limitFiles(unix.RLIM_INFINITY)
	p.await(`absent(ALERTS{alertname=~"WeirStorageUnavailable|WeirJobStalled"})`)
}

func lostTaskManagers(t *testing.T) {
	c := startCluster(t, binary.ClusterConfig{TaskManagers: 1, Env: []string{"WEIR_RESTART_STAGGER=1s"}})
	c.deploy("default", false)
	p := startPrometheus(t, c.JobManagers...)
	replace := func(end func() error, losses int) {
		must(t, end())
		must(t, c.TaskManagers[0].Restart(t.Context()))
		must(t, c.leader().WaitRunning(t.Context(), "default"))
		// The rule counts one loss per minute.
		p.await(fmt.Sprintf("weir_job_task_manager_losses_total offset %.0fs == %d", ruleMinute.Seconds(), losses))
	}
	replace(c.TaskManagers[0].Stop, 0)
	replace(c.TaskManagers[0].Kill, 1)
	replace(c.TaskManagers[0].Kill, 2)
	p.wantNone(`ALERTS{alertname=~"WeirTaskManagersLost|WeirProcessesKeepDying"}`)
	replace(c.TaskManagers[0].Kill, 3)
	p.awaitAlert("WeirTaskManagersLost")
	p.awaitAlert("WeirProcessesKeepDying")
}

func expiringCertificate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.pem")
	replaceFile(t, file, selfSigned(t, 13))
	c := startCluster(t, binary.ClusterConfig{Env: []string{"WEIR_CLUSTER_CA=" + file, "WEIR_CLUSTER_CERT=" + file, "WEIR_CLUSTER_KEY=" + file}})
	p := startPrometheus(t, c.JobManagers...)
	p.awaitAlert("WeirCertificateExpiring", `use="cluster"`)
	p.awaitPanel("weir_certificate_expiry")
	replaceFile(t, file, selfSigned(t, 15))
	p.awaitNoAlert()
}

// selfSigned returns a certificate that expires after some days, and its key.
func selfSigned(t *testing.T, days int) string {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 0, days), DNSNames: []string{"localhost"}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

// faultCluster is a cluster with its own Kafka broker.
type faultCluster struct {
	*binary.Cluster
	t          *testing.T
	stopBroker func()
}

func startCluster(t *testing.T, config binary.ClusterConfig) *faultCluster {
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	c := &faultCluster{t: t, stopBroker: sync.OnceFunc(broker.Close)}
	t.Cleanup(c.stopBroker)
	config.Path, err = binary.Find()
	must(t, err)
	config.Dir, config.Kafka, config.Slots = t.TempDir(), broker.Address(), 4
	config.Env = append(config.Env, "WEIR_CONVENTIONAL_METRICS=true")
	if config.JobManagers > 1 {
		config.Election = "file:" + filepath.Join(config.Dir, "election")
	}
	var log lockedBuffer
	config.Log = &log
	t.Cleanup(func() { // runs after the processes have ended
		if t.Failed() {
			t.Logf("the cluster's log:\n%s", &log.text)
		}
	})
	c.Cluster, err = binary.StartCluster(t.Context(), config)
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (c *faultCluster) leader() *binary.Server {
	leader, err := c.Leader(c.t.Context())
	must(c.t, err)
	return leader
}

func (c *faultCluster) weir(args ...string) {
	_, err := c.leader().Command(c.t.Context(), "", args...)
	must(c.t, err)
}

// faultJob takes a name, which is also the namespace, and further settings.
const faultJob = `
kind: weir.v1/job
spec: {name: %[1]s, namespace: %[1]s, parallelism: 1, %[2]s}
---
kind: weir.v1/module
spec: {file: count.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, consumerGroupId: %[1]s, topics: [{topic: %[1]s-in, targets: [bench/count], create: true}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: %[1]s-out, create: true}
`

// deploy starts a job with a module that compiles in no time, and waits until it runs or sleeps.
func (c *faultCluster) deploy(name string, sleeps bool) {
	dir, settings, state := c.t.TempDir(), "", jobmanager.Running
	if sleeps {
		settings, state = "autoscale: {min: 0, max: 1, idleAfter: 1s}", jobmanager.Sleeping
	}
	replaceFile(c.t, dir+"/module.yaml", fmt.Sprintf(faultJob, name, settings))
	replaceFile(c.t, dir+"/count.wasm", string(read(c.t, root+"tools/internal/bench/guest/c/count.wasm")))
	c.weir("deploy", dir)
	must(c.t, c.leader().WaitJob(c.t.Context(), name, func(v *jobmanager.JobView) bool { return v.State == state }))
}

// invoke calls the job "default", and waits for its checkpoint.
func (c *faultCluster) invoke() error {
	_, err := c.TaskManagers[0].Invoke(c.t.Context(), "bench/count", "ann", make([]byte, 16))
	return err
}

// invokeInBackground gives the job something to commit during a fault, in which the call cannot succeed.
func (c *faultCluster) invokeInBackground() {
	var call sync.WaitGroup
	call.Go(func() { _ = c.invoke() })
	c.t.Cleanup(call.Wait)
}

// awaitStall waits for a job's alert, and checks that the API reports the same stall.
func (c *faultCluster) awaitStall(p *prometheus, job, reason string) {
	c.t.Helper()
	p.awaitAlert("WeirJobStalled", fmt.Sprintf("job_name=%q, reason=%q", job, reason))
	var view jobmanager.JobView
	must(c.t, c.leader().Get(c.t.Context(), "/v1/jobs/"+job, &view))
	if view.Stalled == "" || view.Problem.Code != reason {
		c.t.Errorf("the alert has the reason %s, but the job has stalled=%q and the problem %+v", reason, view.Stalled, view.Problem)
	}
}
