package main

import (
	"math/rand/v2"
	"slices"
	"time"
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
)

// A kind that is listed twice occurs twice as often.
var (
	weirFaults       = []string{killTaskManager, freezeTaskManager, killLeader, freezeLeader, killStandby, rescale, deploy, rollBack}
	dependencyFaults = []string{killBroker, freezeBroker, killPostgres, killPostgres, failService, failService, hangService, hangService}
)

// roundInterval gives 308 faults in 90 minutes.
const roundInterval = 35 * time.Second

type fault struct {
	kind   string
	delay  time.Duration // from the start of the round
	length time.Duration // on either side of the 5 to 9 s after which a silent process is lost
	choice int           // selects the process or the parallelism

	spareLeader bool
}

// round is a fault of Weir and a fault of a dependency, which usually overlap.
type round [2]fault

// plan returns the rounds of a run. Even the shortest has every kind of fault. The leader is spared
// from 20% to 90% of a longer run, so that its leaks can accumulate.
func plan(duration time.Duration, seed uint64) []round {
	random := rand.New(rand.NewPCG(seed, 2))
	between := func(from, to int) time.Duration { return time.Duration(from+random.IntN(to-from)) * time.Millisecond }
	rounds := make([]round, max(len(weirFaults), int(duration/roundInterval)))
	for side, kinds := range [][]string{slices.Clone(weirFaults), slices.Clone(dependencyFaults)} {
		for i := range rounds {
			if i%len(kinds) == 0 {
				random.Shuffle(len(kinds), func(a, b int) { kinds[a], kinds[b] = kinds[b], kinds[a] })
			}
			kind := kinds[i%len(kinds)]
			spareLeader := i >= max(len(kinds), len(rounds)/5) && i < len(rounds)*9/10
			if spareLeader && (kind == killLeader || kind == freezeLeader) {
				kind = killTaskManager
			}
			rounds[i][side] = fault{kind: kind, delay: between(0, 4000), length: between(3000, 14_000), choice: random.IntN(1 << 20), spareLeader: spareLeader}
		}
	}
	return rounds
}
