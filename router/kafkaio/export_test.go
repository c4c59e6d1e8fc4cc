package kafkaio

// Clean applies retention immediately.
func (e *Embedded) Clean() { e.broker.ApplyRetention() }

// RefuseAtOnce makes refusals final without the grace period, for tests on the real clock.
func (e *Egress) RefuseAtOnce() { e.refusalGrace = 0 }

// Suspended reports whether the lane has closed its client for idleness.
func (l *Lane) Suspended() bool {
	l.clientMu.Lock()
	defer l.clientMu.Unlock()
	return l.state == clientSuspended
}
