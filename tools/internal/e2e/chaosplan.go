package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
)

// What may last for a while in a storm.
const (
	stopTask      = "stop a TaskManager and let it go on"
	stopLeader    = "stop the JobManager that leads and let it go on"
	cutTask       = "cut a TaskManager off from the JobManagers"
	cutFromKafka  = "cut a TaskManager off from Kafka"
	cutTasks      = "cut two TaskManagers off from each other"
	cutLeader     = "cut the JobManager that leads off from all others and from Kafka"
	stopResources = "stop the ResourceManager and let it go on"
	cutResources  = "cut the ResourceManager off from all others"
	skewTask      = "set the clock of a TaskManager wrong"
	skewLeader    = "set the clock of the JobManager that leads wrong"
	slowNetwork   = "slow the network"
	fillTask      = "fill the disk of a TaskManager"
	fillShared    = "fill the disk of the checkpoints"
	cutFromEtcd   = "cut a JobManager off from etcd"
	killBroker    = "kill the broker"
	stopBroker    = "stop the broker and let it go on"
	killMember    = "kill a member of etcd"
	killMajority  = "kill a majority of the members of etcd"
)

// What is over at once.
const (
	killTask      = "kill a TaskManager"
	killLeader    = "kill the JobManager that leads"
	killSeveral   = "kill several processes"
	killResources = "kill the ResourceManager"
)

// stops, cuts and skews are counted as such; killings last no time.
var (
	stops    = []string{stopTask, stopLeader, stopResources, stopBroker}
	cuts     = []string{cutTask, cutFromKafka, cutTasks, cutLeader, cutResources, cutFromEtcd}
	skews    = []string{skewTask, skewLeader}
	killings = []string{killTask, killLeader, killResources, killSeveral}
	others   = []string{slowNetwork, fillTask, fillShared, killBroker, killMember, killMajority}
	fills    = []string{fillTask, fillShared}
	ofEtcd   = []string{cutFromEtcd, killMember, killMajority}
)

// clash says whether two things cannot last at once: the end of one would end the other.
func clash(a, b string) bool {
	both := func(kinds ...string) bool { return slices.Contains(kinds, a) && slices.Contains(kinds, b) }
	return a == b || both(stopBroker, killBroker) || both(killMember, killMajority)
}

const (
	// leastHold is longer than what a process may be silent for: a TaskManager and a connection 5 s, and who leads by Kafka 6 s.
	leastHold, holdSpread = 7 * time.Second, 4 * time.Second
	// longHold is longer than tasks wait for a JobManager, which is 30 s. One in longHoldOneIn is as long, in a run of longHoldFrom
	// or more.
	longHold      = 35 * time.Second
	longHoldOneIn = 8
	longHoldFrom  = 10 * time.Minute
	// killSpread is the time in which several processes are killed: so many that some are while others start.
	killSpread                  = 5 * time.Second
	leastSeveral, severalSpread = 8, 13
	// mostKills is how many processes are killed at most in a storm that has something else.
	mostKills = 8
	// mostRest is the longest pause after a storm has been made good.
	mostRest = 2 * time.Second
	// combinedOneIn is which storm has two things that last, after the first ones.
	combinedOneIn = 3
	// leastFlap and flapSpread are how long a connection that comes and goes stays in one state: less and more than a dial takes.
	leastFlap, flapSpread = 100 * time.Millisecond, 2 * time.Second
	flapOneIn             = 3
	// leastDelay and delaySpread slow a packet each way, as far hosts do.
	leastDelay, delaySpread = 10 * time.Millisecond, 90 * time.Millisecond
	// mostSkew is how many minutes a clock is ahead or behind at most: more than the hour from which on Kafka refuses records, and less than
	// the day for which answers are kept.
	mostSkew = 120
	// anyOneIn is which cut from etcd is of any JobManager; the others are of the one that leads, which has most to lose.
	anyOneIn = 4
)

// theLeader stands for the name of the JobManager that leads when its storm comes.
const theLeader = "who leads"

// way says in which directions a cut loses packets.
type way int

const (
	bothWays way = iota
	fromVictim
	toVictim
)

