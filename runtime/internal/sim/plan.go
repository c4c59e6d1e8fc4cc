package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// plan is what a seed makes of a run: its size, its faults, and how it favours one kind of step over another. Every run is
// different in all of it, since a fault that is always there hides what happens without it.
type plan struct {
	taskManagers int
	parallelism  int
	keyGroups    int
	partitions   int
	interval     time.Duration // of epochs; 0 is auto
	poll         int           // records per fetch
	gated        bool          // guest calls are steps
	inline       int           // bytes of an epoch that its manifest holds

	inputs, calls int // of the workload
	sources       int // keys of inputs

	kills    int // of the process
	powerOff int // of those in a hundred, how many take unsynced writes back
	pauses   int // a process is replaced while it lives on
	behind   int // how much less often such a process moves
	deploys  int // with another parallelism, or another version
	blinks   int // times when nothing can be read
	full     int // times when nothing can be written

	// Of the second generation.
	copies  bool // counters write at-least-once output too
	cancels int  // the job is canceled, and runs again when somebody looks after it

	// Of the third generation.
	takeovers int // a JobManager leads while the tasks of the one before run; then each has a process of its own

	// Of the fourth generation.
	saves int // savepoints of the job
	moves int // it is stopped with a savepoint, deleted, and made anew from that

	regroups bool // each move changes keyGroups

	// Of the fifth generation.
	scales int // the job comes to one task, and back to several

	// Of the sixth generation.
	losses int // of one TaskManager of several, which then have a process each

	// Of the seventh generation.
	orders   int  // for clerks, which set timers and fail
	attempts int  // of a message that fails
	misfits  int  // deployments that have to be refused
	reads    int  // of state
	tears    int  // times when files are written in part; then a loss of power takes deletions back too
	elects   bool // takeovers are not chosen by the seed: things go wrong with a lease instead
	// pondering makes it a step when a JobManager sees that another one leads. One that lives on would else look a thousand times in a second that passes.
	pondering bool
	hesitant  bool // an operator who has looked at the job takes a step to stop it

	// Of the eighth generation.
	little int // bytes of an epoch's output that share one lane

	// Of the ninth generation.
	lacking int64 // bytes of changes that state which is read ahead may lack at the barrier; below 0 none is read

	// Of the tenth generation.
	latest      bool          // the ingress starts at the end of its partitions
	resolveTime time.Duration // how long the ingress takes to find that end
	redeploys   int           // rollbacks, and deployments that change the ingress IDs
	trunks      bool          // TaskManagers have wire.FeatureTrunks
	older       string        // a TaskManager without any named feature, or ""

	standbys int // of each task, in StandbyGeneration

	subscribes bool // in SubscriptionGeneration

	remoteStorage bool // the storage counts requests and reports outages, as S3 does

	// Of EventTimeGeneration.
	samples  int // rounds of event-time input
	maxDrift time.Duration

	modes   modesPlan
	parcels parcelPlan
	undo    restorePlan

	storageFaults int // refusals and doubts per thousand operations
	brokerFaults  int

	weights [kinds]int
	events  int // steps between two events, on average
	time    int // steps between two advances of time, on average
}

// sizes of runs: small enough that thousands take a minute, large enough that epochs, folds and sweeps come several times.
const (
	maxInputs  = 24
	maxOrders  = 16
	maxCalls   = 6
	maxSources = 5
	keyGroups  = 8
	// MaxPartitions is how many partitions the topics of a Broker have.
	MaxPartitions = 4
)

// newRandom makes the numbers of a seed: first those of its plan, then those of its steps.
func newRandom(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x5157)) }

