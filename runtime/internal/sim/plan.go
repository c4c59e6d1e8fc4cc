package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
)

// plan is what a seed determines before its run starts: its operations, its size, and how it favors
// one kind of step over another. Runs differ in all of it, because a fault that is always there hides
// what happens without it.
type plan struct {
	times         map[string]int // by operation; 0 if it is not enabled
	compatibility string

	taskManagers int
	parallelism  int
	keyGroups    int
	partitions   int
	sources      int           // keys of inputs
	interval     time.Duration // of epochs; 0 is auto
	poll         int           // records per fetch
	gated        bool          // guest calls are steps
	inline       int           // bytes of an epoch that its manifest holds
	little       int           // bytes of an epoch's output that share one lane
	lacking      int64         // bytes of changes that state which is read ahead may lack at the barrier
	attempts     int           // of a message that fails

	alignedTimeout time.Duration
	resolveTime    time.Duration // how long an ingress takes to find the end of its partitions
	remembersKeys  time.Duration // of the bank
	maxDrift       time.Duration
	older          string // a TaskManager without any named feature, or ""
	standbys       int    // of each task
	points         functions.RestorePoints
	parcels        parcelPlan

	powerOff       int // percentage of kills that take unsynced writes back
	storageFaults  int // refusals and unknown outcomes per thousand operations
	brokerFaults   int
	externalFaults int

	weights [kinds]int
	behind  int // how much less often a replaced process moves
	events  int // steps between two operations, on average
	time    int // steps between two advances of time, on average
}

// Runs are small enough that thousands take a minute, and large enough for several epochs,
// compactions and sweeps.
const (
	maxInputs  = 24
	maxOrders  = 16
	maxCalls   = 6
	maxSources = 5
	keyGroups  = 8
	// MaxPartitions is how many partitions the topics of a Broker have.
	MaxPartitions = 4
)

// stream returns a seed's random numbers for one purpose. Each operation has its own, so a new row
// changes no run in which it is not enabled.
func stream(seed uint64, purpose string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(purpose))
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// draw makes the plan of a seed.
func draw(seed uint64, options Options) plan {
	p := newPlan(stream(seed, "plan"))
	p.compatibility = pick(stream(seed, "compatibility"), compatibilities()...)
	enabled := choose(seed, options)
	for _, op := range operations() {
		if enabled[op.name] {
			p.times[op.name] = max(op.times[0]+stream(seed, "times of "+op.name).IntN(op.times[1]-op.times[0]+1), 1)
		}
	}
	for _, op := range p.enabled() {
		if op.prepare != nil {
			op.prepare(&p, stream(seed, "settings of "+op.name))
		}
	}
	return p
}

func newPlan(r *rand.Rand) plan {
	p := plan{
		times: timesOf(), taskManagers: 1 + r.IntN(2), parallelism: 1 + r.IntN(4), partitions: 1 + r.IntN(MaxPartitions),
		keyGroups: keyGroups, attempts: 1, little: -1, lacking: r.Int64N(2), poll: 1 + r.IntN(6), gated: r.IntN(2) == 0,
		sources: 1 + r.IntN(maxSources), powerOff: r.IntN(101), behind: 1 << r.IntN(7), events: 6 + r.IntN(30), time: 10 + r.IntN(60),
		inline: pick(r, -1, 100+r.IntN(2000), 0), // never, small epochs, all
		points: functions.RestorePoints{Disabled: true},
	}
	if r.IntN(2) == 0 {
		p.interval = time.Duration(1+r.IntN(20)) * time.Millisecond
	}
	for k := range p.weights[:output] {
		p.weights[k] = 1 << r.IntN(5)
	}
	p.weights[output], p.weights[external] = 1<<r.IntN(3), 1<<r.IntN(3) // slow, so that a crash finds some in progress
	return p
}

// timesOf returns a plan.times in which the named operations happen once, and no others.
func timesOf(names ...string) map[string]int {
	times := map[string]int{}
	for _, op := range operations() {
		times[op.name] = 0
	}
	for _, name := range names {
		times[name] = 1
	}
	return times
}

