package sim

import (
	"fmt"
	"maps"
	"slices"
)

// parts are what a run can do without, by name.
func (p *plan) parts() map[string]*int {
	return map[string]*int{
		"inputs": &p.inputs, "calls": &p.calls, "orders": &p.orders, "reads": &p.reads, "samples": &p.samples,
		"parcels": &p.parcels.rounds, "holds": &p.parcels.holds, "lulls": &p.parcels.lulls, "externalFaults": &p.parcels.externalFaults,
		"services": &p.parcels.services, "remotes": &p.parcels.remotes, "steps": &p.parcels.steps, "windows": &p.parcels.windows, "redrives": &p.parcels.redrives,
		"workflows": &p.parcels.workflows,
		"kills":     &p.kills, "pauses": &p.pauses, "takeovers": &p.takeovers, "losses": &p.losses,
		"deploys": &p.deploys, "redeploys": &p.redeploys, "scales": &p.scales, "misfits": &p.misfits, "cancels": &p.cancels, "saves": &p.saves, "moves": &p.moves,
		"blinks": &p.blinks, "full": &p.full, "tears": &p.tears, "storageFaults": &p.storageFaults, "brokerFaults": &p.brokerFaults,
	}
}

// omit takes parts out of a plan.
func (p *plan) omit(names []string) {
	for _, name := range names {
		part := p.parts()[name]
		if part == nil {
			panic(fmt.Sprintf("sim: a plan has no part %q", name))
		}
		*part = 0
	}
}

// Reduce looks for a run that fails by the same check as one that has failed, and has as few parts of its plan as will do. Another broker, or a part less, makes other
// steps of a seed, so each plan is tried under so many schedules. run makes the run of the same seed with other options. Nil when none fails.
func Reduce(failed *Result, schedules uint64, run func(Options) *Result) *Result {
	again := func(o Options) *Result {
		for o.Schedule = range schedules {
			if r := run(o); r.Check == failed.Check {
				return r
			}
		}
		return nil
	}
	options := failed.Options
	least := again(options)
	if least == nil {
		return nil
	}
	drawn := draw(failed.Seed, options, newRandom(failed.Seed))
	parts := drawn.parts()
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		if *parts[name] == 0 {
			continue
		}
		options.Without = append(slices.Clone(least.Options.Without), name)
		if r := again(options); r != nil {
			least = r
		}
	}
	return least
}
