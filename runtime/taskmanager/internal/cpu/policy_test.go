package cpu

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// model drives a policy with named tasks. The first letter of a name is the namespace.
type model struct {
	policy
	now        time.Duration
	namespaces map[byte]*namespace
	tickets    map[string]*ticket
	names      map[*ticket]string
	started    []string // the tasks that were granted a turn, since it was last cleared
}

func newModel(cores int) *model {
	return &model{policy: policy{cores: cores}, namespaces: map[byte]*namespace{}, tickets: map[string]*ticket{}, names: map[*ticket]string{}}
}

func (m *model) task(name string) *ticket {
	if m.namespaces[name[0]] == nil {
		m.namespaces[name[0]] = &namespace{}
	}
	if m.tickets[name] == nil {
		t := &ticket{namespace: m.namespaces[name[0]], grant: func() { m.started = append(m.started, name) }}
		m.tickets[name], m.names[t] = t, name
	}
	return m.tickets[name]
}

// work lets all holders use up their turns for a while, and returns the time that each namespace got.
func (m *model) work(d time.Duration) map[string]time.Duration {
	got := map[string]time.Duration{}
	for range d / turnLength {
		m.now += turnLength
		for _, t := range slices.Clone(m.holders) {
			got[m.names[t][:1]] += turnLength
			m.renew(t, m.now, false)
		}
	}
	return got
}

// busy starts tasks that always have work, and lets their namespaces use up their credit.
func (m *model) busy(names string) {
	for name := range strings.FieldsSeq(names) {
		m.request(m.task(name), m.now)
	}
	m.work(time.Second)
	m.started = nil
}

func (m *model) wantStarted(t *testing.T, event string, want ...string) {
	t.Helper()
	if !slices.Equal(m.started, want) {
		t.Errorf("%s: %v started, want %v", event, m.started, want)
	}
	m.started = nil
}

const eightTasks = "a1 a2 a3 a4 a5 a6 a7 a8"

func TestBusyNamespacesGetEqualTime(t *testing.T) {
	for _, c := range []struct {
		cores int
		tasks string
		want  map[string]float64 // cores
	}{
		{1, eightTasks + " b1", map[string]float64{"a": 0.5, "b": 0.5}},
		{2, eightTasks + " b1", map[string]float64{"a": 1, "b": 1}},
		{4, eightTasks + " b1", map[string]float64{"a": 3, "b": 1}},
		{2, eightTasks + " b1 c1 c2 d1", map[string]float64{"a": 0.5, "b": 0.5, "c": 0.5, "d": 0.5}},
		{2, eightTasks, map[string]float64{"a": 2}},
	} {
		m := newModel(c.cores)
		m.busy(c.tasks)
		got := m.work(time.Second)
		for name, want := range c.want {
			if cores := got[name].Seconds(); cores < want-0.01 || cores > want+0.01 {
				t.Errorf("%s on %d cores: %s got %.3f, want %v", c.tasks, c.cores, name, cores, want)
			}
		}
	}
}

func TestAQuietNamespaceDoesNotWait(t *testing.T) {
	m := newModel(2)
	m.busy(eightTasks)
	for range 100 {
		m.request(m.task("q1"), m.now)
		m.request(m.task("q2"), m.now)
		m.wantStarted(t, "two quiet tasks wake", "q1", "q2")
		m.now += turnLength / 10
		m.release(m.task("q1"), m.now)
		m.release(m.task("q2"), m.now)
		m.wantStarted(t, "they sleep")
		m.work(turnLength)
		m.started = nil
	}
}

