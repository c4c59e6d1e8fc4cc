package sim

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// jobName is the job that every run has. Most checks concern only it; see sideJob.
	jobName = "sim"
	// troubleSteps bounds the part of a run in which there are faults, and calmSteps the part after it, in which
	// everything that is owed has to come: many times what runs take.
	troubleSteps = 6_000
	calmSteps    = 20_000
	// calmTime bounds the second part in virtual time.
	calmTime = 10 * time.Minute
	// retained is how many checkpoints the job keeps.
	retained = 3
	// keptLines of the trace are told with a violation.
	keptLines = 40
)

// Options of a run.
type Options struct {
	Log io.Writer // every step and the roles' own log; nil is silent
	// Workload, when it is not 0, draws the inputs, so that runs of several seeds get the same ones; calls, restores and
	// the start position "latest" then change the result.
	Workload uint64
	// Broker, when there is one, is where inputs come from and outputs go, instead of the run's own model.
	Broker Broker
	// With names operations that the run has in addition to those that the seed draws, and Without
	// those that it does not draw. If Only names any, the seed draws none. What a named operation
	// needs is enabled too.
	With, Without, Only []string
	// Schedule selects other steps for the same plan.
	Schedule uint64
}

// Broker is a broker that is not the run's own, and outlives processes. Its requests do not wait for the scheduler.
type Broker interface {
	Address() string
	Ingress(*taskmanager.IngressRequest) (router.Ingress, error)
	Egress(*taskmanager.EgressRequest) (router.Egress, error)
	// Produce appends an input to a partition.
	Produce(topic string, partition int, key, value string)
	// Records are those that a reader of committed records sees, by partition.
	Records(topic string) [][]Record
	// Break says how many of a thousand reads and writes find their connection broken, and of as many requests are refused, from now on.
	Break(perMille int)
}

// Record is a record of a topic.
type Record struct{ Key, Value string }

// Result is what became of a run.
type Result struct {
	Seed      uint64
	Options   Options
	Plan      string
	Steps     int
	Trace     uint64 // of every step: equal for two runs that went alike
	Check     string // that found something; empty when none did
	Violation string
	Last      []string // steps before it
	History   *history.History
	State     uint64 // hash of the state at the end
	Output    uint64 // hash of the output per key at the end

	Operations []string       // that were enabled
	Reached    map[string]int // how often each operation happened, and each of their paths was passed
}

// Good says that nothing was found.
func (r *Result) Good() bool { return r.Check == "" }

// world is one run.
type world struct {
	seenRunning atomic.Bool // the job has been reported as running

	options    Options
	random     *rand.Rand
	drawn      *rand.Rand // of the inputs
	plan       plan
	operations []operation          // that are enabled
	left       map[string]int       // how often each is still to happen
	states     []functions.StateKey // of the job, by number
	scheduler  *scheduler
	disk       *disk
	late       lateWrites
	logs       *logs
	manifests  manifests
	custody    *custody
	meter      *meter // optional

	lives       int
	leaderships uint64
	processes   []*process              // alive, the oldest first
	front       atomic.Pointer[process] // the newest
	started     time.Time
	revived     time.Time // when somebody last looked after the jobs, without faults
	calm        bool
	faultsTill  int // step up to which the disk is full, or cannot be read
	tearsTill   int // and up to which it tears files
	blind       bool
	epochs      int

	inputs      []history.Input
	byPart      [][]history.Input // as produced, by partition
	orders      []Record
	timeline    timeline
	books       bookModel
	ledger      *ledger
	service     *service
	held        []*heldRequest
	sleep       sleepState
	undo        restoreModel
	sides       *sideJobs
	shop        shopModel
	wallets     walletModel
	invoices    invoiceModel
	registry    registryModel
	gazette     gazetteModel
	bank        *bank
	backups     backupModel
	code        codeModel
	tickets     ticketModel
	relocations relocations
	meterBursts int // bursts for the job "meter"
	quota       quotaModel
	drafts      draftsModel
	hoard       hoardModel
	tabs        tabModel
	replays     replayModel
	audited     *Audit // the last one,
	auditedAt   int    // and of how many records
	seqs        map[uint16]uint32
	clients     sync.WaitGroup
	wish        chan error              // of the operator: what has come of the last one
	wishes      int                     // how many there were
	outrun      bool                    // it met a record of somebody else
	deployed    map[wire.Attempt]string // by attempt, the JobManager
	lifetimes   []string                // UIDs of the jobs, in their order

	moving  bool                 // the job is to be moved by a savepoint
	moves   int                  // how often it was to be
	cancels bool                 // the job is to be canceled,
	owes    bool                 // once it owes output
	looked  *checkpoint.Manifest // the last of which it is known that it has not consumed all
	resting bool                 // it is told to have come to rest, and nobody has wished otherwise

	mu           sync.Mutex    // guards what follows; a leaf
	firstRun     map[int]int64 // by order ID, in Unix milliseconds
	calls        []*callRecord
	readings     []reading      // that are not judged yet
	reached      map[string]int // by path
	sentBookings map[string]int // by order, the held calls to the books that an operator has sent
	remoteIDs    map[visit]string
	remoteVisits map[string]visit // by ID
	check        string
	found        string
	last         []string
	moved        int    // the last move that was seen to be over
	told         ending // what the operator was told last
}

