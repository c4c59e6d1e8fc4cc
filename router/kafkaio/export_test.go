package kafkaio

// Clean applies retention at once, instead of when it is their time.
func (e *Embedded) Clean() { e.broker.ApplyRetention() }

// RefuseAtOnce makes refusals final without the grace period, for tests on the real clock.
func (e *Egress) RefuseAtOnce() { e.refusalGrace = 0 }
