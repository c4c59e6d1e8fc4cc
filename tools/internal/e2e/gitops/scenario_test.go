//go:build kubernetes

package gitops

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	bystanderPrefix = "bystander-"
	patience        = 2 * time.Minute // after which a missing dependency stalls a resource
	trapLimit       = 6 * time.Minute
)

// scenario changes Weir only through helm and kubectl. It uses Weir's API to observe.
type scenario struct {
	cluster  *kubecluster.Cluster
	site     site
	brokers  string
	registry *registry

	jobsPerTeam int
	resources   int           // the jobs and the bystanders, which never change
	interval    time.Duration // of checkpoints
	quiet       time.Duration // for how long unchanged resources are observed

	jobs       []job
	git        repository
	generation int // of the jobs' resources
	trap       *trap
	load       *load
	fluxPath   string
}

func (s *scenario) run(t *testing.T) {
	s.git = repository{t.TempDir(), s.registry, s.interval}
	for _, team := range teams {
		s.git.addTeam(t, team)
		for i := range s.jobsPerTeam {
			s.jobs = append(s.jobs, job{team, fmt.Sprintf("job%02d", i)}) // as long as "bench"
		}
	}
	s.trap = installTrap(t, s.cluster)
	s.site.install(t)
	s.kubectl(t, "wait", "customresourcedefinitions", "--all", "--for=condition=Established")
	step := func(name string, run func(*testing.T)) {
		if !t.Run(name, run) || t.Failed() {
			t.FailNow()
		}
	}
	step("Create", s.create)
	s.load = startLoad(t, s.brokers, s.jobs)
	step("AddBystanders", s.addBystanders)
	requests, changes := len(s.requests(t)), len(s.audit(t))
	step("Release", func(t *testing.T) { s.ship(t, second, running(2)); s.checkJobs(t, second, 2) })
	step("RefusedRelease", func(t *testing.T) {
		s.ship(t, retyped, outcome{ready: "False", reason: "Refused", text: "bytes", version: 2})
		s.checkJobs(t, second, 2)
	})
	step("RevertTheRefusedRelease", func(t *testing.T) { s.ship(t, second, running(2)); s.checkJobs(t, second, 2) })
	step("RevertTheRelease", func(t *testing.T) { s.ship(t, first, running(3)); s.checkJobs(t, first, 3) })
	step("DeleteAndRecreate", s.deleteAndRecreate)
	step("BystandersWereLeftAlone", func(t *testing.T) { s.checkBystanders(t, s.requests(t)[requests:], s.auditAfter(t, changes)) })
	step("Unchanged", s.applyUnchanged)
	step("DeleteTheDefinitions", s.deleteDefinitions)
	step("LateDependencies", s.lateDependencies)
	step("Counts", s.checkCounts)
	step("LostCluster", s.loseTheCluster)
}

func running(version int) outcome { return outcome{ready: "True", reason: "Running", version: version} }

func (s *scenario) kubectl(t *testing.T, args ...string) {
	t.Helper()
	must(t, s.cluster.Command(t.Context(), "kubectl", args...))
}

func (s *scenario) awaitJobs(t *testing.T, want outcome) {
	t.Helper()
	all := map[job]outcome{}
	for _, j := range s.jobs {
		all[j] = want
	}
	s.awaitResources(t, "!bystander", all)
}

// ship applies a release to all jobs, and kills the leader before it records the first outcome.
func (s *scenario) ship(t *testing.T, code release, want outcome) {
	for _, j := range s.jobs {
		s.git.commit(t, j, code)
	}
	s.generation++
	s.applyAndCrash(t)
	s.site.awaitStandby(t)
	s.awaitJobs(t, want)
}

func (s *scenario) applyAndCrash(t *testing.T) {
	held, disarm := s.trap.arm(s.generation)
	defer disarm()
	applied := make(chan error, 1)
	go func() { applied <- s.cluster.Command(t.Context(), "kubectl", "apply", "--filename="+s.git.dir) }()
	for limit := time.After(trapLimit); applied != nil || held != nil; {
		select {
		case err := <-applied:
			must(t, err)
			applied = nil
		case name := <-held:
			s.site.killLeader(t)
			t.Logf("killed the leader while it was updating the status of %s", name)
			disarm()
			held = nil
		case <-limit:
			t.Fatal("no resource has reported an outcome")
		}
	}
}

func (s *scenario) create(t *testing.T) {
	s.ship(t, first, running(1))
	s.kubectl(t, "wait", "weirnamespaces,weirjobs", "--all", "--all-namespaces", "--for=condition=Ready")
	if jobs := get[[]jobmanager.JobView](t, s, "/v1/jobs"); len(jobs) != len(s.jobs) {
		t.Errorf("there are %d jobs; want %d", len(jobs), len(s.jobs))
	}
	log := s.audit(t)
	for _, j := range s.jobs {
		principal := "weirjob:" + j.namespace() + "/" + j.name
		if !slices.ContainsFunc(log, func(e access.AuditEntry) bool { return e.Principal == principal && e.Namespace == j.team }) {
			t.Errorf("the audit log has no entry of %s", principal)
		}
	}
}

