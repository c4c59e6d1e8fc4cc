// Command e2e proves exactly-once from outside: it runs the workload on a built weir and a real Apache Kafka, or on weir
// dev and its embedded broker, kills everything again and again while records flow, and judges what is left with package
// history.
//
// It hides how faults are made. Its invariant: what it reports was read back from the topics, under read_committed, and
// from the API after everything came to rest; nothing is believed because it was sent. The last line it prints is the
// verdict, and it exits with 0 only when that line says that nothing was lost, doubled or out of order.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/etcdserver"
	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// options are the command line.
type options struct {
	kafka        string
	kafkaRecords string
	embedded     bool
	s3           bool
	topic        bool
	state        string
	redis        string // sentinelState or clusterState; empty: a lone server, if any
	kills        int
	brokerKills  int
	records      int
	rate         int
	seed         uint64
	weir         string
	keep         bool
	chaos        time.Duration // 0 runs the proof
	// taskManagers, when it is not 0, has a JobManager and so many TaskManagers in place of one server.
	taskManagers int
	// jobManagers is how many JobManagers a cluster has; of several one leads, chosen by election.
	jobManagers int
	election    string
	etcdAway    time.Duration
	report      string
	try         bool
	loopback    bool // of chaos: a proxy in place of namespaces
	faultless   bool // of chaos: no storms

	kubernetes  bool
	upgradeFrom string // directory with an earlier release's binary and guest

	jobManagersFirst bool // order of the upgrade

	brokerFaults  []string // if set, Kafka has three brokers
	secure        bool
	brokerTimeout time.Duration
	resumeLimit   time.Duration
}

func parse() (*options, error) {
	o := &options{}
	flag.StringVar(&o.kafka, "kafka", kafkabroker.Version, "version of Apache Kafka")
	flag.StringVar(&o.kafkaRecords, "kafka-records", ownRecords, "how weir fetches and writes records: "+ownRecords+", "+libraryRecords+", or "+bothRecords+", in turn after each fault")
	flag.BoolVar(&o.embedded, "embedded", false, "run weir dev with its embedded broker in place of Apache Kafka")
	flag.BoolVar(&o.s3, "s3", false, "keep checkpoints in an S3 server behind a faulty proxy, in place of a directory")
	flag.BoolVar(&o.topic, "checkpoints-in-kafka", false, "keep checkpoints in a topic of the same Kafka, in place of a directory")
	flag.StringVar(&o.state, "state", functions.MemoryState, "backend of the job's state: with disk all of it moves to disk, with redis a real one is killed, flushed, paused and filled, and with "+sentinelState+" and "+clusterState+" its replica takes over when it is away")
	flag.IntVar(&o.kills, "kills", 30, "how often weir is killed; half of them at the failpoints of a commit")
	flag.IntVar(&o.brokerKills, "broker-kills", 5, "how often the broker is killed; the embedded one dies with weir")
	flag.IntVar(&o.records, "records", 200_000, "input records")
	flag.IntVar(&o.rate, "rate", 1500, "input records a second")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "of the inputs and faults")
	flag.StringVar(&o.weir, "weir", "", "a weir built with -tags failpoint; empty builds one")
	flag.BoolVar(&o.keep, "keep", false, "keep data and logs also when all is well")
	flag.DurationVar(&o.chaos, "chaos", 0, "run a cluster of 3 JobManagers and 4 TaskManagers, each on a host of its own, for so long: kills, stops, and a network that is cut")
	flag.BoolVar(&o.try, "try-chaos", false, "only say whether this machine gives this user the namespaces of chaos")
	flag.BoolVar(&o.loopback, "loopback", false, "of chaos: run on loopback behind a proxy, without full disks, as is done for a user who gets no namespaces")
	flag.BoolVar(&o.faultless, "calm", false, "of chaos: make no fault, and fail also when a task starts again, a process ends or another JobManager leads; writes no report but to -report")
	flag.StringVar(&o.report, "report", "", "path of the chaos report (default "+chaosReport+")")
	flag.IntVar(&o.taskManagers, "taskmanagers", 0, "run a cluster of a JobManager and so many TaskManagers, 3 or more, in place of one server")
	flag.IntVar(&o.jobManagers, "jobmanagers", 1, "of a cluster: so many JobManagers, of which one leads")
	flag.StringVar(&o.election, "election", "", "how that one is chosen: "+strings.Join(elections, ", ")+"; empty is "+byFile+", and in chaos "+byEtcd)
	flag.DurationVar(&o.etcdAway, "etcd-away", usualEtcdAway, "with the election by etcd: how long all of its members are dead, ahead of the first kill")
	flag.Func("broker-faults", "run three brokers and inject these comma-separated faults, each into the next broker: "+strings.Join(brokerFaultKinds, ", "), func(list string) error {
		o.brokerFaults = strings.Split(list, ",")
		return nil
	})
	flag.BoolVar(&o.secure, "secure", false, "with -broker-faults: use SASL/SCRAM, and ACLs that allow only one prefix")
	flag.DurationVar(&o.resumeLimit, "resume-limit", 0, "with -broker-faults: fail if output resumes later than this after a leader move; 0 only reports the times")
	flag.DurationVar(&o.brokerTimeout, "broker-timeout", 0, "with -broker-faults: request and connection timeout between the brokers; 0 keeps Kafka's 30s")
	flag.BoolVar(&o.kubernetes, "kubernetes", false, "install the Helm chart on a one-node cluster; see tools/kubernetes.sh")
	flag.StringVar(&o.upgradeFrom, "upgrade-from", "", "start a cluster from the weir and "+guestFile+" in this directory, and upgrade it to -weir")
	flag.BoolVar(&o.jobManagersFirst, "jobmanagers-first", false, "with -upgrade-from: upgrade the JobManagers before the TaskManagers")
	flag.Parse()
	if o.state == sentinelState || o.state == clusterState {
		o.redis, o.state = o.state, functions.RedisState
	}
	if o.chaos != 0 {
		o.jobManagers, o.taskManagers, o.election = chaosJobManagers, chaosTaskManagers, cmp.Or(o.election, byEtcd)
	}
	o.election = cmp.Or(o.election, byFile)
	return o.validated()
}

