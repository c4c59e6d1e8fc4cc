package sim_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/internal/sim"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// kafka is a sim.Broker: a kfake cluster over pipes, which the product's own adapter speaks to. Connections break, before or
// behind a request's effect, and requests are answered with errors.
type kafka struct {
	t       testing.TB
	cluster *kfake.Cluster
	writer  *kgo.Client
	reader  *kgo.Client
	done    sync.WaitGroup
	stop    context.CancelFunc
	drawn   *kerr.Error // for the request that is being answered; only the cluster's goroutine touches it

	mu        sync.Mutex // guards what follows; a leaf
	random    *rand.Rand
	perMille  int  // of reads from a connection, how many find it broken; and of requests, how many are refused
	producing bool // an input is written, which nothing refuses
	requests  requests
	pipes     map[string]chan net.Conn
	records   map[string][][]sim.Record
}

// readerRack tells the fetches of the checker from those of the platform.
const readerRack = "checker"

// newKafka makes a cluster with the topics of the workload.
func newKafka(t testing.TB, seed uint64, opts ...kfake.Opt) *kafka {
	k := &kafka{t: t, random: rand.New(rand.NewPCG(seed, 0x4b41)), requests: newRequests(), pipes: map[string]chan net.Conn{}, records: map[string][][]sim.Record{}}
	outputs := []string{workload.Effects, workload.Acks, sim.Copies, sim.Journal, sim.Dead}
	for _, topic := range outputs {
		k.records[topic] = make([][]sim.Record, sim.MaxPartitions)
	}
	var err error
	k.cluster, err = kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.ListenFn(k.listen),
		kfake.SeedTopics(sim.MaxPartitions, append(outputs, workload.Inputs, sim.Orders)...))...)
	if err != nil {
		t.Fatal(err)
	}
	k.refuse()
	k.writer = k.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	(&fence{cluster: k.cluster, client: k.writer}).begin()
	k.reader = k.client(kgo.ConsumeTopics(outputs...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack(readerRack))
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.done.Go(func() { k.read(ctx) })
	return k
}

// client is one whose connections do not break.
func (k *kafka) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(k.Address()), kgo.Dialer(k.connect), kgo.DisableClientMetrics())...)
	if err != nil {
		k.t.Fatal(err)
	}
	return c
}

// close ends the cluster and everything that speaks to it.
func (k *kafka) close() {
	k.stop()
	k.done.Wait()
	k.reader.Close()
	k.writer.Close()
	k.cluster.Close()
}

// read collects what a reader of committed records sees.
func (k *kafka) read(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := k.reader.PollFetches(ctx)
		k.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) {
			partitions := k.records[r.Topic]
			partitions[r.Partition] = append(partitions[r.Partition], sim.Record{Key: string(r.Key), Value: string(r.Value)})
		})
		k.mu.Unlock()
	}
}

// listener accepts the other ends of pipes.
type listener struct {
	address *net.TCPAddr
	accept  chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (k *kafka) listen(string, string) (net.Listener, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := &listener{&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092 + len(k.pipes)}, make(chan net.Conn), make(chan struct{}), sync.Once{}}
	k.pipes[l.address.String()] = l.accept
	return l, nil
}

func (l *listener) Addr() net.Addr { return l.address }
func (l *listener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (k *kafka) connect(ctx context.Context, _, address string) (net.Conn, error) {
	k.mu.Lock()
	accept := k.pipes[address]
	k.mu.Unlock()
	if accept == nil {
		return nil, errors.New("nobody listens at " + address)
	}
	here, there := net.Pipe()
	select {
	case accept <- there:
		return here, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// dial is connect for the product, whose connections break.
func (k *kafka) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := k.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &brittle{c, k}, nil
}

// brittle is a connection that breaks now and then, when an answer is read: its request was carried out.
type brittle struct {
	net.Conn
	kafka *kafka
}

func (b *brittle) Read(p []byte) (int, error) {
	if b.kafka.breaks() {
		_ = b.Conn.Close() // a pipe closes
		return 0, net.ErrClosed
	}
	return b.Conn.Read(p)
}

func (b *brittle) Write(p []byte) (int, error) {
	if b.kafka.breaks() {
		_ = b.Conn.Close() // a pipe closes
		return 0, net.ErrClosed
	}
	return b.Conn.Write(p)
}

func (k *kafka) breaks() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.perMille > 0 && k.random.IntN(1000) < k.perMille
}

func (k *kafka) Break(perMille int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.perMille = perMille
}

func (k *kafka) Address() string { return k.cluster.ListenAddrs()[0] }

func (k *kafka) Produce(topic string, partition int, key, value string) {
	k.produces(true)
	defer k.produces(false)
	r := &kgo.Record{Topic: topic, Partition: int32(partition), Key: []byte(key), Value: []byte(value)}
	if err := k.writer.ProduceSync(context.Background(), r).FirstErr(); err != nil {
		k.t.Errorf("produce to %s %s: %v", topic, strconv.Itoa(partition), err)
	}
}

func (k *kafka) produces(now bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.producing = now
}

func (k *kafka) Records(topic string) [][]sim.Record {
	k.mu.Lock()
	defer k.mu.Unlock()
	var copied [][]sim.Record
	for _, p := range k.records[topic] {
		copied = append(copied, append([]sim.Record(nil), p...))
	}
	return copied
}

func (k *kafka) Ingress(r *taskmanager.IngressRequest) (router.Ingress, error) {
	in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{
		Ingress: *r.Spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Started: r.Started, Dial: k.dial, Log: r.Log,
	})
	if err != nil {
		return nil, err
	}
	return in, nil
}

