package resourcemanager

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// troop is a fleet on a slot table, whose TaskManagers heartbeat every second.
type troop struct {
	*fleet
	slots *slots
	now   time.Time
	alive map[string]int // TaskManagers that have registered, and their slots
	open  map[string]order
	table string // all output of the slot table
}

func newTroop(least, most int) *troop {
	r := &troop{
		fleet: newFleet(Fleet{Name: "tm", Min: least, Max: most, Slots: 2, Idle: 10 * time.Second}),
		slots: newSlots(false, "jobmanager"), now: start, alive: map[string]int{}, open: map[string]order{},
	}
	r.tell("", nil)
	return r
}

// tell sends the slot table a message, and returns the driver's orders.
func (r *troop) tell(from string, m wire.Message) string {
	r.table += words(r.slots.step(r.now, from, m)) + "\n"
	var said []string
	for _, o := range r.step(r.now, r.slots) {
		r.open[o.name] = o
		said = append(said, o.verb()+" "+o.name)
	}
	return strings.Join(said, ", ")
}

// until advances by at most seconds, and returns the time and text of the first orders.
func (r *troop) until(seconds int) string {
	for second := range seconds {
		r.now = r.now.Add(time.Second)
		said := ""
		for name, slots := range r.alive {
			said += r.tell(name, &wire.Offer{Slots: slots})
		}
		if said += r.tell("", nil); said != "" {
			return fmt.Sprintf("%d: %s", second+1, said)
		}
	}
	return ""
}

// comes registers a TaskManager that the driver was ordered to start.
func (r *troop) comes(name string) string {
	r.obeyed(name, nil)
	r.alive[name] = 2
	return r.tell(name, &wire.Offer{Slots: 2})
}

func (r *troop) goes(name string) string {
	delete(r.alive, name)
	return r.tell(name, &wire.Gone{})
}

func (r *troop) obeyed(name string, err error) { r.done(r.now, r.open[name], err, r.slots) }

// explained checks the reason that a waiting job was given.
func (r *troop) explained(t *testing.T, want string) {
	t.Helper()
	if !strings.Contains(r.table, want+"\n") {
		t.Errorf("%q is not in %s", want, strings.Join(strings.Fields(r.table), " "))
	}
}

func released(job string) *wire.Release {
	return &wire.Release{Attempt: wire.Attempt{Job: job, Attempt: 1}}
}

// expects checks the output of a step.
func expects(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %q; want %q", what, got, want)
	}
}

func TestTaskManagersAreStartedForJobsThatWaitAndStoppedWhenTheyAreEmpty(t *testing.T) {
	r := newTroop(0, 3)
	expects(t, "nobody waits", r.until(20), "")
	expects(t, "a job asks", r.tell("jm", ask("a", 1, 3)), "")
	expects(t, "it waits", r.until(20), "1: start tm-1, start tm-2")
	expects(t, "they are on their way", r.until(20), "")
	r.explained(t, "slots: 3 needed, 0 of 0 are free: TaskManagers are starting: 2")
	expects(t, "one comes", r.comes("tm-1")+r.until(5), "")
	expects(t, "both are there", r.comes("tm-2")+r.until(60), "")
	r.tell("jm", released("a"))
	expects(t, "it has ended", r.until(60), "10: stop tm-2, stop tm-1")
	expects(t, "another asks while they end", r.tell("jm", ask("b", 1, 1)), "")
	expects(t, "there is room for one more", r.until(5), "1: start tm-3")
	r.obeyed("tm-1", nil)
	r.obeyed("tm-2", nil)
	expects(t, "they have ended", r.goes("tm-1")+r.goes("tm-2")+r.until(10), "")
	expects(t, "the third is there", r.comes("tm-3")+r.until(60), "")
}

func TestTheNameOfOneThatMayStillBeEndingIsUsedLast(t *testing.T) {
	r := newTroop(0, 2)
	r.until(5)
	r.tell("jm", ask("a", 1, 1))
	expects(t, "a job waits", r.until(5), "1: start tm-1")
	expects(t, "one comes", r.comes("tm-1"), "")
	r.tell("jm", released("a"))
	expects(t, "the command is empty", r.until(60), "10: stop tm-1")
	r.obeyed("tm-1", nil) // like a command that returns without waiting
	expects(t, "nothing is heard of it", r.goes("tm-1"), "")
	r.tell("jm", ask("b", 1, 3))
	expects(t, "the other name comes first", r.until(5), "1: start tm-2, start tm-1")
	r.comes("tm-1")
	r.comes("tm-2")
	r.tell("jm", released("b"))
	expects(t, "both are empty", r.until(60), "10: stop tm-2, stop tm-1")
	r.obeyed("tm-1", nil)
	r.obeyed("tm-2", nil)
	r.goes("tm-1")
	r.goes("tm-2")
	r.until(60)
	r.tell("jm", ask("c", 1, 1))
	expects(t, "a minute later it has ended", r.until(5), "1: start tm-1")
}

