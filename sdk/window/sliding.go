package window

import "slices"

// Sliding and tumbling windows are identified by their end. Every window that contains a pane and
// has not expired has a timer. The last window that contains a pane removes it.

// ends returns the ends of the first and last windows that contain a pane.
func (o *Operator) ends(pane int64) (first, last int64) {
	s := o.Spec
	from := pane * s.Pane()
	first = (floorDiv(from-s.Size, s.Slide) + 1) * s.Slide
	last = floorDiv(from, s.Slide) * s.Slide
	return first + s.Size + s.Offset, last + s.Size + s.Offset
}

// scheduleSliding sets the timers that the change from old to p requires.
func (o *Operator) scheduleSliding(old, p *Pane) {
	early := p.Early != old.Early
	if old.Exists && !early && !o.closed(p.Last+1) {
		return
	}
	first, last := o.ends(p.Number)
	scheduled := last // windows up to this end already have an on-time timer
	if !old.Exists {
		scheduled = o.scheduledBefore(p.Number, first)
	}
	for end := first; end <= last; end += o.Spec.Slide {
		if o.closed(end) {
			if !o.expired(end) {
				o.schedule(Late, end, end)
			}
			continue
		}
		if end > scheduled {
			o.schedule(OnTime, end, end)
		}
		if early {
			o.Store.SetTimer(Timer{Early, end, p.Early}, ProcessingTime, p.Early)
		}
	}
}

// scheduledBefore returns the end of the last window that a pane shares with an earlier one, or
// less than first, the end of its first window.
func (o *Operator) scheduledBefore(pane, first int64) int64 {
	from := (first - o.Spec.Size - o.Spec.Offset) / o.Spec.Pane()
	if from == pane {
		return first - 1
	}
	earlier := o.readRange(pane-1, pane) // enough for a busy key
	if len(earlier) == 0 {
		earlier = o.readRange(from, pane-1)
	}
	if len(earlier) == 0 {
		return first - 1
	}
	_, last := o.ends(earlier[len(earlier)-1].Number)
	return last
}

func (o *Operator) expireSliding(t Timer) Firing {
	s, length, end := o.Spec, o.Spec.Pane(), t.ID
	if t.Action == Early && o.closed(end) {
		return Firing{}
	}
	if t.Action == Cleanup && !o.expired(end) { // the lateness has grown
		o.schedule(Cleanup, t.ID, end)
		return Firing{}
	}
	from := (end - s.Size - s.Offset) / length
	next, to := from+s.Slide/length, from+s.Size/length // next is the first pane of the next window
	cached := o.Cache.take(t)
	if len(cached.panes) > 0 {
		from = to - s.Slide/length
	}
	panes := o.readRange(from, to)
	f := o.firing(t, end-s.Size, end, panes)
	if len(cached.panes) > 0 {
		o.parts = slices.Insert(f.Parts, 0, cached.data[1:])
		f.Parts = o.parts
	}
	for i := 0; i < len(panes) && t.Action == OnTime; i++ {
		o.cancelEarly(end, &panes[i])
	}
	if o.finish(t, end) {
		for i := 0; i < len(cached.panes) && cached.panes[i].number < next; i++ {
			o.Store.Write(ID{Pane: cached.panes[i].number}, nil)
		}
		o.remove(panes, next)
	}
	if t.Action == OnTime {
		o.cacheOverlap(end, next, cached, panes)
	}
	return f
}

// cancelEarly cancels a pane's early firing, which would delay the end of a bounded job.
func (o *Operator) cancelEarly(id int64, p *Pane) {
	if p.Early > o.Now {
		o.Store.CancelTimer(Timer{Early, id, p.Early})
	}
}
