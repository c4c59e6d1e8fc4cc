package page

import (
	"math"
	"slices"
)

// peerRun is one stored run of `make bench-peers`.
type peerRun struct {
	Flags, Date, Machine, Versions string
	Keys, Tasks                    number
	Large                          bool
	Rows                           []struct {
		setup
		Throughput, Latency map[string]number
	}
	Calls []struct {
		System, Failed                                         string
		Connections                                            int
		CallsPerSecond, P50, P99, SystemMillis, FunctionMillis number
	}
}

// setup is a system with its settings. A run measures some setups twice.
type setup struct{ System, Version, Delivery, Interval string }

type peerRuns []peerRun

// Full returns the run of all systems with the default flags.
func (all peerRuns) Full() peerRun {
	return all.newest(func(r peerRun) bool { return r.Flags == "" })
}

// LargeState returns the newest run with state larger than memory.
func (all peerRuns) LargeState() peerRun {
	return all.newest(func(r peerRun) bool { return r.Large })
}

// Timed returns the newest run that measured a setup's latency under the full run's conditions.
func (all peerRuns) Timed(s setup) peerRun {
	full := all.Full()
	return all.newest(func(r peerRun) bool {
		return r.Keys == full.Keys && r.Tasks == full.Tasks && r.Machine == full.Machine &&
			!math.IsNaN(float64(r.Mean(s, "p50")))
	})
}

func (all peerRuns) newest(matches func(peerRun) bool) (found peerRun) {
	for _, r := range all {
		if matches(r) && r.Date >= found.Date {
			found = r
		}
	}
	return found
}

// Setups lists each setup once, in the order of the run.
func (r peerRun) Setups() (all []setup) {
	for _, row := range r.Rows {
		if !slices.Contains(all, row.setup) {
			all = append(all, row.setup)
		}
	}
	return all
}

// Mean averages a throughput or latency field over the successful measurements of a setup.
func (r peerRun) Mean(s setup, field string) number {
	var sum, n number
	for _, row := range r.Rows {
		if row.System != s.System || row.Delivery != s.Delivery || row.Interval != s.Interval {
			continue
		}
		for _, fields := range []map[string]number{row.Throughput, row.Latency} {
			if v, ok := fields[field]; ok {
				sum, n = sum+v, n+1
			}
		}
	}
	return sum / n
}

// ExactlyOnce returns a system's exactly-once records per CPU-second.
func (r peerRun) ExactlyOnce(system, interval string) number {
	return r.Mean(setup{System: system, Delivery: "exactly-once", Interval: interval}, "recordsPerCPUSecond")
}

// HTTP returns a system's mean requests per second, p50, p99 and CPU milliseconds per request.
func (r peerRun) HTTP(system string, connections int) [4]number {
	var rate, p50, p99, cpu, n number
	for _, c := range r.Calls {
		if c.System == system && c.Connections == connections && c.Failed == "" {
			rate, p50, p99 = rate+c.CallsPerSecond, p50+c.P50, p99+c.P99
			cpu, n = cpu+c.SystemMillis+c.FunctionMillis, n+1
		}
	}
	return [4]number{rate / n, p50 / n, p99 / n, cpu / n}
}
