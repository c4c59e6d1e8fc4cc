package resourcemanager

import (
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestTaskManagersThatDoNotReachOneAnotherShareNoJobWhileThereIsRoomElsewhere(t *testing.T) {
	offers := func(apart map[string][]string) *slots {
		s := newSlots(false, "jobmanager")
		for _, name := range []string{"t1", "t2", "t3", "t4"} {
			s.step(start, name, &wire.Offer{Slots: 2, Apart: apart[name]})
		}
		return s
	}
	for name, c := range map[string]struct {
		apart map[string][]string
		tasks int
		want  string
	}{
		"two are apart, and only one says so":  {map[string][]string{"t1": {"t3"}}, 6, "grant a [t1 t1 t2 t2 t4 t4]"},
		"one is apart from all":                {map[string][]string{"t2": {"t1"}, "t3": {"t2"}, "t4": {"t2"}}, 6, "grant a [t1 t1 t3 t3 t4 t4]"},
		"there is no room without both":        {map[string][]string{"t1": {"t3"}}, 8, "grant a [t1 t1 t2 t2 t3 t3 t4 t4]"},
		"one cannot reach what is not there":   {map[string][]string{"t1": {"t9"}}, 4, "grant a [t1 t2 t3 t4]"},
		"there are two pairs, and half of all": {map[string][]string{"t1": {"t2"}, "t3": {"t4"}}, 4, "grant a [t1 t1 t3 t3]"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := words(offers(c.apart).step(start, "jm", ask("a", 1, c.tasks))); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestSlotsOfATaskManagerThatWasCutOffAreNotGivenTwice(t *testing.T) {
	s := newSlots(false, "jobmanager/1")
	s.apart = true
	offer := wire.Offer{Slots: 2, Leader: "jobmanager/1", Address: "host:1"}
	s.step(start, "t1", &offer)
	if got := words(s.step(start, "jobmanager/1", ask("a", 1, 2))); got != "grant a [t1 t1]" {
		t.Fatal(got)
	}
	s.step(start, "t1", &wire.Gone{})
	got := ""
	for second := range 60 {
		got += words(s.step(start.Add(time.Duration(second)*time.Second), "", nil))
	}
	back := start.Add(time.Minute)
	got += words(s.step(back, "t1", &offer)) + words(s.step(back, "jobmanager/1", ask("b", 1, 1)))
	if got != "" {
		t.Errorf("said is %q", got)
	}
	if got := words(s.step(back, "jobmanager/1", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}})); got != "grant b [t1]" {
		t.Errorf("said is %q when they are free", got)
	}
}

func TestSlotsAreKeptForAJobThatChangesItsSlotGroup(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 4})
	s.step(start, "jm", ask("a", 1, 2))
	next := ahead("a", 1, 7, 2)
	next.Placement.SlotGroup = "money"
	if got := words(s.step(start, "jm", next)); got != "reserved a 7" {
		t.Fatal(got)
	}
	if got := words(s.step(start, "jm", ask("c", 1, 1))); got != "" {
		t.Errorf("another job gets what is kept: %s", got)
	}
	again := ask("a", 2, 2)
	again.Placement.SlotGroup = "money"
	if got := words(s.step(start, "jm", again)); got != "grant a [t1 t1]" {
		t.Errorf("the next attempt gets %q", got)
	}
}

func TestATaskManagerThatMissesKafkaGetsItsTasksOnlyWhenOthersHaveNoRoom(t *testing.T) {
	for name, c := range map[string]struct {
		needs string
		tasks int
		want  string
	}{
		"there is room elsewhere":   {"near", 2, "grant a [t2 t2]"},
		"there is none":             {"near", 4, "grant a [t1 t1 t2 t2]"},
		"the job has other brokers": {"far", 2, "grant a [t1 t2]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlots(false, "jobmanager")
			s.step(start, "t1", &wire.Offer{Slots: 2, Unreached: []string{"near"}})
			s.step(start, "t2", &wire.Offer{Slots: 2})
			request := ask("a", 1, c.tasks)
			request.Clusters = []string{c.needs}
			if got := words(s.step(start, "jm", request)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// cutOff has jobs a and b on t1, which cannot reach their Kafka, and one slot on t2.
func cutOff(second wire.Offer) *slots {
	s := newSlots(false, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 2, Unreached: []string{"near"}})
	s.step(start, "t2", &second)
	for _, job := range []string{"a", "b"} {
		s.step(start, "jm", &wire.Hold{Attempt: wire.Attempt{Job: job, Attempt: 1}, Places: []wire.Place{{Endpoint: "t1"}}, Clusters: []string{"near"}})
	}
	return s
}

func TestOnlyAJobForWhichSlotsAreKeptLeavesATaskManagerThatMissesKafka(t *testing.T) {
	evade := func(s *slots, job string) string {
		return words(s.step(start, "jm", &wire.Reserve{Attempt: wire.Attempt{Job: job, Attempt: 1}, Evade: true}))
	}
	if got := evade(cutOff(wire.Offer{Slots: 1, Unreached: []string{"near"}}), "a"); got != "" {
		t.Errorf("where the other one misses it too: %q", got)
	}
	s := cutOff(wire.Offer{Slots: 1, Shaky: []string{"near"}}) // better than none
	if got := evade(s, "a") + evade(s, "b") + "; " + evade(s, "a"); got != "rebalance a; rebalance a" {
		t.Errorf("with room for one: %q", got)
	}
	s.step(start, "jm", ahead("a", 1, 0, 0))
	next := ask("b", 2, 1)
	next.Clusters = []string{"near"}
	if got := evade(s, "b") + "; " + words(s.step(start, "jm", next)); got != "rebalance b; grant b [t2]" {
		t.Errorf("when the first has given it back: %q", got)
	}
}

func TestNoJobIsSpreadOverATaskManagerThatMissesItsKafka(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "jm", &wire.Hold{Attempt: wire.Attempt{Job: "a", Attempt: 1}, Places: []wire.Place{{Endpoint: "t2"}, {Endpoint: "t2"}}, Clusters: []string{"near"}})
	const heals = 100 // seconds
	for second := range heals + int(settleAfter.Seconds()) {
		at, offer := start.Add(time.Duration(second)*time.Second), wire.Offer{Slots: 2}
		if second < heals {
			offer.Shaky = []string{"near"}
		}
		if got := words(s.step(at, "t1", &offer)) + words(s.step(at, "t2", &wire.Offer{Slots: 2})); got != "" {
			if got != "rebalance a" || second < heals {
				t.Errorf("after %d s: %q", second, got)
			}
			return
		}
	}
	t.Error("it does not come back")
}
