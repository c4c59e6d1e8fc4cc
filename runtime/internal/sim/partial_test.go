package sim_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

const (
	// livenessBound is the longest time without output from a job while enough hosts are healthy. A
	// silent TaskManager costs about 7 s.
	livenessBound = 17 * time.Second
	// partialShare is the number of seeds per run with partial faults.
	partialShare = 200
	partialKeys  = 8
)

var matrixFlag = flag.Bool("matrix", false, "try every kind of failure for each dependency")

// Each job writes to a destination of its own.
var partialJobs = []string{"plain", "standby", "redis"}

func destinationOf(job string) string { return "destination-" + job }

func countingModule(job string) runtimetest.Module {
	return runtimetest.Module{{Type: job + "/count", States: []string{"n"}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		c.Put("out", c.Key, strconv.AppendInt(nil, c.Int(0), 10))
		return nil
	}}}
}

// loaded is a cluster whose jobs get a record for each key every second.
type loaded struct {
	*hosts
	produced int
	strategy string // of the jobs
}

func startLoaded(t *testing.T) *loaded { return startWithStrategy(t, "fixed-delay") }

func startWithStrategy(t *testing.T, strategy string) *loaded {
	l := &loaded{hosts: startHosts(t), strategy: strategy}
	for _, name := range partialJobs {
		l.brokers[name] = runtimetest.NewBroker(4, "in", "out", "dead")
	}
	for _, name := range partialJobs {
		if err := l.deploy(name); err != nil {
			t.Fatal(err)
		}
	}
	l.run(10 * time.Second)
	return l
}

func (l *loaded) deploy(name string) error {
	specs := runtimetest.New(l.t, nil)
	specs.Modules[name] = countingModule(name)
	job := specs.Job(name, name, len(taskManagerHosts)-1, name+"/count")
	job.Ingresses[0].Cluster.Address, job.Egresses[0].Cluster.Address = destinationOf(name), destinationOf(name)
	job.Egresses[0].Cluster.Settings = &functions.ConnectorSettings{Kind: "sim.v1/egress", ID: "out"}
	job.Restart = functions.Restart{Strategy: l.strategy, Delay: time.Second}
	switch name {
	case "standby":
		job.Standby = 1
	case "redis":
		job.State.Backend = functions.RedisState
	}
	jobs, _ := l.leader()
	_, err := jobs.Deploy(l.t.Context(), job, jobmanager.DeployOptions{})
	return err
}

// run produces input for a while, and returns the longest time for which some job had no output.
func (l *loaded) run(d time.Duration) (pause time.Duration) {
	idle := map[string]time.Duration{}
	for range d / time.Second {
		before := map[string]int{}
		for job, broker := range l.brokers {
			before[job] = broker.Count("out")
			for key := range partialKeys {
				broker.Produce("in", strconv.Itoa(key), []byte("1"))
			}
		}
		l.produced++
		time.Sleep(time.Second)
		for job, broker := range l.brokers {
			if idle[job] += time.Second; broker.Count("out") > before[job] {
				idle[job] = 0
			}
			pause = max(pause, idle[job])
		}
	}
	return pause
}

// survives checks the liveness invariant during a fault, and that the jobs then run at full speed.
func (l *loaded) survives(fault any, bound time.Duration) {
	l.t.Helper()
	if pause := l.run(bound + 15*time.Second); pause > bound {
		l.t.Fatalf("%v: a job had no output for %v", fault, pause)
	} else {
		l.t.Logf("%v: longest pause %v", fault, pause)
	}
	if pause := l.run(10 * time.Second); pause > 2*time.Second {
		l.t.Fatalf("%v: a job still pauses for %v", fault, pause)
	}
}

// exact checks that each key has had every count once, in order.
func (l *loaded) exact() {
	l.t.Helper()
	time.Sleep(time.Minute)
	for job, broker := range l.brokers {
		counts := map[string]int{}
		for _, r := range broker.Records("out") {
			if counts[string(r.Key)]++; string(r.Value) != strconv.Itoa(counts[string(r.Key)]) {
				l.t.Fatalf("job %s, key %s: output %d is %s", job, r.Key, counts[string(r.Key)], r.Value)
			}
		}
		if got := broker.Count("out"); got != l.produced*partialKeys {
			l.t.Errorf("job %s has %d outputs for %d inputs", job, got, l.produced*partialKeys)
		}
	}
}