// draw makes the plan of a seed.
func draw(seed uint64, options Options, r *rand.Rand) plan {
	p := newPlan(r)
	for _, later := range []struct {
		generation int
		stream     uint64
		draw       func(*rand.Rand)
	}{{2, 0x324e, p.second}, {3, 0x3352, p.third}, {4, 0x3453, p.fourth}, {5, 0x3554, p.fifth}, {6, 0x3655, p.sixth}, {7, 0x3756, p.seventh}, {8, 0x3857, p.eighth}, {9, 0x3958, p.ninth}, {10, 0x3a59, p.tenth}, {10, 0x7472, p.drawReleases}} {
		if options.Generation == 0 || options.Generation >= later.generation {
			later.draw(rand.New(rand.NewPCG(seed, later.stream)))
		}
	}
	if options.Generation == EventTimeGeneration {
		p.eventTime(rand.New(rand.NewPCG(seed, 0x3b5a)))
	}
	if options.Generation == ModesGeneration {
		p.drawModes(rand.New(rand.NewPCG(seed, 0x3d88)))
	}
	if options.Generation == StandbyGeneration {
		p.drawStandbys(rand.New(rand.NewPCG(seed, 0x5b86)))
	}
	if options.Generation == ParcelGeneration {
		p.drawParcels(rand.New(rand.NewPCG(seed, 0x3c5b)))
	}
	if options.Generation == RegroupGeneration {
		p.drawRegroups(rand.New(rand.NewPCG(seed, 0x3d87)))
	}
	if options.Generation == WorkflowGeneration {
		p.drawWorkflows(rand.New(rand.NewPCG(seed, 0x3e91)))
	}
	if options.Generation == SubscriptionGeneration {
		p.drawSubscriber(rand.New(rand.NewPCG(seed, 0x3e96)))
	}
	if options.Generation == CombinedGeneration {
		p.drawCombined(rand.New(rand.NewPCG(seed, 0x3e13)))
	}
	if options.Generation == ReplayGeneration {
		p.drawReplays(rand.New(rand.NewPCG(seed, 0x3f12)))
	}
	if options.Generation == RestoreGeneration {
		p.drawRestores(rand.New(rand.NewPCG(seed, 0x3f02)))
	}
	p.latest = p.latest && options.Workload == 0 // a fixed workload must be produced whole
	p.omit(options.Without)
	p.elects = p.elects && p.takeovers > 0
	return p
}

func newPlan(r *rand.Rand) plan {
	p := plan{
		taskManagers: 1 + r.IntN(2), parallelism: 1 + r.IntN(4), partitions: 1 + r.IntN(MaxPartitions),
		keyGroups: keyGroups, attempts: 1, little: -1, lacking: -1, poll: 1 + r.IntN(6), gated: r.IntN(2) == 0,
		inputs: 4 + r.IntN(maxInputs-3), calls: r.IntN(maxCalls + 1), sources: 1 + r.IntN(maxSources),
		kills: r.IntN(4), powerOff: r.IntN(101), pauses: r.IntN(3), behind: 1 << r.IntN(7), deploys: r.IntN(4), blinks: r.IntN(2) * r.IntN(2), full: r.IntN(2) * r.IntN(3),
		events: 6 + r.IntN(30), time: 10 + r.IntN(60),
	}
	p.undo.points.Disabled = true                          // their writes would change the runs of the kept seeds
	p.inline = []int{-1, 100 + r.IntN(2000), 0}[r.IntN(3)] // never, small epochs, all
	if r.IntN(2) == 0 {
		p.interval = time.Duration(1+r.IntN(20)) * time.Millisecond
	}
	if r.IntN(2) == 0 {
		p.storageFaults = r.IntN(60)
	}
	if r.IntN(2) == 0 {
		p.brokerFaults = r.IntN(150)
	}
	for k := range p.weights[:output] {
		p.weights[k] = 1 << r.IntN(5)
	}
	return p
}

// second draws what the second generation of runs has more than the first. It has numbers of its own, so that a seed's run
// of the first generation is what it was. Each is rare, since it takes steps from what runs had before.
func (p *plan) second(r *rand.Rand) {
	p.copies = r.IntN(2) == 0
	p.weights[output] = 1 << r.IntN(3) // slow, so that a crash finds some under way
	if r.IntN(3) == 0 {
		p.cancels = 1 + r.IntN(3)
	}
}