// lasting is something that goes on for as long as its storm.
type lasting struct {
	kind    string
	victim  string        // the name of a process, or theLeader; empty: none of weir's
	other   string        // of two that are cut off from each other, the second
	way     way           // of cuts
	flap    time.Duration // of cuts: how long one is whole, and broken, in turn; 0 leaves it broken
	delay   time.Duration // of the slow network
	ahead   int8          // of a wrong clock: by how many minutes; less than 0 is behind
	members []int         // of etcd, that are dead meanwhile

	turn  func(on bool) error // begins and ends it
	felt  func() bool         // of cuts: whether it has held something back
	flaps int                 // how often it has come or gone
}

// killing is the kill -9 of a process.
type killing struct {
	at     time.Duration // since the storm began
	victim string
}

// storm is what happens at once.
type storm struct {
	kind  string // what it is counted as
	lasts []lasting
	kills []killing // in order
	hold  time.Duration
	rest  time.Duration // behind it
}

// omission is what cannot be done on this machine.
type omission struct {
	kinds []string
	why   string
}

func (o omission) String() string { return strings.Join(o.kinds, ", ") + ": " + o.why }

// leaveOut takes from a storm what cannot be done, and gives it. It is drawn all the same, so that a seed has the same storms on every
// machine. Of a storm that is counted as such a thing nothing is left.
func (s *storm) leaveOut(omissions []omission) (what string, left bool) {
	omitted := func(l lasting) bool {
		return slices.ContainsFunc(omissions, func(o omission) bool { return slices.Contains(o.kinds, l.kind) })
	}
	switch at := slices.IndexFunc(s.lasts, omitted); at {
	case -1:
		return "", true
	case 0:
		return s.String(), false
	default:
		what, s.lasts = s.lasts[at].String(), s.lasts[:at] // there are two at most
		return what, true
	}
}

// forecast draws storms: the same ones for a seed, however many there is time for.
type forecast struct {
	random      *rand.Rand
	groups      []*bag   // of kinds, each of which gives a storm in turn
	lasts       []string // all kinds that last
	jobs, tasks []string // names of JobManagers and TaskManagers
	long        bool
	drawn       int
}

func newForecast(o *options) *forecast {
	random := rand.New(rand.NewPCG(o.seed, 3))
	f := &forecast{random: random, long: o.chaos >= longHoldFrom}
	kills := &bag{random: random, kinds: killings} // which are short
	for _, kinds := range [][]string{cuts, stops, skews, others} {
		if o.election != byEtcd {
			kinds = slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return slices.Contains(ofEtcd, kind) })
		}
		f.groups = append(f.groups, kills, &bag{random: random, kinds: kinds})
		f.lasts = append(f.lasts, kinds...)
	}
	for n := range o.jobManagers {
		f.jobs = append(f.jobs, binary.JobManager.Name(n))
	}
	for n := range o.taskManagers {
		f.tasks = append(f.tasks, binary.TaskManager.Name(n))
	}
	return f
}

func (f *forecast) next() storm {
	s := storm{kind: f.groups[f.drawn%len(f.groups)].draw(), rest: f.between(0, mostRest)}
	f.drawn++
	switch s.kind {
	case killTask:
		s.kills = []killing{{victim: f.oneOf(f.tasks)}}
		return s
	case killLeader:
		s.kills = []killing{{victim: theLeader}}
		return s
	case killResources:
		s.kills = []killing{{victim: binary.ResourceManager.Name(0)}}
		return s
	case killSeveral:
		s.hold = killSpread
		s.kills = f.killings(leastSeveral+f.random.IntN(severalSpread), killSpread)
		return s
	}
	s.hold = f.between(leastHold, holdSpread)
	if f.long && f.random.IntN(longHoldOneIn) == 0 {
		s.hold = longHold
	}
	s.lasts = []lasting{f.lasting(s.kind)}
	if f.drawn > len(f.groups) && f.random.IntN(combinedOneIn) == 0 {
		if kind := f.oneOf(f.lasts); !clash(kind, s.kind) {
			s.lasts = append(s.lasts, f.lasting(kind))
		}
	}
	s.kills = f.killings(f.random.IntN(mostKills+1), s.hold)
	return s
}

