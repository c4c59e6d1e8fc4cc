package window

import (
	"time"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/zoneinfo"
)

// The panes of calendar windows are days, weeks or other units, numbered from 1970. A window is
// identified by the number of the pane after its last, so stored timers stay valid if a zone's rules
// change.

const dayMillis = 86_400_000

// calendar converts between times and pane numbers.
type calendar struct {
	zone                 *time.Location
	days, months, offset int64
	starts               [16]paneStart // a cache, because a zone lookup costs more than a message
}

type paneStart struct {
	known      bool
	pane, time int64
}

// Validate returns an error if an Operator cannot run these windows.
func Validate(spec *abi.Windows) error {
	err := spec.Validate()
	if err == nil && spec.Kind == abi.WindowCalendar {
		_, err = zoneinfo.Load(spec.Zone)
	}
	return err
}

func (o *Operator) calendar() *calendar {
	if c := o.calendars[*o.Spec]; c != nil {
		return c
	}
	zone, err := zoneinfo.Load(o.Spec.Zone)
	if err != nil {
		panic("window: the windows were not validated: " + err.Error())
	}
	c := &calendar{zone: zone, offset: o.Spec.Offset}
	c.days, c.months = o.Spec.UnitLength()
	if o.calendars == nil {
		o.calendars = map[abi.Windows]*calendar{}
	}
	o.calendars[*o.Spec] = c
	return c
}

// utcOffset returns how many milliseconds the zone is ahead of UTC at time t.
func (c *calendar) utcOffset(t int64) int64 {
	_, seconds := time.UnixMilli(t).In(c.zone).Zone()
	return int64(seconds) * 1000
}

// start returns the time at which a pane starts. A local time that occurs twice means the first
// occurrence, and one that is skipped moves forward by the length of the gap. time.Date guarantees
// neither.
func (c *calendar) start(pane int64) int64 {
	cached := &c.starts[uint64(pane)%uint64(len(c.starts))]
	if cached.known && cached.pane == pane {
		return cached.time
	}
	day := 1 + pane*c.days
	if c.days == 7 {
		day -= 3 // 1970 began on a Thursday
	}
	local := time.Date(1970, time.Month(1+pane*c.months), int(day), 0, 0, 0, 0, time.UTC).UnixMilli() + c.offset
	before, after := c.utcOffset(local-dayMillis), c.utcOffset(local+dayMillis)
	*cached = paneStart{true, pane, local - before}
	if c.utcOffset(local-before) != before && c.utcOffset(local-after) == after {
		cached.time = local - after
	}
	return cached.time
}

// pane returns the number of the pane that contains time t.
func (c *calendar) pane(t int64) int64 {
	const meanMonth = 2_629_746_000
	pane := t / (c.days*dayMillis + c.months*meanMonth)
	for c.start(pane) > t {
		pane--
	}
	for c.start(pane+1) <= t {
		pane++
	}
	return pane
}

// nextWindow returns the ID that follows a window's. No window ends with a day that the zone has
// skipped, as Samoa did in 2011.
func (c *calendar) nextWindow(id int64) int64 {
	if c.start(id+1) == c.start(id) {
		return id + 2
	}
	return id + 1
}

// schedule sets the timers that the change from old to p requires.
func (c *calendar) schedule(o *Operator, old, p *Pane) {
	early := p.Early != old.Early
	if old.Exists && !early && !o.closed(p.Last+1) {
		return
	}
	for id := p.Number + 1; id <= p.Number+o.Spec.Size; id = c.nextWindow(id) {
		end := c.start(id)
		if o.closed(end) {
			if !o.expired(end) {
				o.schedule(Late, id, end)
			}
			continue
		}
		if !old.Exists {
			o.schedule(OnTime, id, end)
		}
		if early {
			o.Store.SetTimer(Timer{Early, id, p.Early}, ProcessingTime, p.Early)
		}
	}
}

func (c *calendar) expire(o *Operator, t Timer) Firing {
	size, end := o.Spec.Size, c.start(t.ID)
	switch {
	case t.Action == Early && o.closed(end):
		return Firing{}
	case t.Action == OnTime && !o.closed(end), t.Action == Cleanup && (t.At < end || !o.expired(end)): // the zone's rules or the lateness have changed
		o.schedule(t.Action, t.ID, end)
		return Firing{}
	}
	panes := o.readRange(t.ID-size, t.ID)
	f := o.firing(t, c.start(t.ID-size), end, panes)
	f.Zone = c.zone
	for i := 0; i < len(panes) && t.Action == OnTime; i++ {
		o.cancelEarly(t.ID, &panes[i])
	}
	if o.finish(t, end) {
		o.remove(panes, c.nextWindow(t.ID)-size)
	}
	return f
}
