package page

import "fmt"

// peerRuns are the stored runs of the counter. A run measures Weir before and after the other systems.
type peerRuns []struct {
	Rows []struct {
		System, Delivery string
		Latency          *latency
	}
	Calls []struct {
		latency
		System, Failed string
		Connections    int
	}
}

// latency has its percentiles in milliseconds. Only HTTP has a rate.
type latency struct{ P50, P99, CallsPerSecond number }

// Kafka returns a system's mean exactly-once latency from Kafka to Kafka.
func (all peerRuns) Kafka(system string) (latency, error) {
	var found []latency
	for _, run := range all {
		for _, row := range run.Rows {
			if row.System == system && row.Delivery == "exactly-once" && row.Latency != nil {
				found = append(found, *row.Latency)
			}
		}
	}
	return all.mean(system, found)
}

// HTTP returns a system's mean latency and rate.
func (all peerRuns) HTTP(system string, connections int) (latency, error) {
	var found []latency
	for _, run := range all {
		for _, c := range run.Calls {
			if c.System == system && c.Connections == connections && c.Failed == "" {
				found = append(found, c.latency)
			}
		}
	}
	return all.mean(system, found)
}

// mean refuses to average several runs, because their flags differ.
func (all peerRuns) mean(system string, found []latency) (mean latency, err error) {
	if len(all) != 1 || len(found) == 0 {
		return mean, fmt.Errorf("want one run with the latency of %s, got %d results in %d runs", system, len(found), len(all))
	}
	n := number(len(found))
	for _, l := range found {
		mean = latency{mean.P50 + l.P50/n, mean.P99 + l.P99/n, mean.CallsPerSecond + l.CallsPerSecond/n}
	}
	return mean, nil
}