// survey returns the jobs and the causes of the faults, by TaskManager.
func (l *loaded) survey() (jobs map[string][]string, faults map[string]string) {
	l.t.Helper()
	leader, _ := l.leader()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
	defer cancel()
	all, err := leader.TaskManagers(ctx)
	if err != nil {
		l.t.Fatal(err)
	}
	jobs, faults = map[string][]string{}, map[string]string{}
	for _, m := range all {
		jobs[m.Name] = m.Jobs
		for _, f := range m.Faults {
			faults[m.Name] += f.Cause + "\n"
		}
	}
	return jobs, faults
}

func (l *loaded) standbysOn(host string) int {
	leader, _ := l.leader()
	all, _ := leader.TaskManagers(l.t.Context())
	if i := slices.IndexFunc(all, func(m jobmanager.TaskManagerView) bool { return m.Name == host }); i >= 0 {
		return all[i].Standbys
	}
	return 0
}

func (l *loaded) attempt(job string) uint64 {
	l.t.Helper()
	leader, _ := l.leader()
	view, err := leader.Job(l.t.Context(), job)
	if err != nil {
		l.t.Fatal(err)
	}
	return view.Attempt
}

// partialFault breaks the paths from a host to a kind of dependency.
type partialFault struct {
	host, dependency string
	how              failure
}

func (f partialFault) String() string { return fmt.Sprintf("%s-%s-%s", f.host, f.dependency, f.how) }

func (f partialFault) inject(h *hosts) {
	targets := map[string][]string{"taskmanagers": taskManagerHosts, "jobmanagers": jobManagerHosts}[f.dependency]
	if targets == nil {
		targets = []string{f.dependency}
	}
	for _, target := range targets {
		h.fail(f.host, target, f.how)
	}
}

// faultsOf returns the matrix of the faults of a TaskManager and of the leader.
func faultsOf(taskManager, peer, leader string) (all []partialFault) {
	for _, how := range []failure{dropped, refused, oneWay, slow} {
		for _, dependency := range []string{"storage", "storage-writes", "disk", "redis", destinationOf("plain"), "login", "snapshot-writes", peer, "taskmanagers", "jobmanagers"} {
			if dependency != "snapshot-writes" || how != slow { // the job still commits
				all = append(all, partialFault{taskManager, dependency, how})
			}
		}
		for _, dependency := range []string{"storage", "storage-writes", "taskmanagers"} {
			all = append(all, partialFault{leader, dependency, how})
		}
	}
	return all
}

func TestEveryPartialFaultIsEscapedAndTheHostReturns(t *testing.T) {
	for i, fault := range faultsOf("tm2", "tm1", "jm1") {
		if !*matrixFlag && i%4 != 0 { // one failure for each dependency
			continue
		}
		t.Run(fault.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := startLoaded(t)
				first, _ := l.leader()
				fault.inject(l.hosts)
				l.survives(fault, livenessBound)
				jobs, faults := l.survey()
				_, terms := l.leader()
				_, registered := jobs["tm2"]
				switch {
				case fault.host == "jm1":
					if terms != 2 || len(faults) > 0 {
						t.Errorf("%d terms, and the faults %q", terms, faults)
					}
				case terms != 1 || first.Fit() != nil:
					t.Errorf("%d terms; the first leader reports %v", terms, first.Fit())
				case registered && (len(faults) != 1 || !strings.Contains(faults["tm2"], "tm2")):
					t.Errorf("the faults are %q, with the jobs %q", faults, jobs)
				}
				if standbys := l.standbysOn("tm2"); fault.host == "tm2" && fault.dependency == "storage" && standbys > 0 {
					t.Errorf("tm2 still has %d standbys", standbys)
				}
				if fault.dependency == destinationOf("plain") && (l.attempt("standby") != 1 || l.attempt("redis") != 1) {
					t.Error("the fault of one job has moved another")
				}
				l.heal()
				l.run(10 * time.Second)
				if fault.dependency == "snapshot-writes" { // no check shows that it has ended
					time.Sleep(time.Minute)
				}
				if jobs, faults := l.survey(); len(faults) > 0 || len(jobs) != len(taskManagerHosts) {
					t.Errorf("after the fault, the faults are %q, with the jobs %q", faults, jobs)
				}
				l.exact()
			})
		})
	}
}

