// Package autoscale chooses a job's parallelism from its load. It has no I/O, clock or goroutines.
//
// Like Flink's autoscaler, it derives the capacity of a task from its throughput and busy time, and
// moves to the required parallelism in one step. It predicts the busiest task from the load of each
// key group, so it adds no tasks that a hot key would leave idle.
package autoscale

import (
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
)

const (
	// A rescale aims for targetBusy in the busiest task. None happens between lowBusy and highBusy.
	lowBusy, targetBusy, highBusy = 0.4, 0.7, 0.85
	// settledBusy is the highest mean after a scale-up from which fluctuations rarely reach highBusy.
	settledBusy = 0.75
	// saturated is the busy time above which the demand may exceed the throughput.
	saturated = 0.95
	// maxBackpressure is the share of time above which low busy time does not indicate low demand.
	maxBackpressure = 0.1
	// minGain is the smallest relative improvement that justifies more tasks.
	minGain = 1.1
	// catchUp is the time in which a backlog should be processed.
	catchUp = 5 * time.Minute
	// overloadWindows is the number of consecutive overloaded windows before scaling up.
	overloadWindows = 2
	// ineffectiveCoolDowns is how long scaling up pauses after it did not raise the throughput.
	ineffectiveCoolDowns = 30
)

// Window is the load of a job between two samples.
type Window struct {
	End          time.Time
	Tasks        int
	Groups       []float64 // share of one task's time that each key group took
	Backpressure float64   // highest share of time among the tasks
	Invocations  float64   // per second
	Consumed     float64   // ingress records per second
	Lag          float64   // records, at the end
	LagGrowth    float64   // records per second
}

// peak returns the predicted busy time of the busiest task at the current throughput.
func (w *Window) peak(tasks int) (busiest float64) {
	for task := range tasks {
		from, to := functions.Range(task, len(w.Groups), tasks)
		busy := 0.0
		for _, group := range w.Groups[from:to] {
			busy += group
		}
		busiest = max(busiest, busy)
	}
	return busiest
}

// demand returns the required throughput as a multiple of the current one.
func (w *Window) demand() float64 {
	switch {
	case w.Lag > 0 && w.Consumed > 0:
		return max(w.Consumed+w.LagGrowth+w.Lag/catchUp.Seconds(), 0) / w.Consumed
	case w.peak(w.Tasks) > saturated: // HTTP callers leave no lag to measure
		return 2
	}
	return 1
}

// fit returns the lowest parallelism in a range that meets the target or, if none does, comes close
// to the best.
func (w *Window) fit(demand float64, low, high int) int {
	var peaks []float64
	for tasks := low; tasks <= high; tasks++ {
		peak := w.peak(tasks) * demand
		if peak <= targetBusy {
			return tasks
		}
		peaks = append(peaks, peak)
	}
	best := slices.Min(peaks)
	return low + slices.IndexFunc(peaks, func(peak float64) bool { return peak <= best*minGain })
}

func (w *Window) describe() string {
	return fmt.Sprintf("the busiest task is %.0f%% busy, and lag is %.0f records (%+.0f per second)", 100*w.peak(w.Tasks), w.Lag, w.LagGrowth)
}

// Limit is an upper bound on the parallelism.
type Limit struct {
	Tasks int
	Name  string // for example "autoscale.max"
}

// Decision is the parallelism that a job should have. Reason is empty if there is nothing new to
// report.
type Decision struct {
	Tasks  int
	Reason string
}

// Policy decides for one job.
type Policy struct {
	spec functions.Autoscale

	notBefore  time.Time // end of the cool-down
	overloaded int       // consecutive windows
	lowSince   time.Time // start of the current period of low load; zero if there is none
	lowNeeds   int       // highest parallelism that the period needed
	before     *Window   // the saturated window that caused the last scale-up
	obstacle   string    // last reported reason for not scaling up
	review     review    // of the last scale-up
}

// review measures the mean demand on the busiest task after a scale-up.
type review struct {
	tasks        int // 0 if there is nothing to review
	due          time.Time
	sum, windows float64
}

// NewPolicy returns a Policy without history.
func NewPolicy(spec *functions.Autoscale) *Policy { return &Policy{spec: spec.WithDefaults()} }

