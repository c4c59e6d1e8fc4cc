//go:build payments

package payments

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

var (
	seed   = flag.Uint64("seed", 1, "selects the programs, their events and the order of the faults")
	rounds = flag.Int("rounds", 1, "how often each fault is injected")
	weir   = flag.String("weir", "", "absolute path of the binary; the default is bin/weir")
	// Edition 2 lacks the rules under test, so it shows that the test can fail.
	edition = flag.Int("edition", 3, "the edition that the interpreters declare")
)

const (
	scriptsPerFault = 120
	startInterval   = 30 * time.Millisecond
	operatorPasses  = 2
	maxReports      = 5
)

// trial is a history in progress.
type trial struct {
	history
	after    map[string]chan struct{} // closed after the "next" and the "last" fault
	deployed int                      // the version at the start
}

func TestEachIntendedPaymentIsMadeOnce(t *testing.T) {
	w := newWorld(t)
	trials := w.underFaults()
	w.events.Wait()
	w.settle()
	for pass := 0; pass < operatorPasses && !w.Failed(); pass++ {
		eachTrial(trials, func(r *trial) {
			if r.repaired {
				w.allow(r)
			}
		})
		w.settle()
	}
	w.audit(trials)
	w.expectPaths()
}

func (w *world) underFaults() (trials []*trial) {
	last := make(chan struct{})
	defer close(last)
	random, faults := rand.New(rand.NewPCG(*seed, 0)), []string{"kill", "stop", "deploy", "kill"}
	for range *rounds {
		// A round ends with a crash, so that runs must load their earlier code again.
		random.Shuffle(len(faults)-1, func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		for _, fault := range faults {
			trials = append(trials, w.underFault(fault, len(trials), last)...)
		}
	}
	return trials
}

// underFault starts scripts, and injects a fault while they are at all stages.
func (w *world) underFault(fault string, first int, last chan struct{}) (trials []*trial) {
	if fault == "deploy" { // compiles the modules, so that the deployment happens while runs are busy
		w.deploy(w.version+1, "--dry-run")
	}
	done, began := make(chan struct{}), time.Now()
	defer close(done)
	after := map[string]chan struct{}{"next": done, "last": last}
	for range scriptsPerFault {
		r := &trial{history: history{script: generate(*seed, first+len(trials))}, after: after, deployed: w.version}
		trials = append(trials, r)
		w.events.Go(func() { w.play(r) })
		time.Sleep(startInterval)
	}
	if poll(w.Context(), w.bank.isCharging) {
		w.paths.add(fault + " during a charge")
	}
	w.inject(fault)
	w.Logf("%d scripts and %s took %v", len(trials), fault, time.Since(began).Round(time.Second))
	return trials
}

// play starts a run, and sends it the events of its script.
func (w *world) play(r *trial) {
	run := fmt.Sprintf("/%s/run/%s", r.language, r.Root)
	for _, name := range r.early {
		w.invoke(run+"/signal."+name, nil)
	}
	r.Bank, r.Start = w.bankURL, time.Now().UnixMilli()
	w.invoke(run, r.program)
	var events sync.WaitGroup
	for i, e := range r.events {
		events.Go(func() {
			if e.after != "" {
				<-r.after[e.after]
			}
			time.Sleep(e.delay)
			if e.do == "repair" {
				w.repair(r, e.step)
			} else {
				w.invoke(run+"/"+e.do, e.tip)
			}
			r.events[i].sent = time.Now()
		})
	}
	events.Wait()
}

// settle waits until every run has ended or is paused.
func (w *world) settle() {
	var open []jobmanager.WorkflowRun
	settled := poll(w.Context(), func() bool {
		open = w.list("running")
		return len(open) == 0
	})
	if !settled {
		w.Errorf("%d runs do not end, such as %+v", len(open), open[0])
	}
}

func eachTrial(trials []*trial, do func(*trial)) {
	var group sync.WaitGroup
	for batch := range slices.Chunk(trials, 64) {
		for _, r := range batch {
			group.Go(func() { do(r) })
		}
		group.Wait()
	}
}

func (w *world) audit(trials []*trial) {
	eachTrial(trials, w.observe)
	for _, run := range w.list("completed,failed,cancelled,paused") {
		if run.Duplicates > 0 && strings.Contains(run.Key, "-") { // the test itself repeats starts
			w.Errorf("%s %s was started again, so a call took effect twice", run.Workflow, run.Key)
		}
	}
	w.bank.mu.Lock()
	defer w.bank.mu.Unlock()
	reports := 0
	for _, r := range trials {
		faults := check(&r.history, w.bank, w.paths)
		for account := range w.bank.asked {
			if strings.HasPrefix(account, r.Root+"-") {
				faults = append(faults, account+" was sent, but not intended")
			}
		}
		if len(faults) == 0 {
			continue
		}
		w.Errorf("%s/run %s (%s, repaired: %t): %s", r.language, r.Root, r.status, r.repaired, strings.Join(faults, "; "))
		reports++
		if reports <= maxReports {
			detail, _ := w.server.Command(w.Context(), "", "workflows", "describe", r.language+"/run", r.Root)
			w.Logf("program: %v\nearly: %v\nevents: %v\nbook: %v\n%s", r.Parts, r.early, r.events, r.book, detail)
		}
	}
}

// observe completes a history with the run's end and the books of all jobs.
func (w *world) observe(r *trial) {
	run := w.describe(r)
	r.status, r.book = run.Status, map[string][]string{}
	for _, l := range languages {
		for line := range strings.Lines(string(w.call("/"+l.name+"/book/"+r.Root, nil, ""))) {
			id, outcome, _ := strings.Cut(strings.TrimSpace(line), " ")
			r.book[id] = append(r.book[id], outcome)
		}
	}
	saw := func(path string, happened bool) {
		if happened {
			w.paths.add(r.language + ": " + path)
		}
	}
	if run.Status == "completed" {
		r.version, _ = strconv.Atoi(run.Result.Text)
		if r.stable && r.version != w.version {
			w.Errorf("%s/run %s ended on version %d, although version %d can replay it", r.language, r.Root, r.version, w.version)
		}
		outlived := !r.repaired && r.deployed < len(w.deployments) && run.Updated.After(w.deployments[r.deployed])
		saw("stayed on its code", outlived && r.version == r.deployed)
		saw("moved to new code", outlived && len(r.Parts) == 1 && r.version > r.deployed)
		saw("completed after a repair", run.Resets > 0)
	}
	saw("continued as new", run.Generation > 0)
}

// expectPaths fails if the test has not exercised what it claims to.
func (w *world) expectPaths() {
	want := []string{
		"kill during a charge", "stop during a charge", "deploy during a charge", "bank: stored response",
		"bank: the client left during a charge", "bank: 409 during a charge", "bank: 429 after a charge",
		"go: bills", "typescript: bills", "allowed with the same key", "allowed with a new key",
	}
	for _, l := range languages {
		for _, path := range []string{
			"timer", "until", "all", "inserted", "wait", "signal timed out", "child", "peer", "update", "continued as new",
			"paid with key of Weir", "paid with key of the code", "paid with key from a UUID", "unknown outcome", "real 409",
			"refund of a cancelled run", "refund of a failed run", "stayed on its code", "moved to new code",
			"restart of a running run", "reset of a running run", "completed after a repair", "paused outside the plan",
		} {
			want = append(want, l.name+": "+path)
		}
	}
	for _, path := range want {
		if w.paths.counts[path] == 0 {
			w.Errorf("this never happened: %s", path)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(w.paths.counts)) {
		w.Logf("%5d %s", w.paths.counts[path], path)
	}
}