// validated returns the options, or an error if they contradict each other.
func (o *options) validated() (*options, error) {
	if o.jobManagers < 1 || o.jobManagers > 1 && o.taskManagers == 0 || !slices.Contains(elections, o.election) {
		return nil, errors.New("e2e: wrong usage: several JobManagers want a cluster, and an election by " + strings.Join(elections, ", "))
	}
	if o.taskManagers != 0 && (o.taskManagers < 3 || o.embedded) {
		return nil, fmt.Errorf("e2e: wrong usage: a cluster has 3 TaskManagers or more, and Apache Kafka")
	}
	if o.kafkaRecords != ownRecords && (o.kafkaRecords != libraryRecords && o.kafkaRecords != bothRecords || o.embedded || o.kafkaRecords == bothRecords && o.taskManagers > 0) {
		return nil, fmt.Errorf("e2e: wrong usage: records are %s, or with Apache Kafka %s, or with that and one server %s", ownRecords, libraryRecords, bothRecords)
	}
	if o.embedded {
		o.brokerKills = 0
	}
	if o.chaos != 0 && (o.chaos < 0 || o.chaos < shortestChaos && !o.faultless || o.embedded || o.s3 || o.topic || o.election == byFile) {
		return nil, fmt.Errorf("e2e: wrong usage: chaos takes at least %v, and Apache Kafka, no other storage and no election by a file", shortestChaos)
	}
	if (o.loopback || o.faultless) && o.chaos == 0 {
		return nil, errors.New("e2e: wrong usage: only chaos has a proxy on loopback, and a calm run")
	}
	if (o.s3 || o.topic) && (o.embedded || o.s3 && o.topic) {
		return nil, errors.New("e2e: wrong usage: checkpoints in S3, or in Kafka, want Apache Kafka")
	}
	if o.state == functions.RedisState && o.chaos != 0 {
		return nil, errors.New("e2e: wrong usage: there is no chaos with state in Redis")
	}
	if flag.NArg() > 0 || o.kills < 2*len(failpoints) || o.records < 1000 || o.rate < 1 || o.brokerKills < 0 {
		return nil, fmt.Errorf("e2e: wrong usage: at least %d kills, so that each failpoint is hit, and 1000 records", 2*len(failpoints))
	}
	if o.upgradeFrom != "" && (o.weir == "" || o.jobManagers < 2 || o.s3 || o.topic) || o.kubernetes && (o.embedded || o.taskManagers > 0) {
		return nil, errors.New("e2e: wrong usage: -upgrade-from requires -weir, 2 JobManagers and checkpoints in a directory; -kubernetes excludes -embedded and -taskmanagers")
	}
	return o, o.checkBrokerFaults()
}