func TestAFleetKeepsItsLimits(t *testing.T) {
	r := newTroop(1, 2)
	expects(t, "one is always there", r.until(20), "3: start tm-1")
	expects(t, "the command is empty", r.comes("tm-1")+r.until(60), "")
	r.tell("jm", ask("large", 1, 5))
	expects(t, "what does not fit into all", r.until(60), "")
	r.explained(t, "slots: 5 needed, 2 of 2 are free: lower the parallelism, stop another job, or allow more than 2 TaskManagers")
	r.tell("jm", ask("a", 1, 4))
	expects(t, "what does", r.until(60), "1: start tm-2")
	expects(t, "it comes", r.comes("tm-2")+r.until(60), "")
	r.tell("jm", ask("b", 1, 1))
	expects(t, "all are full", r.until(60), "")
	r.tell("jm", released("a"))
	r.tell("jm", released("b"))
	expects(t, "all are empty", r.until(60), "10: stop tm-2")
}

func TestOthersAreLeftAloneAndUsed(t *testing.T) {
	r := newTroop(0, 2)
	r.alive["host"], r.alive["tm-x"], r.alive["tm-01"] = 2, 2, 2
	r.until(5)
	r.tell("jm", ask("a", 1, 7))
	expects(t, "one slot is missing", r.until(5), "1: start tm-1")
	r.comes("tm-1")
	r.tell("jm", released("a"))
	expects(t, "all are empty", r.until(60), "10: stop tm-1")
}

func TestOneThatDoesNotRegisterIsGivenUpAndAnotherIsStartedLater(t *testing.T) {
	r := newTroop(0, 2)
	r.until(5)
	r.tell("jm", ask("a", 1, 1))
	expects(t, "it waits", r.until(5), "1: start tm-1")
	r.obeyed("tm-1", nil)
	expects(t, "half a minute", r.until(300), "31: stop tm-1")
	r.obeyed("tm-1", nil)
	expects(t, "after a pause", r.until(300), "1: start tm-2")
	r.obeyed("tm-2", nil)
	expects(t, "with twice the time", r.until(300), "61: stop tm-2")
	r.obeyed("tm-2", nil)
	expects(t, "after a longer pause", r.until(300), "2: start tm-1")
	expects(t, "it comes", r.comes("tm-1")+r.until(300), "")
}

func TestADriverThatFailsIsToldAgainWithLongerAndLongerPauses(t *testing.T) {
	r := newTroop(0, 2)
	r.alive["tm-2"] = 2
	r.until(5)
	r.tell("jm", ask("full", 1, 2))
	r.until(100) // one stable TaskManager does not cancel later failures
	r.tell("jm", ask("a", 1, 1))
	var all []string
	for range 9 {
		all = append(all, r.until(300))
		r.obeyed("tm-1", errors.New("no such command"))
	}
	expects(t, "pauses", strings.Join(all, "; "), "1: start tm-1; 1: start tm-1; 2: start tm-1; 4: start tm-1; 8: start tm-1; "+
		"16: start tm-1; 32: start tm-1; 60: start tm-1; 60: start tm-1")
	r.explained(t, "slots: 1 needed, 0 of 2 are free: cannot start a TaskManager: no such command")
	r.until(60)
	r.comes("tm-1")
	r.until(120)
	r.goes("tm-1")
	expects(t, "one that stayed has failures forgotten", r.tell("", nil)+r.until(5), "")
}

func TestOneThatDiesAgainAndAgainIsStartedLessAndLess(t *testing.T) {
	r := newTroop(1, 1)
	var all []string
	for range 5 {
		all = append(all, r.until(300))
		r.comes("tm-1")
		r.until(2)
		all = append(all, r.goes("tm-1"))
	}
	expects(t, "starts", strings.Join(all, "; "), "3: start tm-1; ; 1: start tm-1; ; 2: start tm-1; ; 4: start tm-1; ; 8: start tm-1; ")
}

func TestOneThatCannotBeStoppedIsUsedAgain(t *testing.T) {
	for what, end := range map[string]func(r *troop) int{
		"the driver says so": func(r *troop) int { r.obeyed("tm-1", errors.New("forbidden")); return 1 },
		"it just goes on":    func(r *troop) int { r.obeyed("tm-1", nil); return 65 },
	} {
		r := newTroop(0, 1)
		r.alive["tm-1"] = 2
		expects(t, "nobody needs it", r.until(60), "11: stop tm-1")
		r.tell("jm", ask("a", 1, 1))
		if len(r.slots.grants) > 0 {
			t.Fatal("it is about to end, and gets a task")
		}
		r.until(end(r))
		if len(r.slots.grants) == 0 {
			t.Errorf("%s: a job waits, and it has room", what)
		}
	}
}

func TestALeaderFindsTheFleetOfTheOneBefore(t *testing.T) {
	r := newTroop(0, 4)
	r.tell("jm", ask("a", 1, 3))
	r.now = r.now.Add(time.Second)
	r.alive["tm-3"], r.alive["tm-4"] = 2, 2
	expects(t, "they register within seconds", r.until(30), "")
	r.tell("jm", released("a"))
	expects(t, "and are stopped", r.until(60), "10: stop tm-4, stop tm-3")
}

func TestNoJobIsSpreadOntoOneThatIsToBeStopped(t *testing.T) {
	r := newTroop(0, 2)
	r.Idle = time.Hour
	r.alive["host"] = 4
	r.until(1)
	r.tell("jm", ask("a", 1, 4))
	r.alive["tm-1"] = 4
	r.until(100)
	if strings.Contains(r.table, "rebalance") {
		t.Error("an empty one of the fleet is to get tasks")
	}
	r.alive["other"] = 4
	r.until(100)
	if !strings.Contains(r.table, "rebalance a") {
		t.Error("one that was started by hand gets none")
	}
}