// Rescaled starts the cool-down after a rescale has succeeded or failed.
func (p *Policy) Rescaled(now time.Time) {
	p.notBefore, p.overloaded, p.lowSince, p.obstacle = now.Add(p.spec.CoolDown), 0, time.Time{}, ""
}

// Decide takes the next window.
func (p *Policy) Decide(w *Window, limit Limit) Decision {
	busy, demand := w.peak(w.Tasks), w.demand()
	if d := p.correct(w, limit); d.Tasks != w.Tasks {
		return d
	}
	if busy > highBusy && busy*demand > highBusy {
		p.lowSince = time.Time{}
		if p.overloaded++; p.overloaded < overloadWindows || w.End.Before(p.notBefore) {
			return Decision{Tasks: w.Tasks}
		}
		return p.up(w, limit)
	}
	if p.overloaded = 0; busy < targetBusy {
		p.before, p.obstacle = nil, ""
	}
	if busy*max(demand, 1) >= lowBusy || w.Backpressure > maxBackpressure {
		p.lowSince = time.Time{}
		return Decision{Tasks: w.Tasks}
	}
	return p.down(w)
}

// correct adds tasks once if a scale-up fell short. That was sized from one window and assumed linear
// scaling, and a job that is left just below highBusy would rescale at some random later time.
func (p *Policy) correct(w *Window, limit Limit) Decision {
	r := &p.review
	if r.tasks != w.Tasks {
		*r = review{}
		return Decision{Tasks: w.Tasks}
	}
	busy := w.peak(w.Tasks)
	r.sum, r.windows = r.sum+busy*w.demand(), r.windows+1
	if w.End.Before(r.due) || w.End.Before(p.notBefore) {
		return Decision{Tasks: w.Tasks}
	}
	mean := r.sum / r.windows
	if *r = (review{}); mean <= settledBusy || mean > highBusy || busy < lowBusy { // up and down handle the last two
		return Decision{Tasks: w.Tasks}
	}
	return Decision{
		Tasks:  w.fit(mean/busy, w.Tasks, max(w.Tasks, limit.Tasks)),
		Reason: fmt.Sprintf("the busiest task has been %.0f%% busy on average since the last rescale", 100*mean),
	}
}

func (p *Policy) up(w *Window, limit Limit) Decision {
	tasks := w.fit(w.demand(), w.Tasks, max(w.Tasks, limit.Tasks))
	hottest, obstacle := slices.Max(w.Groups), ""
	switch b := p.before; {
	case tasks == w.Tasks && hottest*minGain >= w.peak(w.Tasks):
		obstacle = fmt.Sprintf("key group %d fills a task by itself, so more tasks would not help; look for a hot key", slices.Index(w.Groups, hottest))
	case tasks == w.Tasks:
		obstacle = fmt.Sprintf("%s limits the parallelism to %d", limit.Name, limit.Tasks)
	case b != nil && b.Tasks < w.Tasks && w.Invocations < b.Invocations*minGain && w.End.Sub(b.End) < ineffectiveCoolDowns*p.spec.CoolDown:
		obstacle = fmt.Sprintf("scaling up from %d did not raise the throughput; check the TaskManagers' CPU and the number of partitions", b.Tasks)
	default:
		if p.before = nil; w.peak(w.Tasks) > saturated {
			p.before = w
		}
		p.review = review{tasks: tasks, due: w.End.Add(catchUp)}
		return Decision{Tasks: tasks, Reason: w.describe()}
	}
	if obstacle == p.obstacle {
		return Decision{Tasks: w.Tasks}
	}
	p.obstacle = obstacle
	return Decision{Tasks: w.Tasks, Reason: w.describe() + ", but " + obstacle}
}

// down scales to the highest parallelism that any window of a whole cool-down needed.
func (p *Policy) down(w *Window) Decision {
	if p.lowSince.IsZero() {
		p.lowSince, p.lowNeeds = w.End, 0
	}
	p.lowNeeds = max(p.lowNeeds, w.fit(w.demand(), min(p.spec.Clamp(1), w.Tasks), w.Tasks))
	if p.lowNeeds >= w.Tasks {
		p.lowSince = time.Time{}
	} else if w.End.Sub(p.lowSince) >= p.spec.CoolDown {
		return Decision{Tasks: p.lowNeeds, Reason: fmt.Sprintf("load has been low for %v; %s", p.spec.CoolDown, w.describe())}
	}
	return Decision{Tasks: w.Tasks}
}