func main() {
	o, err := parse()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if o.chaos > 0 { // no proxy knows the way to its hosts; loopback is left out of one already
		if err := os.Setenv("NO_PROXY", os.Getenv("NO_PROXY")+",198.18.0.0/15"); err != nil {
			panic(err) // the name is a good one
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	run := prove
	if (o.chaos > 0 || o.try) && !o.loopback && os.Geteuid() != 0 {
		run = proveWithoutRoot
	}
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
}

// proveWithoutRoot is prove for a user who may not give processes a network and a disk of their own: in a user namespace, where that gives
// the right to, and else on loopback. For the first it fetches what is not on this machine, since nothing can be fetched from there.
func proveWithoutRoot(ctx context.Context, o *options) error {
	err := network.AsRoot(ctx, "-try-chaos")
	if o.try || ctx.Err() != nil {
		return err
	}
	if err != nil {
		say("this is not root, and gets no namespaces: %v", err)
		o.loopback = true
		return prove(ctx, o)
	}
	say("this is not root: it runs in a user namespace")
	if out, err := exec.CommandContext(ctx, "go", "mod", "download").CombinedOutput(); err != nil {
		return fmt.Errorf("fetch modules: %w: %s", err, out)
	}
	cache, err := kafkaCache()
	if err != nil {
		return err
	}
	if err := kafkabroker.Fetch(ctx, cache, o.kafka); err != nil {
		return err
	}
	if o.election == byEtcd {
		if _, err := etcdserver.Build(ctx); err != nil {
			return err
		}
	}
	return network.AsRoot(ctx, os.Args[1:]...)
}

var errBad = errors.New("the history is bad")

func prove(ctx context.Context, o *options) (err error) {
	dir, err := os.MkdirTemp("", "weir-e2e-")
	if err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	defer func() {
		if err != nil && !o.try || o.keep {
			fmt.Fprintf(os.Stderr, "e2e: data and logs are in %s\n", dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	if o.try {
		return tryMachines(ctx, dir)
	}
	say("seed %d", o.seed)
	if o.loopback {
		say("it runs on loopback behind a proxy")
	}
	w, err := openWorld(ctx, o, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.close()) }()
	switch {
	case len(o.brokerFaults) > 0:
		return w.proveOnThreeBrokers(ctx)
	case o.kubernetes:
		return w.proveOnKubernetes(ctx)
	case o.upgradeFrom != "":
		return w.proveUpgrade(ctx)
	case o.chaos > 0:
		return w.chaosAndReport(ctx)
	}
	return w.proveOnce(ctx)
}

func (w *world) proveOnce(ctx context.Context) error {
	r, err := w.run(ctx)
	if err != nil {
		return err
	}
	if w.s3 {
		say("%d requests to S3, one in %d with a fault", w.network.Requests(), s3FaultEvery)
	}
	if w.state == functions.RedisState {
		say("Redis was killed, flushed or paused %d times, and full %d times; a replica took over %d times", r.redisFaults, r.redisFills, r.redisFailovers)
	}
	verdict := history.Check(&r.history)
	tell(&verdict)
	say("failpoints hit %v, parallelism changed %d times, %d %% through while faults ran", r.hits, r.rescales, r.throughPercent)
	fmt.Println("e2e: " + lastLine(&r.tally, &verdict))
	if !verdict.Good() {
		return errBad
	}
	if w.state == functions.DiskState && r.workerKills > 0 && !w.embedded { // weir dev does not log it
		if err := w.resumed(); err != nil {
			return err
		}
	}
	return errors.Join(w.usedLibrary(), r.enough(w.options))
}

// resumed wants some task to have begun from images of its key groups: else the run says nothing of them.
func (w *world) resumed() error {
	log, err := os.ReadFile(w.log.Name())
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	n := bytes.Count(log, []byte("state resumed from this host's disk"))
	say("%d tasks have begun from images on disk", n)
	if n == 0 {
		return errors.New("no task has begun from images on disk")
	}
	return nil
}

// tell prints what was found and the totals.
func tell(v *history.Verdict) {
	for _, detail := range v.Details {
		fmt.Println("e2e:", detail)
	}
	say("%s", v.String())
}

func lastLine(t *tally, v *history.Verdict) string {
	return fmt.Sprintf("worker kills %d, broker kills %d, records %d, lost %d, doubled %d, out of order %d",
		t.workerKills, t.brokerKills, v.Records, v.Lost, v.Doubled, v.OutOfOrder)
}

// say tells progress, with the time of day, on standard error.
func say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s  %s\n", time.Now().UTC().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}
