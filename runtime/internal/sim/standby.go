package sim

import (
	"math/rand/v2"
)

// StandbyGeneration selects runs whose job has standbys and loses TaskManagers. A third of them have
// the parcel workload, with its windows, timers, service calls and sleeps. The check "restore"
// compares the state of every promoted standby with its checkpoint.
const StandbyGeneration = 86

func (p *plan) drawStandbys(r *rand.Rand) {
	if r.IntN(3) == 0 {
		p.drawParcels(r)
	}
	p.addStandbys(r)
}

func (p *plan) addStandbys(r *rand.Rand) {
	p.standbys, p.losses, p.taskManagers = 1+r.IntN(2), 3+r.IntN(5), 3
	p.parallelism, p.events = max(p.parallelism, 2), max(p.events, 30) // leaves time to load a standby
	p.kills, p.pauses = min(p.kills, 1), min(p.pauses, 1)              // these end all TaskManagers
}
