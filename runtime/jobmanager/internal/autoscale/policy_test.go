package autoscale

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

const (
	simGroups   = 128
	simCapacity = 1000.0 // records per second of one task
	simWindow   = 10 * time.Second
)

// simulation is a queueing model of a job. The busiest task limits the throughput, each added task
// costs 1% of capacity, a rescale stops the job for 5 seconds, and the input varies by 10%.
type simulation struct {
	policy *Policy
	random *rand.Rand
	shares []float64 // of the input, by key group
	cores  float64   // shared by all tasks
	now    time.Time
	tasks  int
	lag    float64
	notes  []string
}

func simulate(seed uint64, tasks int, hotShare float64) *simulation {
	s := &simulation{policy: NewPolicy(&functions.Autoscale{Min: 1, Max: 64}), random: rand.New(rand.NewPCG(seed, 0)), cores: 64, now: time.Unix(0, 0), tasks: tasks}
	for range simGroups {
		s.shares = append(s.shares, (0.8+0.4*s.random.Float64())*(1-hotShare)/simGroups)
	}
	s.shares[s.random.IntN(simGroups)] += hotShare
	return s
}

// run applies an input rate for a period, and returns the number of rescales.
func (s *simulation) run(rate float64, period time.Duration) (rescales int) {
	for range period / simWindow {
		capacity := simCapacity / (1 + 0.01*float64(s.tasks-1)) * min(1, s.cores/float64(s.tasks))
		arriving := rate * (0.9 + 0.2*s.random.Float64())
		consumed := arriving + s.lag/simWindow.Seconds()
		byTask := make([]float64, s.tasks)
		for group, share := range s.shares {
			task := functions.Owner(functions.KeyGroup(group), simGroups, s.tasks)
			byTask[task] += share
			consumed = min(consumed, capacity/byTask[task])
		}
		s.now, s.lag = s.now.Add(simWindow), max(0, s.lag+(arriving-consumed)*simWindow.Seconds())
		w := &Window{End: s.now, Tasks: s.tasks, Invocations: consumed, Consumed: consumed, Lag: s.lag, LagGrowth: arriving - consumed}
		for _, share := range s.shares {
			w.Groups = append(w.Groups, share*consumed/capacity)
		}
		if d := s.policy.Decide(w, Limit{64, "autoscale.max"}); d.Tasks != s.tasks {
			s.tasks, s.lag, rescales = d.Tasks, s.lag+5*rate, rescales+1
			s.policy.Rescaled(s.now)
		} else if d.Reason != "" {
			s.notes = append(s.notes, d.Reason)
		}
	}
	return rescales
}

func TestSettlesAfterATenfoldStep(t *testing.T) {
	var up, down [4]int
	for seed := range uint64(200) {
		s := simulate(seed, 1, 0)
		rate := 200 + 1800*s.random.Float64()
		s.run(rate, time.Hour)
		before := s.tasks
		n := s.run(10*rate, 15*time.Minute)
		lag := s.lag
		if late := s.run(10*rate, 2*time.Hour); n > 3 || late > 0 || lag > rate {
			t.Errorf("seed %d: %d rescales in 15 minutes and %d later, with %d tasks and lag %.0f", seed, n, late, s.tasks, lag)
			continue
		}
		up[n]++
		if n = s.run(rate, time.Hour); n > 3 || float64(s.tasks) > float64(before)*highBusy/lowBusy {
			t.Fatalf("seed %d: %d rescales down to %d tasks, from %d originally", seed, n, s.tasks, before)
		}
		down[n]++
	}
	t.Logf("runs with 0, 1, 2 and 3 rescales: up %v, down %v", up, down)
}

func TestAHotKeyIsReportedOnceAndAddsNoTasks(t *testing.T) {
	s := simulate(1, 1, 0.95)
	if n := s.run(5*simCapacity, time.Hour); n != 0 || len(s.notes) != 1 || !strings.Contains(s.notes[0], "hot key") {
		t.Errorf("%d rescales, notes %q", n, s.notes)
	}
}

func TestAWarmKeyScalesOnlyWhileThatHelps(t *testing.T) {
	s := simulate(1, 1, 0.5)
	if n := s.run(20*simCapacity, time.Hour); n != 1 || s.tasks > 12 {
		t.Errorf("%d rescales to %d tasks", n, s.tasks)
	}
}

func TestScalingUpPausesIfItHadNoEffect(t *testing.T) {
	s := simulate(1, 2, 0)
	s.cores = 2
	if n := s.run(3*simCapacity, 20*time.Minute); n != 1 || len(s.notes) != 1 || !strings.Contains(s.notes[0], "did not raise") {
		t.Errorf("%d rescales, notes %q", n, s.notes)
	}
}

func TestCoolDown(t *testing.T) {
	s := simulate(1, 1, 0)
	for i, step := range []struct {
		rate    float64
		seconds time.Duration
		want    int
	}{{2000, 20, 1}, {9000, 50, 0}, {9000, 10, 1}, {9000, 600, 0}, {10, 50, 0}, {9000, 10, 0}, {10, 60, 0}, {10, 10, 1}} {
		if got := s.run(step.rate, step.seconds*time.Second); got != step.want {
			t.Fatalf("step %d: %d rescales, want %d", i, got, step.want)
		}
	}
}

func TestBackpressureFromAnEgressChangesNothing(t *testing.T) {
	p := NewPolicy(&functions.Autoscale{Min: 1, Max: 4})
	for minute := range int64(10) {
		w := &Window{End: time.Unix(60*minute, 0), Tasks: 2, Groups: make([]float64, 4), Backpressure: 1, Lag: 1e6}
		if d := p.Decide(w, Limit{Tasks: 4}); d.Tasks != 2 {
			t.Fatalf("%+v", d)
		}
	}
}
