package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/etcdserver"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/internal/testenv/workload"
)

const (
	// inputPartitions lets every parallelism up to it share the inputs; it is also the highest parallelism tried.
	inputPartitions = 8
	// outputPartitions make one outbox span several partitions, so that a torn commit shows.
	outputPartitions = 4
	// firstParallelism is that of the first deployment.
	firstParallelism = 2
)

// world is everything under proof: the broker, the server and the job.
type world struct {
	*options
	dir          string
	log          *os.File
	broker       *kafkabroker.Broker // nil on the embedded broker
	kafkaCluster *kafkaCluster       // replaces broker with -broker-faults
	brokers      string              // address of the broker
	server       *binary.Server      // in a cluster the JobManager that leads
	cluster      binary.Cluster      // empty with a single server
	env          []string            // of every server process
	upgradeTo    string              // the new binary in an upgrade, where weir is the old one
	machines     *machines           // nil but in chaos
	objects      *s3server.Server    // nil without S3
	network      *s3server.Proxy     // in front of it
	healed       atomic.Bool         // no more faults there
	etcd         *etcdserver.Cluster // nil where it chooses nobody
	store        *redisserver.Server // nil where state is not there
	replicated   replicated          // in its place, with a replica
	came         atomic.Int64        // outputs that were seen so far
	parallelism  int
	keyGroups    int
}

const (
	// dataDir is the server's, and guestFile the module of the job.
	dataDir   = "data"
	guestFile = "e2e.wasm"
)

func openWorld(ctx context.Context, o *options, dir string) (w *world, err error) {
	w = &world{options: o, dir: dir, parallelism: firstParallelism, keyGroups: functions.DefaultKeyGroups}
	if o.taskManagers > 0 {
		w.parallelism = clusterParallelism
	}
	if o.chaos > 0 {
		w.parallelism = chaosParallelism
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.close())
		}
	}()
	if w.chaos > 0 { // first, because nothing else tells whether they can be made here
		if w.machines, err = openMachines(ctx, o); err != nil {
			return w, err
		}
	}
	if w.log, err = os.Create(filepath.Join(dir, "weir.log")); err != nil {
		return w, fmt.Errorf("make a log: %w", err)
	}
	if err := w.build(ctx); err != nil {
		return w, err
	}
	if err := w.startBroker(ctx); err != nil {
		return w, err
	}
	if w.s3 {
		if err := w.startS3(ctx); err != nil {
			return w, err
		}
	}
	if w.topic && w.kafkaCluster != nil {
		w.env = append(w.env, "WEIR_CHECKPOINT_STORAGE=kafka://"+checkpointTopic)
	} else if w.topic { // its one broker cannot have two replicas of it
		w.env = []string{"WEIR_CHECKPOINT_STORAGE=kafka://weir-checkpoints", "WEIR_CHECKPOINT_TOPIC_ALLOW=min.insync.replicas"}
	}
	if w.kafkaRecords == libraryRecords {
		w.env = append(w.env, byLibrary)
	}
	switch w.state {
	case functions.DiskState:
		w.env = append(w.env, "WEIR_STATE_MEMORY=64KiB")
	case functions.RedisState:
		if err := w.startRedis(ctx); err != nil {
			return w, err
		}
	}
	if w.chaos > 0 || w.kafkaCluster != nil {
		if err := w.createTopics(ctx); err != nil {
			return w, err
		}
	}
	if err := w.writeJob(); err != nil || w.kubernetes {
		return w, err
	}
	if err := w.start(ctx); err != nil {
		return w, err
	}
	if !w.embedded {
		err = w.deploy(ctx)
	} else {
		err = w.server.WaitRunning(ctx, workload.Job)
	}
	return w, err
}

func (w *world) start(ctx context.Context) (err error) {
	if w.taskManagers > 0 {
		return w.startCluster(ctx)
	}
	config := binary.Config{Path: w.weir, Data: filepath.Join(w.dir, dataDir), Kafka: w.brokers, Env: w.env, Log: w.log}
	if w.embedded {
		config.Dev = w.job()
	}
	w.server, err = binary.Start(ctx, config)
	return err
}

func (w *world) job() string { return filepath.Join(w.dir, "job") }

// build makes weir with its failpoints, unless one is given, and the guest.
func (w *world) build(ctx context.Context) error {
	if err := os.MkdirAll(w.job(), 0o700); err != nil {
		return fmt.Errorf("make the job's folder: %w", err)
	}
	if w.upgradeFrom != "" {
		return w.installOldRelease()
	}
	if w.weir == "" {
		say("building weir with failpoints")
		w.weir = filepath.Join(w.dir, "weir")
		if err := w.buildWeir(ctx); err != nil {
			return err
		}
	}
	return guest.Build(ctx, filepath.Join(w.job(), guestFile), "./tools/internal/e2e/guest")
}