func (f *forecast) lasting(kind string) lasting {
	l := lasting{kind: kind}
	switch kind {
	case stopLeader, cutLeader, skewLeader:
		l.victim = theLeader
	case stopResources, cutResources:
		l.victim = binary.ResourceManager.Name(0)
	case stopTask, cutTask, cutFromKafka, skewTask, fillTask:
		l.victim = f.oneOf(f.tasks)
	case cutTasks:
		two := f.random.Perm(len(f.tasks))
		l.victim, l.other = f.tasks[two[0]], f.tasks[two[1]]
	case cutFromEtcd:
		l.victim = theLeader
		if f.random.IntN(anyOneIn) == 0 {
			l.victim = f.oneOf(f.jobs)
		}
	case killMember:
		l.members = []int{f.random.IntN(etcdMembers)}
	case killMajority: // all, or all but one, which answers and can decide nothing
		l.members = f.random.Perm(etcdMembers)[f.random.IntN(2):]
	case slowNetwork:
		l.delay = f.between(leastDelay, delaySpread)
	}
	if slices.Contains(skews, kind) {
		l.ahead = int8(1 + f.random.IntN(mostSkew))
		if f.random.IntN(2) == 0 {
			l.ahead = -l.ahead
		}
	}
	if slices.Contains(cuts, kind) {
		l.way = way(f.random.IntN(int(toVictim) + 1))
		if f.random.IntN(flapOneIn) == 0 {
			l.flap = f.between(leastFlap, flapSpread)
		}
	}
	return l
}

// killings are n of any processes within a time.
func (f *forecast) killings(n int, within time.Duration) []killing {
	kills := make([]killing, n)
	for i := range kills {
		kills[i] = killing{at: f.between(0, within), victim: f.oneOf(slices.Concat(f.jobs, f.tasks, []string{binary.ResourceManager.Name(0)}))}
	}
	slices.SortFunc(kills, func(a, b killing) int { return int(a.at - b.at) })
	return kills
}

func (f *forecast) oneOf(names []string) string { return names[f.random.IntN(len(names))] }

func (f *forecast) between(least, spread time.Duration) time.Duration {
	return (least + time.Duration(f.random.Int64N(int64(spread)))).Round(time.Millisecond)
}

// String tells all that was drawn, but for the rest.
func (s *storm) String() string {
	var parts []string
	for i := range s.lasts {
		parts = append(parts, s.lasts[i].String())
	}
	if len(parts) == 0 {
		parts = append(parts, s.kind)
	} else {
		parts = append(parts, "for "+s.hold.String())
	}
	for _, k := range s.kills {
		parts = append(parts, fmt.Sprintf("kill %s after %v", k.victim, k.at))
	}
	return strings.Join(parts, ", ")
}

func (l *lasting) String() string {
	var parts []string
	for _, name := range []string{l.victim, l.other} {
		if name != "" {
			parts = append(parts, name)
		}
	}
	for _, n := range l.members {
		parts = append(parts, fmt.Sprintf("etcd%d", n+1))
	}
	if slices.Contains(cuts, l.kind) {
		parts = append(parts, [...]string{"both ways", "what the first sends", "what the first is sent"}[l.way])
	}
	if l.flap > 0 {
		parts = append(parts, fmt.Sprintf("on and off every %v", l.flap))
	}
	if l.delay > 0 {
		parts = append(parts, fmt.Sprintf("%v each way", l.delay))
	}
	if l.ahead != 0 {
		parts = append(parts, fmt.Sprintf("%+d minutes", l.ahead))
	}
	if len(parts) == 0 {
		return l.kind
	}
	return fmt.Sprintf("%s (%s)", l.kind, strings.Join(parts, ", "))
}

// bag gives every kind once before it gives one again, in a random order.
type bag struct {
	random *rand.Rand
	kinds  []string
	left   []int
}

func (b *bag) draw() string {
	if len(b.left) == 0 {
		b.left = b.random.Perm(len(b.kinds))
	}
	kind := b.kinds[b.left[0]]
	b.left = b.left[1:]
	return kind
}
