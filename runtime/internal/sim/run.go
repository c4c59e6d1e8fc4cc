package sim

import (
	"context"
	"fmt"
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
	random := newRandom(seed)
	drawn := draw(seed, options, random)
	if options.Schedule != 0 {
		random = rand.New(rand.NewPCG(seed, options.Schedule<<16))
	}
	w := newWorld(options, drawn, random)
	w.begin()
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
	}
	w.drawn, w.custody = random, newCustody(w)
	w.ledger, w.service, w.sleep.checked = newLedger(w), newService(w), map[wire.Attempt]bool{}
	w.undo.erasedAt, w.undo.undone = map[string]uint64{}, map[string]int{}
	if options.Workload != 0 {
		w.drawn = rand.New(rand.NewPCG(options.Workload, 0x494e))
		w.plan.inputs, w.plan.sources, w.plan.calls = 1+w.drawn.IntN(maxInputs), 1+w.drawn.IntN(maxSources), 0
	}
	if options.Broker != nil {
		options.Broker.Break(w.plan.brokerFaults / readsPerRequest)
	}
	w.scheduler.weights, w.scheduler.behind, w.scheduler.say = w.plan.weights, w.plan.behind, w.say
	if w.plan.elects {
		w.scheduler.stands = w.stands
	}
	w.states = new(functions.Dictionary).Extend(w.job(1, 1)).States
	w.byPart = make([][]history.Input, MaxPartitions)
	w.logs = newLogs(w.plan.partitions, workload.Inputs, workload.Effects, workload.Acks, Copies, Orders, Journal, Dead, samplesTopic, totalsTopic,
		parcelsTopic, receiptsTopic, returnsTopic)
	w.logs.published = w.leaves
	w.disk = &disk{files: map[string]*file{}, unsynced: map[string][]deletion{}}
	w.manifests.world = w
	w.disk.durable, w.disk.deleted = w.manifests.written, w.manifests.deleted
	return w
}

// readsPerRequest is about how often a client reads or writes its connection for one request.
const readsPerRequest = 5