// addBystanders adds resources that have no job: about a tenth is refused, and the rest should not run.
func (s *scenario) addBystanders(t *testing.T) {
	var manifests strings.Builder
	want := map[job]outcome{}
	for i := range s.resources - len(s.jobs) {
		j, refused := job{teams[i%len(teams)], fmt.Sprint(bystanderPrefix, i)}, i/len(teams)%10 == 0
		fmt.Fprintf(&manifests, bystanderYAML, j.name, j.namespace(), refused, i)
		want[j] = outcome{ready: "True", reason: "Stopped"}
		if refused {
			want[j] = outcome{ready: "False", reason: "Refused"}
		}
	}
	write(t, s.git.bystanders(), manifests.String())
	s.kubectl(t, "apply", "--server-side", "--filename="+s.git.bystanders())
	s.awaitResources(t, "bystander", want)
	s.checkJobs(t, first, 1)
}

// checkBystanders checks that no new leader has written to a bystander, or repeated a refused request.
func (s *scenario) checkBystanders(t *testing.T, requests []kubecluster.Request, changes []access.AuditEntry) {
	t.Logf("requests during the releases: %v", tally(requests))
	requests = slices.DeleteFunc(requests, func(r kubecluster.Request) bool { return !strings.HasPrefix(r.ObjectRef.Name, bystanderPrefix) })
	if len(requests) > 0 {
		t.Errorf("the bystanders have caused the requests %v", tally(requests))
	}
	if at := slices.IndexFunc(changes, func(e access.AuditEntry) bool { return strings.Contains(e.Principal, bystanderPrefix) }); at >= 0 {
		t.Errorf("the audit log has the new entry %+v", changes[at])
	}
}

func (s *scenario) deleteAndRecreate(t *testing.T) {
	j := s.jobs[0]
	before := s.view(t, j)
	s.kubectl(t, "delete", "--filename="+s.git.file(j), "--timeout=6m")
	if after := s.view(t, j); after.State != jobmanager.Finished || after.UID != before.UID {
		t.Fatalf("after the deletion of its resource, the job is %+v; want %s finished", after, before.UID)
	}
	if namesake := s.view(t, job{teams[1], j.name}); namesake.State != jobmanager.Running {
		t.Errorf("the other team's job of that name is %s", namesake.State)
	}
	s.kubectl(t, "apply", "--filename="+s.git.file(j))
	s.awaitJobs(t, running(3))
	s.checkJobs(t, first, 3)
}

// applyUnchanged applies all files again, and counts the requests to Kubernetes, Weir and the registry.
func (s *scenario) applyUnchanged(t *testing.T) {
	earlier, changes, pulls := s.requests(t), len(s.audit(t)), s.registry.requests(t)
	if tally(earlier)["watch weirjobs"] == 0 || pulls == 0 {
		t.Fatalf("the logs are incomplete: %d requests to the registry, and %v", pulls, tally(earlier))
	}
	s.kubectl(t, "apply", "--filename="+s.git.dir)
	s.kubectl(t, "apply", "--server-side", "--filename="+s.git.bystanders())
	for end := time.Now().Add(s.quiet); time.Now().Before(end); {
		s.load.progress(t)
	}
	requests := s.requests(t)[len(earlier):]
	t.Logf("in %v, %d resources have caused the requests %v", s.quiet, s.resources, tally(requests))
	if slices.ContainsFunc(requests, func(r kubecluster.Request) bool { return r.Verb != "watch" }) {
		t.Error("want no request but a watch")
	}
	if entries := s.auditAfter(t, changes); len(entries) > 0 {
		t.Errorf("the audit log has the new entries %+v", entries)
	}
	if n := s.registry.requests(t) - pulls; n > 0 {
		t.Errorf("the registry has received %d requests", n)
	}
	s.checkJobs(t, first, 3)
}

// deleteDefinitions makes Kubernetes delete every resource, and then declares the jobs again.
func (s *scenario) deleteDefinitions(t *testing.T) {
	changes := len(s.audit(t))
	s.kubectl(t, "delete", "customresourcedefinitions", "weirjobs.weir.run", "weirnamespaces.weir.run", "--timeout=6m")
	s.checkJobs(t, first, 3)
	if entries := s.auditAfter(t, changes); len(entries) > 0 {
		t.Errorf("the audit log has the new entries %+v", entries)
	}
	must(t, s.cluster.Command(t.Context(), "helm", "upgrade", "weir", chart, "--reuse-values"))
	s.kubectl(t, "wait", "customresourcedefinitions", "--all", "--for=condition=Established")
	s.kubectl(t, "apply", "--filename="+s.git.dir)
	s.awaitJobs(t, running(3))
	s.checkJobs(t, first, 3)
}

// checkCounts compares the state with the input. The load has checked each output record.
func (s *scenario) checkCounts(t *testing.T) {
	s.load.stopSending()
	rounds := s.load.sent()
	s.load.await(t, rounds)
	for _, j := range s.jobs {
		for key := range keysPerJob {
			state := get[jobmanager.StateView](t, s, fmt.Sprintf("/v1/jobs/%v/state/%s/count/%d", j, j.name, key))
			if len(state.States) != 1 || state.States[0].Value != float64(rounds) {
				t.Errorf("key %d of %v has the state %+v; want the count %d", key, j, state.States, rounds)
			}
		}
	}
	t.Logf("%d jobs have counted %d records", len(s.jobs), int(rounds)*keysPerJob*len(s.jobs))
}
