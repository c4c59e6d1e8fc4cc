package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// Run makes the run of a seed. It is called in a bubble of testing/synctest, whose clock it moves.
func Run(seed uint64, options Options) *Result {
	w := newWorld(options, draw(seed, options), stream(seed, fmt.Sprint("schedule ", options.Schedule)))
	w.begin()
	w.scheduler.settle()
	w.deploy(w.plan.parallelism, 1)
	w.trouble()
	if !w.violated() {
		w.quiet()
	}
	result := w.result(seed)
	w.close()
	return result
}

func newWorld(options Options, drawn plan, random *rand.Rand) *world {
	if options.Log != nil {
		options.Log = &teller{to: options.Log}
	}
	w := &world{
		options: options, random: random, plan: drawn, scheduler: newScheduler(random), started: time.Now(),
		seqs: map[uint16]uint32{}, deployed: map[wire.Attempt]string{}, firstRun: map[int]int64{},
		operations: drawn.enabled(), reached: map[string]int{},
	}
	w.drawn, w.custody = random, newCustody(w)
	w.ledger, w.service, w.sleep.checked = newLedger(w), newService(w), map[wire.Attempt]bool{}
	w.sides, w.bank, w.shop.wasPaid, w.sentBookings, w.code.started = newSideJobs(w.operations), newBank(), map[string]bool{}, map[string]int{}, map[string][]int{}
	w.hoard.keys = map[string]bool{}
	w.undo.erasedAt, w.undo.undone = map[string]uint64{}, map[string]int{}
	if options.Workload != 0 {
		w.drawn = rand.New(rand.NewPCG(options.Workload, 0x494e))
		w.plan.times["inputs"], w.plan.sources = 1+w.drawn.IntN(maxInputs), 1+w.drawn.IntN(maxSources)
	}
	w.left = maps.Clone(w.plan.times)
	if options.Broker != nil {
		options.Broker.Break(w.plan.brokerFaults / readsPerRequest)
	}
	w.scheduler.weights, w.scheduler.behind, w.scheduler.say = w.plan.weights, w.plan.behind, w.say
	if w.plan.has("elections") {
		w.scheduler.stands = w.stands
	}
	w.states = new(functions.Dictionary).Extend(w.job(1, 1)).States
	w.byPart = make([][]history.Input, MaxPartitions)
	w.logs = newLogs(w.plan.partitions, readingsTopic, workload.Inputs, workload.Effects, workload.Acks, Copies, Orders, Journal, Dead, samplesTopic, totalsTopic,
		parcelsTopic, receiptsTopic, returnsTopic, sideTopic, depositsTopic, purchasesTopic, invoicesTopic, registryTopic, gazetteTopic, startsTopic, ticketsTopic, tabsTopic, postingsTopic, pagesTopic, site(0), site(1))
	w.logs.published = w.leaves
	w.disk = w.newDisk()
	w.manifests.world = w
	return w
}

func (w *world) newDisk() *disk {
	return &disk{files: map[string]*file{}, unsynced: map[string][]deletion{}, durable: w.manifests.written, deleted: w.manifests.deleted}
}

// readsPerRequest is about how often a client reads or writes its connection for one request.
const readsPerRequest = 5

// trouble is the part of a run with faults: it ends when everything planned has happened.
func (w *world) trouble() {
	for range troubleSteps {
		if w.violated() {
			return
		}
		w.scheduler.settle()
		if w.plan.has("elections") {
			w.elect()
		}
		w.look()
		if w.cancels && !w.moving && (!w.owes || w.owing()) && w.idle() {
			w.cancels = false
			w.cancel()
		}
		switch {
		case w.lullStep():
		case w.random.IntN(careSteps) == 0:
			if w.idle() {
				w.care()
			}
		case w.random.IntN(w.plan.events) == 0:
			if !w.operate(func(*operation) bool { return true }) {
				return
			}
		case w.random.IntN(w.plan.time) == 0 || !w.one():
			w.advance()
		}
	}
}

