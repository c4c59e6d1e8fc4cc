package resourcemanager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// spareOffer offers slots, and reports loaded standbys of job a, which has 3 tasks.
func spareOffer(slots int, loaded ...int) *wire.Offer {
	return &wire.Offer{Slots: slots, Spare: wire.SpareOffer{Follows: true, Precompiles: true, Ready: map[string]wire.StandbySet{"a": {Parallelism: 3, Tasks: loaded}}}}
}

func askStandby(attempt uint64, tasks int, p functions.Placement) *wire.Request {
	r := ask("a", attempt, tasks)
	r.Spares, r.Placement = wire.SpareNeeds{Standby: 1, Precompile: true}, p
	return r
}

func spareSlots(slots ...int) *slots {
	s := newSlots(false, "jobmanager")
	s.began = start.Add(-registerTime)
	for i, n := range slots {
		s.step(start, fmt.Sprint("t", i), spareOffer(n))
	}
	return s
}

func standbysOf(s *slots) string { return fmt.Sprint(s.spares["a"].Standbys) }

func TestStandbysFillAnExactlySizedClusterAndYieldToTasks(t *testing.T) {
	s := spareSlots(2, 2, 2)
	s.step(start, "jm", askStandby(1, 3, functions.Placement{}))
	expects(t, "placed", standbysOf(s)+s.spares["a"].Shortage, "map[t0:[2] t1:[0] t2:[1]]")
	expects(t, "another job", words(s.step(start, "jm", ask("b", 1, 3))), "grant b [t0 t1 t2]")
	if got := s.spares["a"]; len(got.Standbys) > 0 || !strings.HasPrefix(got.Shortage, "no spare slot for 3 of 3") {
		t.Errorf("displaced: %+v", got)
	}
	s.step(start, "jm", released("b"))
	expects(t, "placed again", standbysOf(s), "map[t0:[2] t1:[0] t2:[1]]")
}

func TestFailoverPrefersAStandbyToAnEmptyTaskManager(t *testing.T) {
	s := spareSlots(2, 2, 2)
	s.step(start, "jm", askStandby(1, 3, functions.Placement{}))
	s.step(start, "t1", spareOffer(2, 0))
	s.step(start, "t2", spareOffer(2, 1))
	s.step(start, "t3", spareOffer(8))
	s.step(start, "t0", &wire.Gone{})
	s.step(start, "jm", askStandby(2, 3, functions.Placement{}))
	expects(t, "tasks", fmt.Sprint(s.grants["a"].places), "[t1 t1 t2]")
	expects(t, "standbys", standbysOf(s), "map[t2:[1] t3:[0 2]]")
}

func TestSparesRespectPlacementAndOlderReleases(t *testing.T) {
	s := spareSlots()
	for name, zone := range map[string]string{"home": "x", "near": "x", "old": "y", "small": "y", "tenant": "y", "yonder": "y"} {
		offer := spareOffer(1)
		offer.Labels, offer.Resources.Memory = functions.Labels{"zone": zone}, 100
		switch name {
		case "old":
			offer.Spare = wire.SpareOffer{}
		case "small":
			offer.Resources.Memory = 99
		case "tenant":
			offer.Groups = []string{"another"}
		}
		s.step(start, name, offer)
	}
	s.step(start, "jm", askStandby(1, 1, functions.Placement{SpreadOver: "zone", PerTask: functions.Resources{Memory: 100}}))
	s.step(start, "", nil)
	expects(t, "spares", fmt.Sprint(standbysOf(s), s.spares["a"].Compilers), "map[yonder:[0]][near yonder]")
	for _, a := range append(s.step(start, "jm", ask("b", 1, 1)), s.step(start, "", nil)...) {
		if m, ok := a.message.(*wire.Spares); ok && m.Job == "b" {
			t.Error("a request of an older JobManager got a message that it cannot decode")
		}
	}
}

func TestTheFleetKeepsATaskManagerWhileStandbysNeedIt(t *testing.T) {
	r, alive := newTroop(0, 5), map[string]bool{}
	run := func() (said string) {
		for range 60 {
			r.now = r.now.Add(time.Second)
			for name := range alive {
				said += r.tell(name, spareOffer(2))
			}
			said += r.tell("", nil)
			for name, o := range r.open {
				r.obeyed(name, nil)
				delete(r.open, name)
				if alive[name] = true; o.stop {
					delete(alive, name)
					said += r.goes(name)
				}
			}
		}
		return said
	}
	r.tell("jm", askStandby(1, 1, functions.Placement{}))
	expects(t, "a job with a standby", run(), "start tm-1start tm-2")
	alive["fixed"] = true
	expects(t, "there is room elsewhere", run()+standbysOf(r.slots), "stop tm-2map[fixed:[0]]")
}

func TestStandbysPreferATaskManagerWithoutTasks(t *testing.T) {
	s := spareSlots(2, 2, 2)
	s.step(start, "jm", askStandby(1, 2, functions.Placement{}))
	expects(t, "placed", standbysOf(s), "map[t2:[0 1]]")
}
