package taskmanager

import "github.com/weir-run/weir/runtime/taskmanager/internal/batch"

const (
	// apartEvery: of the batches with messages of several functions, one of so many is called function by function when
	// telemetry is on. A call costs a guest in Go as much as two or three messages, so that it is 2 % of the time of ten
	// functions, and 0.5 % of three.
	apartEvery = 16
	// rateMessages is what a rate remembers: enough to be steady, and gone within a second of another load.
	rateMessages = 1024
)

// metered is an Invoker that knows what its last Call spent, in units of fuel, and before the first one what it took to begin.
type metered interface{ Fuel() int64 }

// rate is what a function's messages spent, in calls without others. Older calls count for less.
type rate struct{ fuel, messages float64 }

func (r *rate) add(fuel int64, messages int) {
	if r.messages > rateMessages {
		r.fuel, r.messages = r.fuel/2, r.messages/2
	}
	r.fuel += float64(fuel)
	r.messages += float64(messages)
}

// of is what so many messages are expected to spend.
func (r *rate) of(messages int16) float64 {
	if r.messages == 0 {
		return 0
	}
	return r.fuel / r.messages * float64(messages)
}

// wantsApart says whether a batch is to be called function by function: the first of some that are mixed, and each with a
// function of which nothing is known.
func (m *meter) wantsApart(t *task, b *invocation) bool {
	if m == nil || !b.Mixed() {
		return false
	}
	m.fit(t.scope.Plan)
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

// attribute gives the fuel of a call to the functions that it was for: exactly where it was one, else in proportion to what
// their messages spend in calls of their own.
func (m *meter) attribute(b *invocation, spent int64) {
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
	m.counted.functions[first].fuel += left // what rounding leaves
}

// callApart makes one guest call per function of a batch.
func (t *task) callApart(module int, b *invocation) error {
	if t.meter.one == nil {
		t.meter.one = new(invocation)
	}
	one := t.meter.one
	var called [batch.MaxMessages]bool
	for i := range b.NumGroups {
		if called[i] {
			continue
		}
		one.Reset()
		for j := i; j < b.NumGroups; j++ {
			g := &b.Groups[j]
			if g.Target != b.Groups[i].Target {
				continue
			}
			called[j] = true
			for at := g.First; at >= 0; at = b.Next[at] {
				one.Add(&b.Messages[at], g.Hash)
			}
		}
		if err := t.call(module, one); err != nil {
			return err
		}
	}
	return nil
}

// callAlone leaves every message of a batch to be called by itself.
func (t *task) callAlone(b *invocation) {
	for i := range b.NumGroups {
		t.leave(b, b.Groups[i].First)
	}
}
