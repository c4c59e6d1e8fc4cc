package main

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

func storms(seed uint64, n int) []storm {
	return stormsOf(options{seed: seed, chaos: longHoldFrom, election: byEtcd}, n)
}

func stormsOf(o options, n int) []storm {
	o.jobManagers, o.taskManagers = chaosJobManagers, chaosTaskManagers
	f := newForecast(&o)
	drawn := make([]storm, n)
	for i := range drawn {
		drawn[i] = f.next()
	}
	return drawn
}

func (s *storm) does(kinds ...string) bool {
	return slices.ContainsFunc(s.lasts, func(l lasting) bool { return slices.Contains(kinds, l.kind) })
}

func told(drawn []storm) (texts []string) {
	for i := range drawn {
		texts = append(texts, drawn[i].String())
	}
	return texts
}

func TestASeedDecidesTheStormsHoweverManyThereIsTimeFor(t *testing.T) {
	if !slices.Equal(told(storms(3, 100)), told(storms(3, 200)[:100])) {
		t.Error("one seed makes two forecasts")
	}
	if slices.Equal(told(storms(3, 100)), told(storms(4, 100))) {
		t.Error("two seeds make one forecast")
	}
}

func TestStormsKillStopAndCutEarlyAndDoEverythingInTheEnd(t *testing.T) {
	for seed := range uint64(50) {
		count := func(drawn []storm, kinds []string) (n int) {
			for i := range drawn {
				if slices.Contains(kinds, drawn[i].kind) {
					n++
				}
			}
			return n
		}
		for _, kinds := range [][]string{killings, stops, cuts, skews, others} {
			if count(storms(seed, leastStorms), kinds) == 0 && !slices.Equal(kinds, others) {
				t.Errorf("seed %d: none of the first storms is one of %q", seed, kinds)
			}
			for _, kind := range kinds {
				if count(storms(seed, 48), []string{kind}) == 0 {
					t.Errorf("seed %d: no storm is to %s", seed, kind)
				}
			}
		}
	}
}

func TestNeitherTheBrokerNorEtcdIsTakenAwayTwiceAtOnce(t *testing.T) {
	for i, s := range storms(401, 10_000) {
		if s.does(killBroker) && s.does(stopBroker) || s.does(killMember) && s.does(killMajority) {
			t.Fatalf("storm %d: %v", i+1, &s)
		}
	}
}

func TestNothingIsDoneToEtcdWhereKafkaChooses(t *testing.T) {
	for i, s := range stormsOf(options{seed: 401, election: byKafka}, 2000) {
		if s.does(ofEtcd...) {
			t.Fatalf("storm %d: %v", i+1, &s)
		}
	}
}

// Whatever changes how storms are drawn gives the seed others.
func TestTheStormsOfCIKillFortyTimesAndCutFromEtcdHoweverSlowItsMachineIs(t *testing.T) {
	shards, err := os.ReadFile("../../../.ci/shards.txt")
	if err != nil {
		t.Fatal(err)
	}
	o := options{election: byEtcd}
	_, row, _ := strings.Cut(string(shards), "\nchaos ")
	_, flags, _ := strings.Cut(row, "CHAOSFLAGS=")
	if _, err := fmt.Sscanf(flags, "'-seed %d'", &o.seed); err != nil {
		t.Fatalf("find the seed: %v", err)
	}
	kills, cut := 0, false
	for _, s := range stormsOf(o, leastStorms) {
		kills, cut = kills+len(s.kills), cut || s.does(cutFromEtcd)
	}
	if kills < 40 || !cut {
		t.Errorf("seed %d: %d kills, a cut from etcd: %v", o.seed, kills, cut)
	}
}

func TestWhatCannotBeMadeIsLeftOutAndAllElseStaysAsItWasDrawn(t *testing.T) {
	slow, fill, kills := lasting{kind: slowNetwork}, lasting{kind: fillTask, victim: "tm1"}, []killing{{victim: "tm2"}}
	for _, c := range []struct {
		drawn         storm
		omitted, left string
	}{
		{storm{kind: killTask, kills: kills}, "", "kill a TaskManager, kill tm2 after 0s"},
		{storm{lasts: []lasting{slow}}, "", "slow the network, for 0s"},
		{storm{lasts: []lasting{slow, fill}, kills: kills}, "fill the disk of a TaskManager (tm1)", "slow the network, for 0s, kill tm2 after 0s"},
		{storm{lasts: []lasting{fill, slow}}, "fill the disk of a TaskManager (tm1), slow the network, for 0s", ""},
	} {
		omitted, passes := c.drawn.leaveOut([]omission{{kinds: skews}, {kinds: fills}})
		left := ""
		if passes {
			left = c.drawn.String()
		}
		if omitted != c.omitted || left != c.left {
			t.Errorf("%q is left out and %q is left; want %q and %q", omitted, left, c.omitted, c.left)
		}
	}
}