// violate notes what contradicts the platform's promises; the first counts.
func (w *world) violate(check, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.check == "" {
		w.check, w.found = check, fmt.Sprintf(format, args...)
	}
}

// reach notes that the run has passed one of operation.paths. Any goroutine may call it.
func (w *world) reach(path string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reached[path]++
}

func (w *world) violated() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.check != ""
}

// teller lets several goroutines write to one writer, line by line.
type teller struct {
	mu sync.Mutex // a leaf: what is written to is memory, or a test's output
	to io.Writer
}

func (t *teller) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.to.Write(p)
}

// say keeps the last lines of the trace.
func (w *world) say(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if w.options.Log != nil {
		fmt.Fprintln(w.options.Log, line) // who listens sees what it misses
	}
	if len(w.last) == keptLines {
		w.last = w.last[1:]
	}
	w.last = append(w.last, line)
}

// job is the job of the run at a parallelism, in one of two versions that do the same.
func (w *world) job(parallelism, version int) *functions.Job {
	cluster := functions.Cluster{Address: "memory"}
	if w.options.Broker != nil {
		cluster.Address = w.options.Broker.Address()
	}
	egress := func(topic string) functions.Egress {
		return functions.Egress{ID: topic, Cluster: cluster, Delivery: functions.ExactlyOnce, Topic: topic, Topics: []string{topic}}
	}
	egresses := []functions.Egress{egress(workload.Effects), egress(workload.Acks)}
	if w.plan.has("copies") {
		egresses = append(egresses, egress(Copies))
		egresses[2].Delivery = w.plan.copyDelivery()
	}
	topics := []functions.IngressTopic{{Topic: workload.Inputs, Targets: []functions.TypeName{typeName(workload.Source)}}}
	retry := functions.Retry{Attempts: w.plan.attempts}
	if w.plan.has("orders") {
		egresses = append(egresses, egress(Journal))
		topics = append(topics, functions.IngressTopic{Topic: Orders, Targets: []functions.TypeName{typeName(clerkType)}})
		retry.Backoff, retry.MaxBackoff = backoff, backoff
	}
	var start functions.Start
	if w.plan.has("latest") {
		start.Type = "latest"
	}
	digest := fmt.Sprintf("proof-%d", version)
	job := &functions.Job{
		Name: jobName, Namespace: "default", Parallelism: parallelism, KeyGroups: w.plan.keyGroups, Delivery: functions.ExactlyOnce,
		Checkpoints: functions.Checkpoints{Retain: retained, Interval: w.plan.interval, AlignedTimeout: w.plan.alignedTimeout},
		Restart:     functions.Restart{Strategy: "fixed-delay", Delay: time.Millisecond},
		Standby:     w.plan.standbys, RestorePoints: w.plan.points, Compatibility: w.plan.compatibility,
		Modules: []functions.Module{{
			File: digest, Digest: digest, Description: w.module().Description(), DeadLetter: Dead, Retry: retry,
		}},
		Egresses: egresses,
		Ingresses: []functions.Ingress{{
			ID: "in", Cluster: cluster, Topics: topics, Start: start,
			Invalid: functions.Invalid{NoKey: functions.InvalidDeadLetter, Tombstone: functions.InvalidDeadLetter, Oversize: functions.InvalidDeadLetter, DeadLetter: Dead},
		}},
	}
	for _, op := range w.operations {
		if op.configure != nil {
			op.configure(w, job)
		}
	}
	return job
}