// careSteps is how often, in steps, somebody looks after the job.
const careSteps = 60

// look runs the checks that follow every step.
func (w *world) look() {
	for _, p := range w.processes {
		p.drain()
	}
	w.scheduler.settle()
	w.disk.look()
	w.atRest()
	w.judgeReadings()
	w.ledger.update()
	if w.scheduler.steps > w.tearsTill {
		w.disk.room.Store(0)
	}
	if w.blind && w.scheduler.steps > w.faultsTill {
		w.blind = false
		for _, p := range w.processes {
			p.blind.Store(false)
		}
	}
}

// one lets one held thing happen; false when nothing is held.
func (w *world) one() bool {
	next := w.scheduler.choose()
	if next == nil {
		return false
	}
	w.release(next)
	return true
}

// release lets a held operation happen, perhaps with a fault.
func (w *world) release(next *pending) {
	said := proceed
	if !w.calm {
		said = w.fault(next.kind)
	}
	w.scheduler.note("%s %s%s", next.lane, next.what, []string{"", " is refused", " is in doubt"}[said])
	next.happen(said)
}

// fault draws what the disk or the broker does to an operation.
func (w *world) fault(k kind) verdict {
	rate := 0
	switch k {
	case storage:
		rate = w.plan.storageFaults
		if w.scheduler.steps < w.faultsTill && !w.blind {
			rate = 900
		}
	case broker, output:
		rate = w.plan.brokerFaults
	case external:
		rate = w.plan.externalFaults
	}
	if rate == 0 || w.random.IntN(1000) >= rate {
		return proceed
	}
	return refuse + verdict(w.random.IntN(2))
}

// advance lets time pass: mostly a moment, now and then as long as what waits for seconds.
func (w *world) advance() {
	d := time.Duration(1+w.random.IntN(5)) * time.Millisecond
	if w.random.IntN(4) == 0 {
		d = time.Duration(1+w.random.IntN(1500)) * time.Millisecond
	}
	w.scheduler.note("time +%v", d)
	time.Sleep(d)
}

// operate tries one of the eligible operations that are left, and returns false if there is none.
// Each remaining call has a chance, so operations of equal weight are spread over the whole run.
func (w *world) operate(eligible func(*operation) bool) bool {
	var due []*operation
	for i := range w.operations {
		if op := &w.operations[i]; op.do != nil && eligible(op) {
			for range max(op.weight, 1) * w.left[op.name] {
				due = append(due, op)
			}
		}
	}
	if len(due) == 0 {
		return false
	}
	if op := pick(w.random, due...); op.do(w) {
		w.left[op.name]--
		w.reach(op.name)
	}
	return true
}

// endFaults leaves one healthy process, with one JobManager.
func (w *world) endFaults() {
	w.calm, w.revived = true, time.Now()
	if w.options.Broker != nil {
		w.options.Broker.Break(0)
	}
	w.scheduler.note("calm")
	if older := w.older(); len(older) > 0 {
		for _, p := range older {
			w.end(p, false)
		}
		w.restart()
	}
	w.blind, w.faultsTill, w.tearsTill = false, 0, 0
	w.front.Load().blind.Store(false)
	if front := w.front.Load(); len(front.leaders) > 1 || front.leader.Load().dead.Load() {
		w.succeed(front, false)
	}
}

// quiet is the part without faults, in which all expected results have to come.
func (w *world) quiet() {
	w.endFaults()
	if w.plan.has("orders") && w.options.Broker == nil && (!w.plan.has("latest") || w.seenRunning.Load()) && w.until(func() bool { return len(w.audit().Owed) == 0 }) {
		w.poisonOne()
	}
	for _, op := range w.operations {
		if op.calm != nil {
			op.calm(w)
		}
	}
	if !w.until(w.complete) {
		w.liveness("inputs and calls")
		return
	}
	if w.plan.has("lulls") && w.random.IntN(2) == 0 && !w.until(w.asleep) {
		w.violate("sleep", "the job has no work, but does not go to sleep")
	}
	w.settleDown()
	if w.violated() {
		return
	}
	for !w.plan.points.Disabled && w.one() { // the checks ask the master, which may be expiring a restore point
		w.scheduler.settle()
	}
	w.judge()
}