func TestWorkGoesOnWhenAnInputThatCameAfterTheDisturbanceHasAnEffect(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }
	input := func(source uint16, seq uint32) history.Input {
		return history.Input{Source: source, Input: workload.Input{Seq: seq}}
	}
	effect := func(source uint16, seq uint32) history.Received {
		return history.Received{Output: workload.Output{Message: workload.Message{Token: workload.Token{Source: source, Seq: seq}}}}
	}
	var r resumption
	r.disturb(at(0), true)
	r.input(input(1, 7), at(-1))
	r.input(input(1, 8), at(1))
	r.effect(effect(1, 7), at(2))
	r.effect(effect(2, 9), at(5))
	if r.took != 0 {
		t.Errorf("work went on after %v, with effects of earlier inputs", r.took)
	}
	r.disturb(at(6), false)
	r.input(input(1, 9), at(7))
	r.effect(effect(1, 8), at(8))
	r.effect(effect(1, 9), at(10))
	r.effect(effect(1, 9), at(11))
	if r.took != 4*time.Second || r.silence != 3*time.Second {
		t.Errorf("work went on after %v, and nothing came for %v; want 4s and 3s", r.took, r.silence)
	}
}

func TestTheReportOfChaosSaysWhatFailed(t *testing.T) {
	w := &world{options: &options{chaos: time.Minute, seed: 7, rate: 300, kafka: "4.1.1", election: byEtcd}, machines: &machines{}}
	s := &weathered{
		storms: 2, kills: 5, stops: 1, cuts: 3, felt: 1, skews: 2, failovers: []time.Duration{4 * time.Second, time.Second},
		silences: map[string][]time.Duration{killLeader: {4 * time.Second, time.Second, 2 * time.Second}},
	}
	s.verdict.Doubled = 2
	text := w.chaosText(s, errors.New("it rained"))
	for _, want := range []string{
		"DURATION=1m0s", "seed 7", "an election by etcd", "It **failed**: it rained.",
		"    wrong clocks 2, partitions that held something back 1", "    chaos: kills 5, stops 1, partitions 3, records 0, lost 0, doubled 2, out of order 0, failover p99 4.0 s",
		"| kill the JobManager that leads | 3 | 2.0 s | 4.0 s |",
	} {
		if !bytes.Contains(text, []byte(want)) {
			t.Errorf("%q is not in the report:\n%s", want, text)
		}
	}
}

func TestChaosWritesItsReportToTheCache(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		options
		written bool
	}{{options{report: os.DevNull}, false}, {options{faultless: true}, false}, {options{}, true}} {
		if err := (&world{options: &c.options}).writeChaos([]byte("It rained.\n")); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(chaosReport); bytes.Contains(got, []byte("It rained.")) != c.written {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTheReportOfARunOnLoopbackSaysSoAndWhatWasLeftOut(t *testing.T) {
	w := &world{options: &options{loopback: true}, machines: &machines{}}
	if _, err := w.machines.layProxy(); err != nil {
		t.Fatal(err)
	}
	text := w.chaosText(&weathered{omitted: 2}, nil)
	for _, want := range []string{"on loopback behind a proxy", "(2 drawn)", "- " + fillTask + ", " + fillShared + ": without namespaces"} {
		if !bytes.Contains(text, []byte(want)) {
			t.Errorf("%q is not in the report:\n%s", want, text)
		}
	}
}

func TestACalmRunFailsByAnyChangeOfTheCluster(t *testing.T) {
	before := standing{[]string{"jm1"}, []int{7, 8}, 1}
	if err := before.changed(before); err != nil {
		t.Error(err)
	}
	for want, after := range map[string]standing{
		"from [jm1] to [jm1 jm2]": {[]string{"jm1", "jm2"}, []int{7, 8}, 1},
		"a process has ended":     {[]string{"jm1"}, []int{7, 9}, 1},
		"attempt 1 has become 2":  {[]string{"jm1"}, []int{7, 8}, 2},
	} {
		if err := before.changed(after); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// noted are wires that remember their faults.
type noted struct {
	wires
	faults map[network.Direction]network.Fault
}

func (n noted) Set(d network.Direction, f network.Fault) { n.faults[d] = f }

func TestACutAndASlowNetworkInOneStormDoNotUndoEachOther(t *testing.T) {
	a, b := &network.Host{Address: netip.MustParseAddr("198.18.0.1")}, &network.Host{Address: netip.MustParseAddr("198.18.0.2")}
	seen := noted{faults: map[network.Direction]network.Fault{}}
	m := &machines{network: seen, spoiled: map[network.Direction][]*network.Fault{}}
	cut := m.spoil([]*network.Host{a}, []*network.Host{b}, fromVictim, network.Fault{Cut: true})
	slow := m.spoil([]*network.Host{a}, []*network.Host{b}, bothWays, network.Fault{Delay: time.Second})
	for i, step := range []struct {
		turn func(on bool) error
		on   bool
		want network.Fault
	}{
		{cut, true, network.Fault{Cut: true}},
		{slow, true, network.Fault{Cut: true, Delay: time.Second}},
		{cut, false, network.Fault{Delay: time.Second}},
		{slow, false, network.Fault{}},
	} {
		if err := step.turn(step.on); err != nil {
			t.Fatal(err)
		}
		if got := seen.faults[network.Direction{From: a.Address, To: b.Address}]; got != step.want {
			t.Errorf("step %d: %+v; want %+v", i+1, got, step.want)
		}
	}
}