func (k *kafka) Egress(r *taskmanager.EgressRequest) (router.Egress, error) {
	cfg := kafkaio.EgressConfig{Cluster: r.Cluster, TxnTimeout: r.TxnTimeout, Dial: k.dial, Log: r.Log}
	for name, create := range r.Topics {
		cfg.Topics = append(cfg.Topics, kafkaio.EgressTopic{Name: name, Create: create})
	}
	e, err := kafkaio.OpenEgress(cfg)
	if err != nil {
		return nil, err
	}
	return e, nil
}

var (
	scenariosFlag = flag.Uint64("scenarios", 3, "how many runs over Kafka's own protocol")
	kafkaFlag     = flag.Bool("kafka", false, "with seed: over Kafka's own protocol, where it does not make the same steps each time")
)

// simulateOverKafka is simulate with the product's own adapter, over kfake.
func simulateOverKafka(t *testing.T, seed uint64, options sim.Options) *sim.Result {
	t.Helper()
	return newRequests().simulate(t, seed, options)
}

// simulate is simulateOverKafka, and counts requests. Every third seed has a broker with transactions of before KIP-890.
func (c requests) simulate(t *testing.T, seed uint64, options sim.Options) (result *sim.Result) {
	t.Helper()
	var opts []kfake.Opt
	if seed%3 == 0 {
		opts = append(opts, kfake.MaxVersions(kversion.V3_9_0()))
	}
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, seed)
		synctest.Test(t, func(t *testing.T) {
			k := newKafka(t, seed+options.Schedule<<32, opts...)
			k.mu.Lock()
			k.requests = c
			k.mu.Unlock()
			options.Broker = k
			result = sim.Run(seed, options)
			k.close()
		})
	})
	return result
}

// TestNothingIsLostOrDoubledOverKafka has goroutines of the library, so that a run does not replay exactly. A failure tells its
// history, and the first is reduced.
func TestNothingIsLostOrDoubledOverKafka(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	counted := newRequests()
	defer counted.judge(t)
	for seed := *fromFlag + *shardFlag; seed < *fromFlag+*scenariosFlag; seed += *shardsFlag {
		var told bytes.Buffer
		r := counted.simulate(t, seed, sim.Options{Log: &told})
		if r.Good() {
			continue
		}
		first := !t.Failed()
		report(t, r)
		t.Logf("its history is in %s", keep(t, seed, &told, r))
		if first {
			_, words := reduce(t, r, reduceSchedules)
			t.Log(words)
		}
	}
}

// reduceSchedules is under how many a plan is run before it counts as harmless: some seconds for each part that it takes.
const reduceSchedules = 100

// reduce makes of a run over kfake that has failed the least one of the simulation's own broker that fails alike, which replays exactly. A bug of the
// adapter is not there: then it is the least one over kfake. Nil when none fails again.
func reduce(t *testing.T, failed *sim.Result, schedules uint64) (least *sim.Result, words string) {
	t.Helper()
	quiet := *failed
	quiet.Options.Log, quiet.Options.Broker = nil, nil
	if r := sim.Reduce(&quiet, schedules, func(o sim.Options) *sim.Result { return simulate(t, failed.Seed, o) }); r != nil {
		return r, fmt.Sprintf("reduced to a seed of %d steps: %s\nreplay with: %s", r.Steps, r.Violation, replay(r))
	}
	if r := sim.Reduce(&quiet, schedules, func(o sim.Options) *sim.Result { return simulateOverKafka(t, failed.Seed, o) }); r != nil {
		return r, fmt.Sprintf("no seed fails alike, so it may take router/kafkaio; reduced to %d steps: %s\ntry again with: %s", r.Steps, r.Violation, replay(r))
	}
	return nil, "no other run of its plan fails"
}

// keep leaves what happened in a failed run where a person finds it: every step, and what came in and out.
func keep(t *testing.T, seed uint64, told *bytes.Buffer, r *sim.Result) string {
	t.Helper()
	if err := json.NewEncoder(told).Encode(r.History); err != nil {
		t.Error(err)
	}
	name := filepath.Join(os.TempDir(), fmt.Sprintf("weir-sim-%d.log", seed))
	if err := os.WriteFile(name, told.Bytes(), 0o600); err != nil {
		t.Error(err)
	}
	return name
}