const (
	// calmAdvance is how far time goes when nothing is held, and reviveAfter how long after that somebody looks after the job.
	calmAdvance = 100 * time.Millisecond
	reviveAfter = 5 * time.Second
)

// restart replaces the process. A JobManager does not see what another one, or a late write of one that is gone, has added
// to the registry: in a cluster the election ends who has lost the lead, here somebody starts it again.
func (w *world) restart() {
	w.end(w.front.Load(), false)
	w.wish, w.outrun = nil, false
	w.scheduler.note("restart")
	w.begin()
}

// until lets things happen until done says so; false when it takes too long, or something is found.
func (w *world) until(done func() bool) bool {
	deadline := time.Now().Add(calmTime)
	for range calmSteps {
		w.scheduler.settle()
		w.look()
		if w.violated() || time.Now().After(deadline) {
			return false
		}
		if w.idle() && w.outrun {
			w.restart()
			continue
		}
		if done() {
			return true
		}
		if w.one() {
			continue
		}
		if time.Since(w.revived) > reviveAfter && w.idle() {
			w.revived = time.Now()
			w.care()
			continue
		}
		w.scheduler.note("time")
		time.Sleep(calmAdvance)
	}
	return false
}

// wait lets things happen for a period.
func (w *world) wait(period time.Duration) {
	end := time.Now().Add(period)
	w.until(func() bool { return time.Now().After(end) })
}

func (w *world) liveness(what string) {
	if w.violated() {
		return
	}
	w.ledger.judge()
	for _, op := range w.operations {
		if op.complete != nil && !op.complete(w) {
			w.violate("liveness", "the results of the operation %s do not come", op.name)
		}
	}
	effects, acks := w.owed()
	waiting, answered := w.callCounts()
	w.violate("liveness", "%s do not come to an end: %d of %d effects, %d of %d acknowledgements, %d calls wait, copies complete: %v, owed to clerks: %v, %d of %d totals", what,
		w.count(workload.Effects), effects+answered, w.count(workload.Acks), acks, waiting, w.copied(), w.audit().Owed, len(w.totals()), len(w.timeline.totals))
}

// settleDown brings the job to rest behind a final epoch, so that what comes twice has come.
func (w *world) settleDown() {
	stopped := false
	for try := 0; try < stopTries && !stopped && !w.violated(); try++ {
		if !w.until(w.idle) {
			break
		}
		w.stop(&stopped)
		w.until(w.idle)
	}
	if !stopped {
		w.liveness("stopping")
	}
}

// stopTries is how often somebody tries to stop the job, and starts the process again when it cannot.
const stopTries = 3

func (w *world) stop(stopped *bool) {
	number := w.wishes + 1
	w.wishFor("stop", func(ctx context.Context, jobs *jobmanager.Manager) error {
		view, err := jobs.Stop(ctx, jobName)
		*stopped = err == nil && view.State == jobmanager.Finished
		if *stopped {
			w.tell(number, view.State)
		}
		if err == nil && !*stopped {
			err = fmt.Errorf("job is %s: %s", view.State, view.Error)
		}
		return err
	})
}

// close ends what lives.
func (w *world) close() {
	w.scheduler.over.Store(true)
	for len(w.processes) > 0 {
		w.end(w.processes[0], false)
	}
	for {
		w.scheduler.settle()
		ended := false
		w.scheduler.heads(func(p *pending) { ended = true })
		if !ended {
			break
		}
		p := w.scheduler.take(w.scheduler.names[0])
		if p.kind != frame {
			p.happen(died)
		}
	}
	w.clients.Wait()
}
