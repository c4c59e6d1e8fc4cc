package resourcemanager

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// cluster is a slot table whose TaskManagers heartbeat, and whose jobs move when they are told to.
type cluster struct {
	t      *testing.T
	slots  *slots
	now    time.Time
	names  []string
	offers map[string]*wire.Offer
	jobs   map[string]*wire.Request
	last   uint64 // attempt
}

// newCluster returns a cluster with one TaskManager per offer; see offer for the syntax.
func newCluster(t *testing.T, offers ...string) *cluster {
	c := &cluster{t: t, slots: newSlots(false, "jobmanager"), now: start, offers: map[string]*wire.Offer{}, jobs: map[string]*wire.Request{}}
	for n, text := range offers {
		name := "t" + strconv.Itoa(n+1)
		c.names, c.offers[name] = append(c.names, name), offer(t, text)
		c.slots.step(c.now, name, c.offers[name])
	}
	return c
}

func (c *cluster) ask(job string, tasks int, p functions.Placement) string {
	c.last++
	r := placed(job, tasks, p)
	r.Attempt.Attempt = c.last
	c.jobs[job] = r
	return words(c.slots.step(c.now, "jm", r))
}

// until advances by seconds, and returns all output except reasons for waiting. A job that is told
// to move releases its slots and requests new ones.
func (c *cluster) until(seconds int) string {
	var said []string
	tell := func(from string, m wire.Message) (moves []*wire.Rebalance) {
		for _, a := range c.slots.step(c.now, from, m) {
			if _, why := a.message.(*wire.Waiting); !why {
				said = append(said, words([]action{a}))
			}
			if move, ok := a.message.(*wire.Rebalance); ok {
				moves = append(moves, move)
			}
		}
		return moves
	}
	for range seconds {
		c.now = c.now.Add(time.Second)
		for _, name := range c.names {
			for _, move := range tell(name, c.offers[name]) {
				tell("jm", &wire.Release{Attempt: move.Attempt})
				c.last++
				c.jobs[move.Job].Attempt.Attempt = c.last
				tell("jm", c.jobs[move.Job])
			}
		}
	}
	return strings.Join(said, "; ")
}

func TestOthersMakeWayForASlotGroupThatWouldNeverFindAnEmptyTaskManager(t *testing.T) {
	c := newCluster(t, "4", "4", "4")
	c.ask("a", 3, functions.Placement{})
	c.ask("b", 3, functions.Placement{})
	expects(t, "tasks of others are everywhere", c.ask("bills", 2, group("bills")), "")
	expects(t, "it waits for a while", c.until(29), "")
	expects(t, "they leave one", c.until(5), "rebalance a; rebalance b; grant a [t2 t2 t3]; grant bills [t1 t1]; grant b [t2 t3 t3]")
	expects(t, "everybody has slots", c.until(300), "")
}

func TestNobodyIsSpreadOverSlotsThatAJobLeavesForAMoment(t *testing.T) {
	c := newCluster(t, "4", "4", "4", "4")
	c.ask("a", 3, functions.Placement{})
	expects(t, "one TaskManager is empty", c.ask("ads", 2, group("ads")), "grant ads [t4 t4]")
	c.ask("bills", 2, group("bills"))
	expects(t, "each has a TaskManager for itself, and keeps it", c.until(300), "rebalance a; grant bills [t1 t1]; grant a [t2 t2 t3]")
}

func TestNobodyIsToldToLeaveWhenATaskManagerHasCome(t *testing.T) {
	s, said := newSlots(false, "jobmanager"), []string{}
	at := func(second int, from string, m wire.Message) {
		for _, a := range s.step(start.Add(time.Duration(second)*time.Second), from, m) {
			if _, why := a.message.(*wire.Waiting); !why {
				said = append(said, strconv.Itoa(second)+" "+words([]action{a}))
			}
		}
	}
	for second := range 120 {
		at(second, "t1", &wire.Offer{Slots: 2})
		at(second, "t2", &wire.Offer{Slots: 2})
		switch {
		case second == 0:
			at(second, "jm", ask("a", 1, 2))
			at(second, "jm", placed("bills", 1, group("bills")))
		case second > 35: // a is busy and has not moved
			at(second, "t3", &wire.Offer{Slots: 2})
		}
	}
	expects(t, "it gets the one that has come", strings.Join(said, "; "), "0 grant a [t1 t2]; 30 rebalance a; 66 grant bills [t3]")
}

func TestNobodyMakesWayWhoWouldNotFindSlotsElsewhere(t *testing.T) {
	zone := functions.Placement{Labels: functions.Labels{"zone": "a"}}
	for name, c := range map[string]struct {
		offers []string
		jobs   []*wire.Request
	}{
		"there is no room":             {[]string{"4", "4 disk=ssd"}, []*wire.Request{ask("a", 1, 6)}},
		"others have not its labels":   {[]string{"4 zone=a", "4 disk=ssd"}, []*wire.Request{placed("a", 2, zone), ask("b", 1, 3)}},
		"another one would come first": {[]string{"4 zone=a", "4 disk=ssd"}, []*wire.Request{ask("a", 1, 4), placed("waits", 3, zone)}},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newCluster(t, c.offers...)
			for _, r := range c.jobs {
				cluster.ask(r.Job, r.Tasks, r.Placement)
			}
			expects(t, "it asks", cluster.ask("bills", 1, functions.Placement{SlotGroup: "bills", Labels: functions.Labels{"disk": "ssd"}}), "")
			expects(t, "it waits", cluster.until(200), "")
		})
	}
}

func TestNobodyMakesWayToWhereItsKafkaIsMissed(t *testing.T) {
	zone := functions.Labels{"zone": "a"}
	for missed, moves := range map[string]bool{"near": false, "far": true} {
		c := newCluster(t, "4 zone=a", "4")
		c.ask("a", 2, functions.Placement{})
		c.offers["t2"].Unreached = []string{missed}
		held := c.slots.grants["a"]
		held.clusters = []string{"near"}
		c.slots.grants["a"] = held
		c.ask("bills", 1, functions.Placement{SlotGroup: "bills", Labels: zone})
		if said := c.until(60); strings.Contains(said, "rebalance a") != moves {
			t.Errorf("where %s is missed: %q", missed, said)
		}
	}
}