func TestEveryFaultOfAllHostsMovesNothing(t *testing.T) {
	for n, dependency := range []string{"storage", "storage-writes", "disk", "redis", destinationOf("plain"), "login", "table"} {
		for i, how := range []failure{dropped, refused, oneWay, slow} {
			if !*matrixFlag && i != n%4 {
				continue
			}
			t.Run(dependency+"-"+string(how), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := startLoaded(t)
					leader, _ := l.leader()
					for _, host := range slices.Concat(jobManagerHosts, taskManagerHosts) {
						l.fail(host, dependency, how)
					}
					l.run(time.Duration(30+i) * time.Second)
					if _, faults := l.survey(); len(faults) > 0 || leader.Fit() != nil && how != oneWay { // a complaint is stored then
						t.Errorf("the faults are %q, and the leader reports %v", faults, leader.Fit())
					}
					l.heal()
					l.survives("after the outage", 5*time.Second)
					for _, job := range partialJobs {
						if _, terms := l.leader(); terms != 1 || l.attempt(job) != 1 {
							t.Errorf("job %s is in attempt %d, after %d terms", job, l.attempt(job), terms)
						}
					}
					l.exact()
				})
			})
		}
	}
}

// These outages end shortly before the standby's wait after its first failed write.
func TestTheLeaderStaysWheneverAWriteOutageOfAllHostsEnds(t *testing.T) {
	for _, length := range []time.Duration{34 * time.Second, 36 * time.Second, 38 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t)
			for _, host := range slices.Concat(jobManagerHosts, taskManagerHosts) {
				l.fail(host, "storage-writes", oneWay)
			}
			l.run(length)
			l.heal()
			l.run(30 * time.Second)
			if _, terms := l.leader(); terms != 1 {
				t.Errorf("%d terms after an outage of %v", terms, length)
			}
		})
	}
}

func TestTheLeaderStaysReadyAfterRepeatedStorageOutagesOfAllHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLoaded(t)
		leader, _ := l.leader()
		for i, how := range []failure{dropped, refused, oneWay, slow} {
			for _, host := range slices.Concat(jobManagerHosts, taskManagerHosts) {
				l.fail(host, "storage", how)
			}
			l.run(time.Duration(30+i) * time.Second)
			l.heal()
			l.fail("jm1", "storage", dropped) // the leader's last check runs into its timeout
			l.run(4 * time.Second)
			l.heal()
			for second := range 30 {
				if _, terms := l.leader(); terms != 1 || leader.Fit() != nil {
					t.Fatalf("%d s after outage %d: %d terms, and the leader reports %v", second, i+1, terms, leader.Fit())
				}
				l.run(time.Second)
			}
		}
		l.exact()
	})
}

func TestAFaultOfAllJobManagersChangesTheLeaderRarely(t *testing.T) {
	for dependency, want := range map[string]int{"storage": 1, "storage-writes": 1, "taskmanagers": 5} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t)
			for _, host := range jobManagerHosts {
				partialFault{host, dependency, dropped}.inject(l.hosts)
			}
			l.run(20 * time.Second)
			if leader, terms := l.leader(); terms > 2 || dependency == "storage" && leader.Fit() == nil {
				t.Errorf("%s: after %d terms, the leader reports %v", dependency, terms, leader.Fit())
			}
			time.Sleep(30 * time.Minute)
			if _, terms := l.leader(); terms > want {
				t.Errorf("%s: %d terms in half an hour", dependency, terms)
			}
			l.heal()
			l.exact()
		})
	}
}