// compatibilities returns the values of a job's compatibility that the schema of module.yaml lists.
// The rules that new projects get, which are last, make up about half of the list.
var compatibilities = sync.OnceValue(func() (releases []string) {
	var search func(node any, name string)
	search = func(node any, name string) {
		switch node := node.(type) {
		case map[string]any:
			if values, _ := node["enum"].([]any); name == "compatibility" && len(values) > len(releases) { // parts of a job have fewer
				releases = nil
				for _, v := range values {
					releases = append(releases, v.(string))
				}
			}
			for key, child := range node {
				if key == "anyOf" {
					key = name
				}
				search(child, key)
			}
		case []any:
			for _, child := range node {
				search(child, name)
			}
		}
	}
	var schema any
	if err := json.Unmarshal(functions.JSONSchema(), &schema); err != nil {
		panic("sim: " + err.Error())
	}
	search(schema, "")
	return append(releases, slices.Repeat(releases[len(releases)-1:], len(releases)-2)...)
})

// choose returns the operations that a seed enables.
func choose(seed uint64, options Options) map[string]bool {
	all, enabled := operations(), map[string]bool{}
	var force func(names []string)
	force = func(names []string) {
		for _, name := range names {
			at := slices.IndexFunc(all, func(op operation) bool { return op.name == name })
			if at < 0 {
				panic(fmt.Sprintf("sim: there is no operation %q", name))
			}
			enabled[name] = true
			force(all[at].needs)
		}
	}
	force(slices.Concat(options.Only, options.With))
	if len(options.Only) > 0 {
		return enabled
	}
	wanted := slices.DeleteFunc(slices.Clone(all), func(op operation) bool {
		return stream(seed, op.name).IntN(100) >= op.percent || slices.Contains(options.Without, op.name) || op.ownModel && options.Broker != nil
	})
	slices.SortStableFunc(wanted, func(a, b operation) int { return cmp.Compare(a.percent, b.percent) })
	for {
		at := slices.IndexFunc(wanted, func(op operation) bool { return !enabled[op.name] && fits(&op, all, enabled) })
		if at < 0 {
			return enabled
		}
		enabled[wanted[at].name] = true
	}
}

// fits reports whether an operation can join those that are enabled.
func fits(op *operation, all []operation, enabled map[string]bool) bool {
	absent := func(name string) bool { return !enabled[name] && name != op.name }
	return !slices.ContainsFunc(op.needs, absent) &&
		!slices.ContainsFunc(all, func(other operation) bool {
			return enabled[other.name] && (slices.Contains(op.excludes, other.name) || slices.Contains(other.excludes, op.name))
		}) &&
		!slices.ContainsFunc(knownFailures, func(f knownFailure) bool {
			return slices.Contains(f.operations, op.name) && !slices.ContainsFunc(f.operations, absent)
		})
}

// has reports whether an operation is enabled.
func (p *plan) has(name string) bool {
	n, known := p.times[name]
	if !known {
		panic(fmt.Sprintf("sim: there is no operation %q", name))
	}
	return n > 0
}

// enabled returns the rows of the run's operations, in the table's order.
func (p *plan) enabled() []operation {
	return slices.DeleteFunc(operations(), func(op operation) bool { return !p.has(op.name) })
}

// atMost limits how often an operation happens, to leave steps for another one.
func (p *plan) atMost(name string, n int) { p.times[name] = min(p.times[name], n) }

// atLeast raises how often an operation happens, if it is enabled.
func (p *plan) atLeast(name string, n int) {
	if p.has(name) {
		p.times[name] = max(p.times[name], n)
	}
}

// prepareSlowLanes makes only some epochs share a lane, and slows lanes down, so that one still has
// output when the next epoch wants another.
func (p *plan) prepareSlowLanes(r *rand.Rand) {
	for k := range p.weights {
		p.weights[k] *= 8
	}
	p.little, p.weights[broker] = 80+r.IntN(200), 1
	p.parallelism, p.interval = max(p.parallelism, 3), max(p.interval, time.Millisecond)
	p.atLeast("inputs", maxInputs/2)
}

func (p *plan) prepareStandbys(r *rand.Rand) {
	p.standbys, p.taskManagers = 1+r.IntN(2), 3
	p.parallelism, p.events = max(p.parallelism, 2), max(p.events, 30) // leaves time to load a standby
	p.atLeast("losses", 3+r.IntN(5))
	p.atMost("kills", 1) // these end all TaskManagers
	p.atMost("pauses", 1)
}

// String describes the plan in one line.
func (p plan) String() string {
	type fields plan
	shown := fields(p)
	shown.times = map[string]int{}
	for _, op := range p.enabled() {
		shown.times[op.name] = p.times[op.name]
	}
	return fmt.Sprintf("%+v", shown)
}