func (w *world) buildWeir(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-tags", "grpcnotrace,failpoint", "-o", w.weir, "./cmd/weir")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOGC=400")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build weir: %w: %s", err, out)
	}
	return nil
}

func (w *world) startBroker(ctx context.Context) error {
	if len(w.brokerFaults) > 0 {
		return w.startKafkaCluster(ctx)
	}
	port, err := loopback.Pair()
	if err != nil {
		return err
	}
	config := kafkabroker.Config{Version: w.kafka, Dir: filepath.Join(w.dir, "kafka"), Port: port}
	w.brokers = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	if w.machines != nil {
		host := w.machines.broker
		w.brokers = w.machines.reached(host)
		config.Port, config.Address, config.Front, config.Begin = peerPort, host.Address.String(), w.brokers, host.Begin
	}
	if w.kubernetes {
		config.Address = kubecluster.NodeAddress
		w.brokers = net.JoinHostPort(config.Address, strconv.Itoa(port))
	}
	if w.embedded {
		return nil
	}
	if config.Cache, err = kafkaCache(); err != nil {
		return err
	}
	say("starting Apache Kafka %s", w.kafka)
	w.broker, err = kafkabroker.Start(ctx, config)
	return err
}

// kafkaCache has what Maven brings.
func kafkaCache() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the cache: %w", err)
	}
	return filepath.Join(cache, "weir-kafka"), nil
}

// writeJob writes module.yaml with the parallelism of the moment.
func (w *world) writeJob() error {
	address := w.brokers
	if w.embedded || w.secure { // the server's --kafka, with its credentials
		address = "embedded"
	}
	text := fmt.Sprintf(`kind: weir.v1/job
spec: {name: %s, parallelism: %d, keyGroups: %[12]d, state: {backend: %[11]s}}
---
kind: weir.v1/module
spec: {file: %[10]s}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: %[3]s
  address: %[4]q
  topics: [{topic: %[3]s, targets: [%[5]s], create: %[6]d}]
---
kind: io.statefun.kafka.v1/egress
spec: {id: %[7]s, address: %[4]q, create: %[9]d}
---
kind: io.statefun.kafka.v1/egress
spec: {id: %[8]s, address: %[4]q, create: %[9]d}
`, workload.Job, w.parallelism, workload.Inputs, address, workload.Source, inputPartitions, workload.Effects, workload.Acks, outputPartitions, guestFile, w.state, w.keyGroups)
	if err := os.WriteFile(filepath.Join(w.job(), "module.yaml"), []byte(text), 0o600); err != nil {
		return fmt.Errorf("write the job: %w", err)
	}
	return nil
}

// rescale deploys the job with another parallelism. weir dev does it by itself when it sees the file.
func (w *world) rescale(ctx context.Context, parallelism int) error {
	w.parallelism = parallelism
	if err := w.writeJob(); err != nil || w.embedded {
		return err
	}
	if err := w.waitRunning(ctx); err != nil {
		return err
	}
	return w.deploy(ctx)
}

func (w *world) deploy(ctx context.Context) error {
	return w.withLeader(ctx, func() error { return w.server.Deploy(ctx, w.job(), workload.Job) })
}

func (w *world) waitRunning(ctx context.Context) error {
	return w.withLeader(ctx, func() error { return w.server.WaitRunning(ctx, workload.Job) })
}

func (w *world) close() error {
	errs := []error{w.cluster.Close()}
	if w.server != nil {
		errs = append(errs, w.server.Kill())
	}
	if w.broker != nil {
		errs = append(errs, w.broker.Kill())
	}
	if w.kafkaCluster != nil {
		errs = append(errs, w.kafkaCluster.close())
	}
	if w.network != nil {
		w.network.Close()
	}
	if w.objects != nil {
		errs = append(errs, w.objects.Stop())
	}
	if w.etcd != nil {
		errs = append(errs, w.etcd.Stop())
	}
	if w.store != nil {
		errs = append(errs, w.store.Stop())
	}
	if w.replicated != nil {
		errs = append(errs, w.replicated.Stop())
	}
	if w.machines != nil {
		errs = append(errs, w.machines.end())
	}
	if w.log != nil {
		errs = append(errs, w.log.Close())
	}
	return errors.Join(errs...)
}