func TestAJobStartsElsewhereIfAHostCannotLoadIt(t *testing.T) {
	for fault, bound := range map[partialFault]time.Duration{
		{dependency: "module", how: refused}:         livenessBound,
		{dependency: "snapshot-reads", how: dropped}: 2 * livenessBound,
		{dependency: "table", how: refused}:          2 * livenessBound,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t)
			l.fail("tm4", fault.dependency, fault.how)
			partialFault{"tm1", "jobmanagers", refused}.inject(l.hosts)
			l.survives(fault, bound)
			if _, faults := l.survey(); len(faults) != 1 || !strings.Contains(faults["tm4"], " on tm4: ") {
				t.Errorf("%v: the faults are %q", fault, faults)
			}
			l.heal()
			l.exact()
		})
	}
}

func TestOnlyAFaultOfAllHostsExhaustsTheRestartStrategy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startWithStrategy(t, "none")
		l.fail("tm2", "permission", refused)
		l.survives("tm2 may not write", livenessBound)
		for _, host := range taskManagerHosts {
			l.fail(host, "permission", refused)
		}
		l.run(time.Minute)
		leader, _ := l.leader()
		if view, err := leader.Job(t.Context(), "plain"); err != nil || view.State != jobmanager.Failed {
			t.Errorf("the job is %s: %v", view.State, err)
		}
	})
}

func TestAFaultThatComesAndGoesIsEscapedUnlessAllHostsHaveIt(t *testing.T) {
	for _, flaky := range [][]string{{"tm2"}, {"jm1"}, slices.Concat(jobManagerHosts, taskManagerHosts)} {
		synctest.Test(t, func(t *testing.T) {
			l, pause := startLoaded(t), time.Duration(0)
			for range 8 {
				for _, host := range flaky {
					l.fail(host, "storage", dropped)
				}
				pause = l.run(5 * time.Second)
				l.heal()
				l.run(time.Second)
			}
			l.run(20 * time.Second)
			_, terms := l.leader()
			if len(flaky) == 1 && pause > time.Second || len(flaky) > 1 && (terms > 1 || l.attempt("plain") > 1) {
				t.Errorf("%v: the last pause is %v, in attempt %d and term %d", flaky, pause, l.attempt("plain"), terms)
			}
			l.exact()
		})
	}
}

func TestAMoveWhosePreparationFailsIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &loaded{hosts: startHosts(t), strategy: "fixed-delay"}
		l.brokers["plain"] = runtimetest.NewBroker(4, "in", "out", "dead")
		l.fail("tm1", "module", refused)
		l.fail("tm2", "module", refused)
		if err := l.deploy("plain"); err != nil {
			t.Fatal(err)
		}
		attempt := l.attempt("plain")
		if pause := l.run(5 * time.Minute); pause > 0 || l.attempt("plain") != attempt {
			t.Errorf("the job has paused for %v, and gone from attempt %d to %d", pause, attempt, l.attempt("plain"))
		}
		l.heal()
		l.run(10 * time.Minute)
		if jobs, faults := l.survey(); len(faults) > 0 || len(jobs["tm1"])+len(jobs["tm2"]) == 0 {
			t.Errorf("the faults are %q, with the jobs %q", faults, jobs)
		}
		l.exact()
	})
}

// The faults follow each other at random times, so a host can fail while another is recovering.
func TestNothingStaysDownWhileEnoughHostsAreHealthy(t *testing.T) {
	for seed := range seeds {
		if *seedFlag != 0 || seed >= *fromFlag+max(1, *seedsFlag/partialShare) {
			return
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, random := startLoaded(t), rand.New(rand.NewPCG(seed, 0))
				for range 5 {
					_, terms := l.leader()
					order := random.Perm(len(taskManagerHosts))
					all := faultsOf(taskManagerHosts[order[0]], taskManagerHosts[order[1]], jobManagerHosts[(terms-1)%2])
					fault := all[random.IntN(len(all))]
					time.Sleep(time.Duration(random.Int64N(int64(2 * time.Second))))
					fault.inject(l.hosts)
					l.survives(fault, livenessBound)
					l.heal()
					l.run(time.Duration(12+random.IntN(60)) * time.Second)
				}
				l.exact()
			})
		})
	}
}
