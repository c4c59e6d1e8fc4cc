package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// The kinds of faults. To freeze is to send SIGSTOP, and later SIGCONT.
const (
	killTaskManager   = "kill a TaskManager"
	freezeTaskManager = "freeze a TaskManager"
	killLeader        = "kill the leading JobManager"
	freezeLeader      = "freeze the leading JobManager"
	killStandby       = "kill the standby JobManager"
	rescale           = "rescale, and scale back"
	deploy            = "deploy the other module"
	rollBack          = "roll back"
	killBroker        = "kill a broker"
	freezeBroker      = "freeze a broker"
	killPostgres      = "kill PostgreSQL"
	failService       = "service errors"
	hangService       = "service hangs"

	pathToKafka       = "path from a TaskManager to Kafka"
	pathToPostgres    = "path from a TaskManager to PostgreSQL"
	pathToService     = "path from a TaskManager to the service"
	pathToPeer        = "path from a TaskManager to another"
	pathToLeader      = "path from a TaskManager to the leader"
	leaderPathToKafka = "path from the leader to Kafka"

	erase = "erase a key"
	purge = "erase and purge a key"

	killAll  = "outage: kill all Weir processes"
	pauseJob = "outage: pause the application"

	none = ""
)

// deckSize is the number of rounds that have every kind of fault, except outages.
const deckSize = 8

// A round draws a fault from each deck. A kind that is listed twice occurs twice as often. Most
// rounds have no erasure, because it restarts the job, which would hide a failure to recover.
var decks = [...][deckSize]string{
	{killTaskManager, freezeTaskManager, killLeader, freezeLeader, killStandby, rescale, deploy, rollBack},
	{killBroker, freezeBroker, killPostgres, killPostgres, failService, failService, hangService, hangService},
	{pathToKafka, pathToPostgres, pathToService, pathToPeer, pathToLeader, leaderPathToKafka, none, none},
	{erase, erase, purge, none, none, none, none, none},
}

// substitutes replaces the faults that would hide a leak in the leader or the checkpoint storage.
var substitutes = map[string]string{killLeader: killTaskManager, freezeLeader: killTaskManager, leaderPathToKafka: pathToKafka, purge: erase}

// damage is what happens to the two directions of a path.
type damage struct {
	name      string
	out, back network.Fault
}

var damages = []damage{
	{"cut", network.Fault{Cut: true}, network.Fault{Cut: true}},
	{"slow down", network.Fault{Delay: 2 * time.Second}, network.Fault{Delay: 2 * time.Second}},
	{"cut the responses on", network.Fault{}, network.Fault{Cut: true}},
	{"slightly slow down", network.Fault{Delay: 200 * time.Millisecond}, network.Fault{Delay: 200 * time.Millisecond}},
}

// roundInterval gives about 390 faults in 90 minutes.
const roundInterval = 45 * time.Second

type fault struct {
	kind   string
	delay  time.Duration // from the start of the round
	length time.Duration // on either side of the 5 to 9 s after which a silent process is lost
	choice int           // selects the process or the parallelism
	damage damage        // for a path

	spareLeader bool
}

// round is a set of faults, which usually overlap.
type round []fault

func (r round) String() string {
	var kinds []string
	for _, f := range r {
		kinds = append(kinds, f.kind)
	}
	return strings.Join(kinds, "; ")
}

func countKinds(rounds []round) map[string]int {
	counts := map[string]int{}
	for _, f := range slices.Concat(rounds...) {
		counts[f.kind]++
	}
	return counts
}

// plan returns the rounds of a run. Even the shortest has every kind of fault. The leader is spared
// from 20% to 90% of a longer run, so that its leaks can accumulate.
func plan(duration time.Duration, seed uint64) []round {
	random := rand.New(rand.NewPCG(seed, 2))
	between := func(from, to int) time.Duration { return time.Duration(from+random.IntN(to-from)) * time.Millisecond }
	rounds := make([]round, max(deckSize, int(duration/roundInterval)))
	spared := func(i int) bool { return i >= max(deckSize, len(rounds)/5) && i < len(rounds)*9/10 }
	for _, kinds := range decks {
		drawn := 0
		for i := range rounds {
			if i%len(kinds) == 0 {
				random.Shuffle(len(kinds), func(a, b int) { kinds[a], kinds[b] = kinds[b], kinds[a] })
			}
			kind := kinds[i%len(kinds)]
			if kind == none {
				continue
			}
			spareLeader := spared(i)
			if spareLeader {
				kind = cmp.Or(substitutes[kind], kind)
			}
			rounds[i] = append(rounds[i], fault{
				kind: kind, delay: between(0, 4000), length: between(3000, 14_000), choice: random.IntN(1 << 20),
				damage: damages[drawn%len(damages)], spareLeader: spareLeader,
			})
			drawn++
		}
	}
	// An outage has a round of its own, because another fault could delay it until after its timeout.
	var all []round
	for i, r := range rounds {
		switch all = append(all, r); {
		case i%deckSize == 1 && !spared(i):
			all = append(all, round{{kind: killAll}})
		case i%deckSize == 5:
			all = append(all, round{{kind: pauseJob}})
		}
	}
	return all
}