func TestTurnsAreShortOnlyAfterAQuietNamespaceHasWoken(t *testing.T) {
	m := newModel(1)
	m.busy("a1 a2")
	first := m.holders[0]
	m.request(m.task("q1"), m.now)
	m.release(m.task("q1"), m.now)
	m.started = nil
	for range turnLength / shortTurn {
		if m.holders[0] != first {
			t.Fatalf("%v started before the first task had worked for %v", m.started, turnLength)
		}
		m.now += shortTurn
		m.renew(first, m.now, false)
	}
	if next := m.holders[0]; next == first || next.length != shortTurn {
		t.Errorf("%s has the next turn, of %v", m.names[next], next.length)
	}
	m.work(hurryFor)
	if length := m.holders[0].length; length != turnLength {
		t.Errorf("later turns last %v, want %v", length, turnLength)
	}
}

func TestIdleTimeEarnsLimitedCredit(t *testing.T) {
	m := newModel(1)
	m.busy("a1")
	m.request(m.task("b1"), m.now)
	if got := m.work(100 * time.Millisecond); got["b"]-got["a"] > m.credit()+2*turnLength || got["b"] <= got["a"] {
		t.Errorf("after b was idle for a second, the namespaces got %v", got)
	}
}

func TestABlockedTaskLosesItsCore(t *testing.T) {
	m := newModel(1)
	m.busy("a1")
	m.request(m.task("a2"), m.now)
	m.expire(m.now + lease - 1)
	m.wantStarted(t, "within the lease")
	used := m.namespaces['a'].used
	m.now += time.Minute
	m.expire(m.now)
	m.wantStarted(t, "after the lease", "a2")
	m.renew(m.task("a1"), m.now, false)
	m.wantStarted(t, "the blocked task continues")
	if charged := m.namespaces['a'].used - used; charged != lease {
		t.Errorf("the blocked turn cost %v, want %v", charged, lease)
	}
}

func TestAnIdleProcessorIsPutToWork(t *testing.T) {
	m := newModel(2)
	m.busy(eightTasks)
	for i, step := range []struct {
		idle    bool
		holders int
	}{{true, 3}, {true, 4}, {false, 3}, {false, 2}, {false, 2}} {
		m.renew(m.holders[0], m.now, step.idle)
		if len(m.holders) != step.holders {
			t.Errorf("step %d: %d tasks run, want %d", i, len(m.holders), step.holders)
		}
	}
}

// Tasks sleep, wake and block at random. No core stays free while a task waits, and every wait ends.
func TestEveryTaskGetsItsTurn(t *testing.T) {
	names := strings.Fields(eightTasks + " b1 b2 c1 d1")
	for seed := range uint64(20) {
		random, m := rand.New(rand.NewPCG(seed, 0)), newModel(1+int(seed%4))
		asked, blocked := map[string]time.Duration{}, map[string]time.Duration{} // since and until
		running, longest := map[string]bool{}, time.Duration(0)
		for range 20_000 {
			m.now += shortTurn / 4
			name := names[random.IntN(len(names))]
			_, waits := asked[name]
			switch choice := random.IntN(100); {
			case waits || m.now < blocked[name]:
				m.expire(m.now)
			case !running[name]:
				asked[name] = m.now
				m.request(m.task(name), m.now)
			case choice == 0:
				blocked[name] = m.now + 5*lease
			case choice < 30:
				running[name] = false
				m.release(m.task(name), m.now)
			default:
				asked[name] = m.now
				m.renew(m.task(name), m.now, choice < 35)
			}
			for _, name := range m.started {
				if _, waits := asked[name]; !waits {
					t.Fatalf("seed %d: %s got a turn without asking", seed, name)
				}
				running[name] = true
				delete(asked, name)
			}
			m.started = nil
			for _, since := range asked {
				longest = max(longest, m.now-since)
			}
			if len(asked) > 0 && len(m.holders) < m.cores {
				t.Fatalf("seed %d: %v wait for a free core", seed, asked)
			}
		}
		if bound := time.Duration(len(names)) * 2 * lease; longest == 0 || longest > bound {
			t.Errorf("seed %d: the longest wait took %v, want some wait and at most %v", seed, longest, bound)
		}
	}
}