// third draws what the third generation has more than the second, as that does: in a third of the runs.
func (p *plan) third(r *rand.Rand) {
	if r.IntN(3) == 0 {
		p.takeovers = 1 + r.IntN(6)
	}
}

// fourth draws what the fourth generation has more than the third, as those do.
func (p *plan) fourth(r *rand.Rand) {
	if r.IntN(3) == 0 {
		p.saves = 1 + r.IntN(4)
	}
	if r.IntN(4) == 0 {
		p.moves = 1 + r.IntN(3)
	}
}

// fifth draws what the fifth generation has more than the fourth, as those do.
func (p *plan) fifth(r *rand.Rand) {
	if r.IntN(4) == 0 {
		p.scales = 2 + r.IntN(5)
	}
}

// sixth draws what the sixth generation has more than the fifth, as those do.
func (p *plan) sixth(r *rand.Rand) {
	if r.IntN(4) == 0 {
		p.losses, p.taskManagers = 1+r.IntN(4), 2+r.IntN(2)
	}
}

// seventh draws what the seventh generation has more than the sixth, as those do. Orders take the place of half of the inputs.
func (p *plan) seventh(r *rand.Rand) {
	if r.IntN(5) == 0 {
		p.orders, p.attempts, p.inputs = 2+r.IntN(maxOrders-1), 2+r.IntN(2), p.inputs/2
	}
	if r.IntN(8) == 0 {
		p.misfits, p.reads = 1+r.IntN(2), 1+r.IntN(6)
	}
	if r.IntN(8) == 0 {
		p.tears, p.kills, p.powerOff = 1+r.IntN(3), max(p.kills, 1), 100
	}
	p.elects, p.pondering = r.IntN(4) == 0, true
}

// eighth draws what the eighth generation has more than the seventh. In a fourth of the runs all output shares a lane, as by default. In another that of some
// epochs does, and lanes are slow, so that one owes something when the next epoch wants another. In the rest none does.
func (p *plan) eighth(r *rand.Rand) {
	p.hesitant = true
	switch r.IntN(4) {
	case 0:
		p.little = 0
	case 1:
		for k := range p.weights {
			p.weights[k] *= 8
		}
		p.little, p.weights[broker] = 80+r.IntN(200), 1
		p.parallelism, p.interval, p.inputs = max(p.parallelism, 3), max(p.interval, time.Millisecond), max(p.inputs, maxInputs/2)
	}
}

// ninth draws what the ninth generation has more than the eighth: key groups are read ahead of a move, in half of the runs in several rounds.
func (p *plan) ninth(r *rand.Rand) { p.lacking = r.Int64N(2) }

// tenth adds start positions, redeploys and rollbacks.
func (p *plan) tenth(r *rand.Rand) {
	if p.latest = r.IntN(6) == 0; p.latest {
		p.kills, p.resolveTime = p.kills+1, time.Duration(r.IntN(4000))*time.Millisecond
	}
	if r.IntN(5) == 0 {
		p.redeploys = 2 + r.IntN(5)
	}
}

// EventTimeGeneration selects runs with the event-time workload. It is not part of generation 0,
// because it replaces most of the other input. It needs the run's own broker.
const EventTimeGeneration = 11

func (p *plan) eventTime(r *rand.Rand) {
	p.samples, p.maxDrift = 3+r.IntN(10), time.Duration(r.IntN(2)*(1+r.IntN(20)))*time.Millisecond
	p.inputs, p.orders, p.latest = p.inputs/4, 0, false
}

// String tells everything that the seed has drawn ahead of the run.
func (p plan) String() string {
	type fields plan
	return fmt.Sprintf("%+v", fields(p))
}
