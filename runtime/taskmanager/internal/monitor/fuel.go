package monitor

import "github.com/weir-run/weir/runtime/taskmanager/internal/batch"

const (
	// One in apartEvery mixed batches is split by function to measure each function's fuel. With Go
	// guests, this costs 2% for 10 functions and 0.5% for 3.
	apartEvery = 16
	// rateMessages is the number of messages that a rate averages over.
	rateMessages = 1024
)

// rate is a decaying average of the fuel per message, measured in single-function calls.
type rate struct{ fuel, messages float64 }

func (r *rate) add(fuel int64, messages int) {
	if r.messages > rateMessages {
		r.fuel, r.messages = r.fuel/2, r.messages/2
	}
	r.fuel += float64(fuel)
	r.messages += float64(messages)
}

// of returns the expected fuel for a number of messages.
func (r *rate) of(messages int16) float64 {
	if r.messages == 0 {
		return 0
	}
	return r.fuel / r.messages * float64(messages)
}

// WantsSplit reports whether a batch should run as one call per function, to measure their rates.
func (m *Meter) WantsSplit(b *batch.Batch) bool {
	if m == nil || !b.Mixed() {
		return false
	}
	m.fit(m.scope.Plan)
	m.mixed++
	if m.mixed%apartEvery == 1 {
		return true
	}
	for i := range b.NumGroups {
		if m.rates[b.Groups[i].Target].messages == 0 {
			return true
		}
	}
	return false
}

// attribute divides a call's fuel among its functions in proportion to their rates.
func (m *Meter) attribute(b *batch.Batch, spent int64) {
	first := b.Groups[0].Target
	if !b.Mixed() {
		m.counted.functions[first].fuel += spent
		m.rates[first].add(spent, b.Len)
		return
	}
	var whole float64
	for i := range b.NumGroups {
		whole += m.rates[b.Groups[i].Target].of(b.Groups[i].Count)
	}
	left := spent
	for i := 0; i < b.NumGroups && whole > 0; i++ {
		g := &b.Groups[i]
		part := int64(float64(spent) * m.rates[g.Target].of(g.Count) / whole)
		m.counted.functions[g.Target].fuel += part
		left -= part
	}
	m.counted.functions[first].fuel += left // rounding remainder
}