// trouble is the part of a run with faults: it ends when everything planned has happened.
func (w *world) trouble() {
	left := w.plan
	w.scheduler.settle()
	w.deploy(left.parallelism, 1)
	for range troubleSteps {
		if w.violated() {
			return
		}
		w.scheduler.settle()
		if w.plan.elects {
			w.elect(&left)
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
			if !w.event(&left) {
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
		rate = w.plan.parcels.externalFaults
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

// faultSteps is how long the disk is full, or cannot be read.
const faultSteps = 30

// event makes one of the planned events happen; false when none is left.
func (w *world) event(left *plan) bool {
	choices := []choice{
		{&left.inputs, w.onceRunning(&left.inputs, w.produceInput)},
		{&left.inputs, w.onceRunning(&left.inputs, w.produceInput)}, // inputs come with the calls, not before or behind everything
		{&left.calls, func() { w.request(left.calls) }},
		{&left.kills, w.kill},
		{&left.pauses, func() {
			if w.epochs == 0 { // two that both make the job are what an election prevents
				left.pauses++
				return
			}
			w.scheduler.note("pause")
			w.front.Load().behind = true
			w.wish = nil
			w.begin()
		}},
		{&left.full, func() { w.scheduler.note("disk full"); w.faultsTill = w.scheduler.steps + faultSteps }},
		{&left.blinks, func() {
			w.scheduler.note("disk cannot be read")
			w.blind, w.faultsTill = true, w.scheduler.steps+faultSteps
			w.front.Load().blind.Store(true)
		}},
		{&left.deploys, func() {
			if w.idle() && !w.moving {
				w.deploy(1+w.random.IntN(4), 1+w.random.IntN(2))
			}
		}},
		{&left.scales, func() { w.scale(left) }},
		{&left.takeovers, func() { w.takeover(left) }},
		{&left.losses, func() { w.lose(w.front.Load()) }},
		{&left.saves, w.save},
		{&left.moves, w.beginMove},
		{&left.cancels, func() { w.cancels, w.owes = true, w.random.IntN(2) == 0 }},
		{&left.orders, w.onceRunning(&left.orders, w.produceOrder)},
		{&left.misfits, w.deployMisfit},
		{&left.reads, w.read},
		{&left.tears, w.tear},
		{&left.redeploys, func() { w.redeploy(left) }},
		{&left.samples, w.produceSamples},
		{&left.parcels.rounds, func() { w.produceParcels(left.parcels.rounds == 0) }},
		{&left.parcels.holds, w.requestHeld},
		{&left.parcels.lulls, w.beginLull},
		{&left.undo.accounts, w.whenIdle(&left.undo.accounts, func() { w.requestAccount(left.undo.accounts) })},
		{&left.undo.restores, w.whenIdle(&left.undo.restores, w.restore)},
		{&left.undo.erasures, w.whenIdle(&left.undo.erasures, w.erase)},
		{&left.undo.diaries, w.whenIdle(&left.undo.diaries, func() { w.startDiary(&left.undo.diaries) })},
	}
	return w.doOne(choices)
}

// choice is a kind of event, and how many of it are left.
type choice struct {
	left *int
	do   func()
}

func (w *world) doOne(choices []choice) bool {
	total := 0
	for _, c := range choices {
		if *c.left > 0 {
			total++
		}
	}
	if total == 0 {
		return false
	}
	at := w.random.IntN(total)
	for _, c := range choices {
		if *c.left == 0 {
			continue
		}
		if at == 0 {
			*c.left--
			c.do()
			return true
		}
		at--
	}
	return true
}

// kill ends the process, and another one begins.
func (w *world) kill() {
	power := w.random.IntN(100) < w.plan.powerOff && len(w.processes) == 1 // another one keeps the machine up
	w.scheduler.note("kill, power off %v", power)
	w.end(w.front.Load(), power)
	w.wish = nil
	w.begin()
}

// tear has the disk take only the beginning of every file, for a while.
func (w *world) tear() {
	room := 1 + w.random.Int64N(4<<10)>>w.random.IntN(6)
	w.scheduler.note("disk takes %d bytes of a file", room)
	w.disk.room.Store(room)
	w.tearsTill = w.scheduler.steps + faultSteps
}

// scale gives the job one task, and several in turn.
func (w *world) scale(left *plan) {
	if !w.idle() || w.moving {
		left.scales++
		return
	}
	w.deploy(1+left.scales%2*(1+w.random.IntN(3)), 1)
}

// takeover has another JobManager lead, while tasks run.
func (w *world) takeover(left *plan) {
	if w.plan.elects {
		w.lapse()
		return
	}
	if w.epochs == 0 { // as with a pause
		left.takeovers++
		return
	}
	livesOn := w.random.IntN(3) == 0
	w.scheduler.note("takeover, and the one before lives on: %v", livesOn)
	w.succeed(w.front.Load(), livesOn)
}

// quiet is the part without faults: one process lives, and everything that is owed has to come.
func (w *world) quiet() {
	w.calm = true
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
	if w.plan.orders > 0 && w.options.Broker == nil && (!w.plan.latest || w.seenRunning.Load()) && w.until(func() bool { return len(w.audit().Owed) == 0 }) {
		w.poisonOne()
	}
	w.closePeriods()
	w.closeWindows()
	if !w.until(w.complete) {
		w.liveness("inputs and calls")
		return
	}
	if w.plan.parcels.lulls > 0 && w.random.IntN(2) == 0 && !w.until(w.asleep) {
		w.violate("sleep", "the job has no work, but does not go to sleep")
	}
	w.settleDown()
	if w.violated() {
		return
	}
	for w.plan.undo.enabled() && w.one() { // the checks ask the master, which may be expiring a restore point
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
	revived := time.Now()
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
		if time.Since(revived) > reviveAfter && w.idle() {
			revived = time.Now()
			w.care()
			continue
		}
		w.scheduler.note("time")
		time.Sleep(calmAdvance)
	}
	return false
}

func (w *world) liveness(what string) {
	if w.violated() {
		return
	}
	w.ledger.judge()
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
