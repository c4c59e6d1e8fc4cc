package window

import "slices"

// The panes of sessions are as long as the gap, so all messages in a pane belong to one session,
// and a session is a run of adjacent panes that are joined. An aggregating session usually has one
// wide pane instead; see wide.go.
//
// A pane sets a timer for its own end. The timer does nothing if the next pane has joined since,
// and sets itself again if the pane has grown, so most messages do not touch a timer.

// end returns the end of the session, if p is its last pane.
func (o *Operator) end(p *Pane) int64 { return p.Last + o.Spec.Size }

// joined reports whether adjacent panes belong to one session. As in Flink, messages that are
// exactly one gap apart do.
func (o *Operator) joined(earlier, later *Pane) bool {
	return earlier.Exists && later.Exists && later.First <= o.end(earlier)
}

// next returns the pane after p in its session, if there is one.
func (o *Operator) next(p *Pane) Pane {
	next := o.covering(p.Last/o.Spec.Size + 1)
	next.Exists = o.joined(p, &next)
	return next
}

// previous returns the pane before p in its session, if there is one.
func (o *Operator) previous(p *Pane) Pane {
	previous := o.covering(p.First/o.Spec.Size - 1)
	previous.Exists = o.joined(&previous, p)
	return previous
}

// lastPane returns the last pane of the session that contains p.
func (o *Operator) lastPane(p Pane) Pane {
	for next := o.next(&p); next.Exists; next = o.next(&p) {
		p = next
	}
	return p
}

// session returns the panes of the session that ends with last, in order.
func (o *Operator) session(last Pane) []Pane {
	o.panes = o.panes[:0]
	for p := last; p.Exists; p = o.previous(&p) {
		o.panes = append(o.panes, p)
	}
	slices.Reverse(o.panes)
	return o.panes
}

// lateForSession reports whether the session that a message would join has expired.
func (o *Operator) lateForSession(t int64) bool {
	o.loadWide()
	p := o.lastPane(Pane{Exists: true, Last: max(o.covering(t/o.Spec.Size).Last, t)})
	return o.expired(o.end(&p))
}

// addToSession prepares the change from old to p, which may give p another number.
func (o *Operator) addToSession(old, p *Pane) {
	o.loadWide()
	if !o.Spec.Full && !o.NarrowPanes {
		widened := !old.Exists || p.Last/o.Spec.Size != old.Last/o.Spec.Size
		o.bridged = (widened || p.First != old.First) && o.previous(p).Exists || p.Last != old.Last && o.next(p).Exists
	}
	if p.Number = o.home(p); p.Number == old.Number {
		o.scheduleSession(old, p)
	} else {
		o.scheduleSession(&Pane{}, p)
		o.vacate(old)
	}
	o.countWide(p, *old)
}

// scheduleSession sets the timers that the change from old to p requires.
func (o *Operator) scheduleSession(old, p *Pane) {
	switch {
	case old.Exists && !o.closed(o.end(old)):
	case !o.closed(o.end(p)):
		o.schedule(OnTime, p.Number, o.end(p))
	default:
		if last := o.lastPane(*p); o.closed(o.end(&last)) {
			o.schedule(Late, last.Number, o.end(&last))
			p.Early = old.Early
		}
	}
	if p.Early != old.Early {
		o.Store.SetTimer(Timer{Early, p.Number, p.Early}, ProcessingTime, p.Early)
	}
}

func (o *Operator) expireSession(t Timer) Firing {
	o.loadWide()
	if t.Action == Early {
		return o.fireSessionEarly(t)
	}
	last := o.Read(t.ID)
	if !last.Exists || o.next(&last).Exists {
		return Firing{}
	}
	end := o.end(&last)
	if t.Action == Cleanup && end != t.At { // a late message has extended the session
		return Firing{}
	}
	if !o.closed(end) {
		o.schedule(OnTime, t.ID, end)
		return Firing{}
	}
	if t.Action == Cleanup && !o.expired(end) { // an older release has set the timer 1 ms earlier, or the lateness has grown
		o.schedule(Cleanup, t.ID, end)
		return Firing{}
	}
	panes := o.session(last)
	f := o.firing(t, panes[0].First, end, panes)
	for i := range panes {
		o.cancelEarly(panes[i].Number, &panes[i])
	}
	if o.finish(t, end) {
		o.remove(panes, t.ID+1)
		o.countWide(nil, panes...)
	}
	return f
}

// fireSessionEarly fires an open session, unless the timer of a later pane does.
func (o *Operator) fireSessionEarly(t Timer) Firing {
	p := o.Read(t.ID)
	for next := o.next(&p); next.Exists; next = o.next(&p) {
		if p = next; p.Early == t.At {
			return Firing{}
		}
	}
	if !p.Exists || o.closed(o.end(&p)) {
		return Firing{}
	}
	panes := o.session(p)
	return o.firing(t, panes[0].First, o.end(&p), panes)
}
