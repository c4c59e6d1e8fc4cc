package outbound

import "github.com/weir-run/weir/functions"

// Awaited returns the number of pending calls that timers wait for; see loading.CatchUp. A call that
// another job has accepted may take days, so it only gets back the time that it has lost.
func (d *Dispatcher) Awaited() (calls int) {
	for _, t := range d.tickets {
		if t.awaited && (!t.accepted || d.Scope.Steady < d.Scope.CatchUp.Lost) {
			calls++
		}
	}
	return calls
}

// deliver queues a result of a call.
func (d *Dispatcher) deliver(t *ticket, m *functions.Message) {
	if t.awaited {
		m.Ext = d.Scope.CatchUp.Mark(m.Ext)
	}
	d.Queue.Append(m)
}
