package functions

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	defaultCoolDown  = time.Minute
	defaultIdleAfter = 5 * time.Minute
)

// Autoscale lets the JobManager choose a job's parallelism from its load.
type Autoscale struct {
	Min       int           `json:"min"` // 0 lets an idle job sleep
	Max       int           `json:"max"`
	CoolDown  time.Duration `json:"coolDown,omitempty"`  // minimum time between rescales; 0 is 1m
	IdleAfter time.Duration `json:"idleAfter,omitempty"` // idle time before sleeping; 0 is 5m
}

// WithDefaults returns a copy in which omitted durations have their defaults.
func (a *Autoscale) WithDefaults() Autoscale {
	return Autoscale{Min: a.Min, Max: a.Max, CoolDown: cmp.Or(a.CoolDown, defaultCoolDown), IdleAfter: cmp.Or(a.IdleAfter, defaultIdleAfter)}
}

// Clamp returns the allowed parallelism that is closest to tasks.
func (a *Autoscale) Clamp(tasks int) int { return min(max(tasks, a.Min, 1), a.Max) }

// ScalesToZero reports whether the job sleeps when it is idle.
func (j *Job) ScalesToZero() bool { return j.Autoscale != nil && j.Autoscale.Min == 0 }

// Bounded reports whether the job's input has an end, so that it finishes by itself.
func (j *Job) Bounded() bool {
	endless := func(in Ingress) bool { return in.Bounded == nil }
	return len(j.Ingresses) > 0 && len(j.Schedules)+len(j.Webhooks) == 0 && !slices.ContainsFunc(j.Ingresses, endless)
}

func parseAutoscale(v value) *Autoscale {
	if !v.present() {
		return nil
	}
	o := v.object()
	defer o.done()
	period := func(name, doc string) time.Duration {
		field := o.field(name).doc(doc)
		d := field.duration(-1)
		if d == 0 {
			field.problem("omit it to use the default", "autoscale.%s must be at least 1s", name)
		}
		return max(d, 0)
	}
	a := &Autoscale{
		Min: o.field("min").doc("The lowest parallelism. With 0, an idle job [sleeps](../scaling.md#sleeping).").integer(1),
		CoolDown: period("coolDown", "The minimum time between rescales, and how long the load must stay low before scaling down. "+
			"1s to 24h. Default: 1m."),
		IdleAfter: period("idleAfter", "The time without work before the job sleeps, 1s to 24h. It requires `min: 0`. Default: 5m."),
	}
	limit := o.field("max").doc("The highest parallelism, up to `keyGroups`. Default: required.")
	if a.Max = limit.integer(0); !limit.present() {
		v.problem("write autoscale: {min: 1, max: 8}", "autoscale has no max")
	}
	return a
}

func (j *Job) checkAutoscale(f *findings) {
	if j.Autoscale == nil {
		return
	}
	a := j.Autoscale.WithDefaults()
	switch {
	case a.Max < 1 || a.Max > j.KeyGroups:
		f.add("autoscale.max", "for more tasks, raise keyGroups: docs/reference/savepoints.md#changing-key-groups", "autoscale.max %d is not between 1 and the job's %d key groups", a.Max, j.KeyGroups)
	case a.Min < 0 || a.Min > a.Max:
		f.add("autoscale.min", "", "autoscale.min %d is not between 0 and max (%d)", a.Min, a.Max)
	case j.Parallelism > 0 && a.Clamp(j.Parallelism) != j.Parallelism:
		f.add("parallelism", "omit it to start at the minimum", "parallelism %d is outside the autoscale range of %d to %d", j.Parallelism, a.Min, a.Max)
	}
	period := func(path string, d time.Duration) {
		if d < time.Second || d > 24*time.Hour {
			f.add(path, "", "%s %v is not between 1s and 24h", path, d)
		}
	}
	period("autoscale.coolDown", a.CoolDown)
	period("autoscale.idleAfter", a.IdleAfter)
	if j.Autoscale.IdleAfter != 0 && a.Min > 0 {
		f.add("autoscale.idleAfter", "set min: 0, or remove idleAfter", "autoscale.idleAfter has no effect with min %d", a.Min)
	}
}

func (j *Job) checkAfter(f *findings) {
	tooMany(f, "after", len(j.After))
	seen := map[string]string{}
	for i, name := range j.After {
		path := fmt.Sprintf("after[%d]", i)
		unique(f, seen, path, "upstream job", name)
		if err := checkName(name); err != nil {
			f.add(path, "", "upstream job %q: %v", name, err)
		} else if name == j.Name {
			f.add(path, "remove it from after", "job %s cannot wait for itself", name)
		}
	}
}
