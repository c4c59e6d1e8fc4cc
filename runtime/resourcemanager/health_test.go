package resourcemanager

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func checked(key string, condition wire.Condition) *wire.Health {
	return &wire.Health{Checks: []wire.Check{{Key: key, Condition: condition, Fault: wire.Fault{Dependency: key}}}}
}

// holding is a job with one task on t1 that needs the cluster "near".
func holding(labels functions.Labels) *wire.Hold {
	return &wire.Hold{
		Attempt: wire.Attempt{Job: "a", Attempt: 1}, Places: []wire.Place{{Endpoint: "t1"}}, Placement: functions.Placement{Labels: labels},
		Clusters: []string{"near"}, Destinations: map[string]functions.Cluster{"near": {Address: "broker:9092"}},
	}
}

func TestAJobLeavesAHostOnlyIfAnotherDoesBetter(t *testing.T) {
	for _, c := range []struct {
		first, second wire.Condition
		want          int // the second at which the job is told, or 0
	}{
		{wire.Down, wire.Working, 5}, {wire.Degraded, wire.Working, 5}, {wire.Down, wire.Degraded, 5},
		{wire.Degraded, wire.Degraded, 0}, {wire.Down, wire.Down, 0}, {wire.Working, wire.Down, 0},
	} {
		s, got := newSlots(false, "jobmanager"), 0
		s.step(start, "jm", holding(nil))
		for second := 0; second < 20 && got == 0; second++ {
			at := start.Add(time.Duration(second) * time.Second)
			s.step(at, "t1", &wire.Offer{Slots: 1, Health: checked("near", c.first)})
			s.step(at, "t2", &wire.Offer{Slots: 1, Health: checked("near", c.second)})
			if slices.ContainsFunc(s.step(at, "", nil), func(a action) bool { _, unfit := a.message.(*wire.Unfit); return unfit }) {
				got = second
			}
		}
		if got != c.want {
			t.Errorf("with conditions %d and %d, the job is told after %d s, want %d", c.first, c.second, got, c.want)
		}
	}
}

func TestARestartAtTheEndOfACommonOutageKeepsItsHosts(t *testing.T) {
	for recovering, want := range map[bool]string{true: "grant a [t1 t2]", false: "grant a [t2 t2]"} {
		s, first := newSlots(false, "jobmanager"), &wire.Health{Checks: []wire.Check{{Key: wire.DependencyStorage, Recovering: recovering}}}
		s.step(start, "t1", &wire.Offer{Slots: 2, Health: checked(wire.DependencyStorage, wire.Down)})
		s.step(start, "t2", &wire.Offer{Slots: 2, Health: first})
		if got := words(s.step(start, "jm", ask("a", 2, 2))); got != want {
			t.Errorf("if the witness is recovering (%t): got %q, want %q", recovering, got, want)
		}
	}
}

func TestOnlyHostsWithAJobsLabelsCheckItsDestination(t *testing.T) {
	s, zone := newSlots(false, "jobmanager"), functions.Labels{"zone": "a"}
	s.step(start, "jm", holding(zone))
	s.step(start, "t1", &wire.Offer{Slots: 1, Labels: zone, Health: checked("near", wire.Down)})
	s.step(start, "t2", &wire.Offer{Slots: 1, Labels: zone, Health: &wire.Health{}})
	s.step(start, "t3", &wire.Offer{Slots: 1, Health: &wire.Health{}})
	s.step(start, "older", &wire.Offer{Slots: 1, Labels: zone})
	var asked []string
	for _, a := range s.step(start, "", nil) {
		if v, ok := a.message.(*wire.Verdict); ok {
			asked = append(asked, a.to+" "+v.Check[0].Cluster.Address)
		}
	}
	if got := fmt.Sprint(asked); got != "[t1 broker:9092 t2 broker:9092]" {
		t.Errorf("asked: %s", got)
	}
}

func TestATaskManagerIsStartedForAJobThatCannotLeaveAFault(t *testing.T) {
	r, got := newTroop(0, 3), ""
	r.tell("jm", holding(nil))
	for range 20 {
		r.now = r.now.Add(time.Second)
		got += r.tell("t1", &wire.Offer{Slots: 1, Health: checked(wire.DependencyDisk, wire.Down)})
		got += r.tell("t2", &wire.Offer{Health: checked(wire.DependencyDisk, wire.Working)})
		got += r.tell("", nil)
	}
	if got != "start tm-1" {
		t.Errorf("the driver is told %q", got)
	}
}
