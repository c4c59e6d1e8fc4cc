package window

import "slices"

// The panes of sessions are as long as the gap, so all messages in a pane belong to one session,
// and a session is a run of adjacent panes that are joined. Merging two sessions moves no data.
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

// lastPane returns the last pane of the session that contains p.
func (o *Operator) lastPane(p Pane) Pane {
	p.Exists = true
	for next := o.Read(p.Number + 1); o.joined(&p, &next); next = o.Read(p.Number + 1) {
		p = next
	}
	return p
}

// session returns the panes of the session that ends with last, in order.
func (o *Operator) session(last Pane) []Pane {
	o.panes = append(o.panes[:0], last)
	for p := o.Read(last.Number - 1); o.joined(&p, &last); p = o.Read(last.Number - 1) {
		o.panes, last = append(o.panes, p), p
	}
	slices.Reverse(o.panes)
	return o.panes
}

// lateForSession reports whether the session that a message would join has expired.
func (o *Operator) lateForSession(t int64) bool {
	if !o.expired(t + o.Spec.Size) {
		return false
	}
	p := o.Read(t / o.Spec.Size)
	p.Last = max(p.Last, t)
	p = o.lastPane(p)
	return o.expired(o.end(&p))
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
	if t.Action == Early {
		return o.fireSessionEarly(t)
	}
	pair := o.readRange(t.ID, t.ID+2)
	if len(pair) == 0 || pair[0].Number != t.ID || len(pair) == 2 && o.joined(&pair[0], &pair[1]) {
		return Firing{}
	}
	end := o.end(&pair[0])
	if t.Action == Cleanup && end != t.At { // a late message has extended the session
		return Firing{}
	}
	if !o.closed(end) {
		o.schedule(OnTime, t.ID, end)
		return Firing{}
	}
	panes := o.session(pair[0])
	f := o.firing(t, panes[0].First, end, panes)
	for i := range panes {
		o.cancelEarly(panes[i].Number, &panes[i])
	}
	if o.finish(t, end) {
		o.remove(panes, t.ID+1)
	}
	return f
}

// fireSessionEarly fires an open session, unless the timer of a later pane does.
func (o *Operator) fireSessionEarly(t Timer) Firing {
	p := o.Read(t.ID)
	for next := o.Read(t.ID + 1); o.joined(&p, &next); next = o.Read(p.Number + 1) {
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