// noteDeploy checks that an attempt belongs to one process, and is in the log before anything of it runs.
func (w *world) noteDeploy(by string, d *wire.Deploy) {
	w.custody.planned(d)
	if d.Version.Job.Name != jobName {
		w.sides.noteUID(d.Attempt.Job)
		return
	}
	w.mu.Lock()
	owner, taken := w.deployed[d.Attempt]
	w.deployed[d.Attempt] = by
	w.mu.Unlock()
	switch {
	case taken && owner != by:
		w.violate("attempt", "attempt %d is deployed by %s and by %s", d.Attempt.Attempt, owner, by)
	case !w.manifests.wrote(d.Manifest.Number):
		w.violate("attempt", "attempt %d starts from manifest %d, which is not durable", d.Attempt.Attempt, d.Manifest.Number)
	}
}

// life numbers the UIDs of a run's jobs, in the order of their first attempts.
func (w *world) life(uid string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.lifetimes, uid) {
		w.lifetimes = append(w.lifetimes, uid)
	}
	return slices.Index(w.lifetimes, uid)
}

// produceInput writes the next input.
func (w *world) produceInput() {
	source := uint16(w.drawn.IntN(w.plan.sources))
	w.seqs[source]++
	in := history.Input{Source: source, Input: workload.Input{
		Seq: w.seqs[source], Fanout: uint8(w.drawn.IntN(workload.MaxFanout + 1)), Hops: uint8(w.drawn.IntN(workload.MaxHops + 1)),
	}}
	key, value := workload.SourceKey(source), string(in.Input.Append(nil))
	partition := w.produce(workload.Inputs, key, value)
	w.inputs = append(w.inputs, in)
	w.byPart[partition] = append(w.byPart[partition], in)
	w.scheduler.note("produce %d/%d", source, in.Seq)
}

// produce appends a record to a topic that the job reads, and says in which partition.
func (w *world) produce(topic, key, value string) int {
	partition := w.logs.produce(topic, key, value)
	if b := w.options.Broker; b != nil {
		b.Produce(topic, partition, key, value)
	}
	return partition
}

// owed is how many effects and acknowledgements the inputs so far cause.
func (w *world) owed() (effects, acks int) {
	for _, in := range w.inputs {
		effects += int(in.Fanout) * (int(in.Hops) + 1)
		acks += int(in.Fanout) * int(in.Hops)
	}
	return effects, acks
}

// unanswered is how many calls still wait, answered how many have an answer.
func (w *world) callCounts() (unanswered, answered int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.calls {
		if c.done {
			answered++
		} else {
			unanswered++
		}
	}
	return unanswered, answered
}

// complete says that everything that was asked for has come.
func (w *world) complete() bool {
	waiting, answered := w.callCounts()
	effects, acks := w.owed()
	return !w.moving && waiting == 0 && w.count(workload.Effects) >= effects+answered && w.count(workload.Acks) >= acks && w.copied() &&
		len(w.audit().Owed) == 0 && len(w.totals()) >= len(w.timeline.totals) && w.ledger.complete() &&
		!slices.ContainsFunc(w.operations, func(op operation) bool { return op.complete != nil && !op.complete(w) }) && w.consumed()
}

// records are the outputs of a topic, by partition.
func (w *world) records(topic string) [][]Record {
	if b := w.options.Broker; b != nil {
		return b.Records(topic)
	}
	return w.logs.topics[topic]
}

func (w *world) count(topic string) int {
	n := -w.undo.undone[topic]
	for _, partition := range w.records(topic) {
		n += len(partition)
	}
	return n
}

// consumed says that a checkpoint holds positions behind every input and no message that is under way: some cause nothing
// that can be seen from outside.
func (w *world) consumed() bool {
	latest := w.manifests.latest
	if latest == nil || latest == w.looked {
		return false
	}
	w.looked = latest
	n := int64(0)
	err := w.positions(latest, func(p router.Position) { n += p.Offset })
	if err == nil && n < int64(len(w.inputs)) {
		return false
	}
	cut := newTally()
	if err == nil {
		cut, err = w.expected(latest)
	}
	if err != nil {
		w.violate("cut", "manifest %d: %v", latest.Number, err)
		return false
	}
	return cut.under == 0
}

// older are the processes that have been replaced.
func (w *world) older() []*process {
	front := w.front.Load()
	return slices.DeleteFunc(slices.Clone(w.processes), func(p *process) bool { return p == front })
}
