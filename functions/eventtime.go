package functions

import (
	"fmt"
	"time"
)

// The range of watermarks, in Unix milliseconds.
const (
	// NoWatermark is the watermark until every partition has delivered a record or become idle.
	NoWatermark = -1
	// EndOfTime is the watermark after bounded input has ended: the last millisecond of 9999.
	EndOfTime = 253402300799999
)

// EventTimeSpec gives a function a watermark and event-time timers.
type EventTimeSpec struct {
	// After lists functions whose timers cause messages to this one. It overrides the default
	// order, which is the order of registration.
	After []TypeName `json:"after,omitempty"`
	// Ordered is nil unless the function receives its messages in event-time order.
	Ordered *OrderSpec `json:"ordered,omitempty"`
}

// Watermark strategies.
const (
	WatermarkBounded    = "bounded"    // the newest timestamp minus OutOfOrderness; the default
	WatermarkPunctuated = "punctuated" // steps emit the watermarks
	WatermarkNone       = "none"       // the ingress does not affect the watermark
)

// Watermark configures the watermarks of an ingress's partitions.
type Watermark struct {
	Strategy       string        `json:"strategy,omitempty"`
	OutOfOrderness time.Duration `json:"outOfOrderness,omitempty"`
	IdleTimeout    time.Duration `json:"idleTimeout,omitempty"` // 0: partitions are never idle
	MaxDrift       time.Duration `json:"maxDrift,omitempty"`    // 0: adapts to the speed of a backfill
	// FollowClock advances the watermark with the wall clock while all input is idle.
	FollowClock bool `json:"followClock,omitempty"`
}

// Unordered reports whether the ingress holds the watermark back until it ends, so that none of its
// records is late. That is the default for files.
func (in *Ingress) Unordered() bool { return in.File != nil && in.Watermark == Watermark{} }

func parseWatermark(v value, in *Ingress) {
	o := v.object()
	defer o.done()
	in.Watermark = Watermark{
		Strategy:       o.field("strategy").text(""),
		OutOfOrderness: o.field("outOfOrderness").duration(0),
		IdleTimeout:    o.field("idleTimeout").duration(0),
		MaxDrift:       o.field("maxDrift").duration(0),
	}
	if follow := o.field("followClock"); follow.present() {
		var ok bool
		if in.Watermark.FollowClock, ok = follow.boolean(); !ok {
			follow.problem("write true or false", "watermark.followClock is not a boolean")
		}
	}
	if v.present() && in.Unordered() { // such as outOfOrderness: 0s
		in.Watermark.Strategy = WatermarkBounded
	}
}

func checkWatermark(f *findings, path string, in *Ingress) {
	w, at := &in.Watermark, path+".watermark."
	emptyOrOneOf(f, at+"strategy", w.Strategy, WatermarkBounded, WatermarkPunctuated, WatermarkNone)
	check := func(name string, d time.Duration, applies bool) {
		switch {
		case d == 0:
		case !applies:
			f.add(at+name, "remove it", "watermark.%s does not apply to strategy %s", name, w.Strategy)
		case d < time.Millisecond || d.Milliseconds() > maxExpiryMillis:
			f.add(at+name, "", "watermark.%s %v is not between 1ms and ten years", name, d)
		}
	}
	check("outOfOrderness", w.OutOfOrderness, w.Strategy != WatermarkNone && w.Strategy != WatermarkPunctuated)
	check("idleTimeout", w.IdleTimeout, w.Strategy != WatermarkNone)
	check("maxDrift", w.MaxDrift, w.Strategy != WatermarkNone)
	if w.FollowClock && w.IdleTimeout == 0 {
		f.add(at+"followClock", "set watermark.idleTimeout", "watermark.followClock applies to idle input, but no partition can become idle")
	}
	for i := range in.Topics {
		if t := &in.Topics[i]; w.Strategy == WatermarkPunctuated && len(t.Steps) == 0 {
			f.add(at+"strategy", "add a step that emits watermarks", "watermarks are punctuated, but %s%s has no steps", t.Topic, t.Pattern)
		}
	}
}

// checkEventTimeOrder checks the functions that EventTimeSpec.After names.
func (j *Job) checkEventTimeOrder(f *findings, specs map[TypeName]*FunctionSpec) {
	for i := range j.Modules {
		for _, spec := range j.Modules[i].Description.Functions {
			if spec.EventTime == nil {
				continue
			}
			for _, name := range spec.EventTime.After {
				if upstream := specs[name]; upstream == nil || upstream.EventTime == nil {
					f.add(fmt.Sprintf("modules[%d]", i), "name the function that sets the timers",
						"function %s is declared to follow %s, which is not an event-time function of this job", spec.Type, name)
				}
			}
		}
	}
}
