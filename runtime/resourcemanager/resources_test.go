package resourcemanager

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func some(cores float64, gib int64) functions.Resources {
	return functions.Resources{Cores: cores, Memory: gib << 30}
}

func each(cores float64, gib int64) functions.Placement {
	return functions.Placement{PerTask: some(cores, gib)}
}

// offering returns a cluster of TaskManagers with 8 slots each.
func offering(t *testing.T, all ...functions.Resources) *cluster {
	c := newCluster(t, slices.Repeat([]string{"8"}, len(all))...)
	for i, name := range c.names {
		c.offers[name].Resources = all[i]
	}
	c.until(1)
	return c
}

func (c *cluster) tell(m wire.Message) string { return words(c.slots.step(c.now, "jm", m)) }

func TestTasksComeToWhereTheirCoresAndMemoryAreFree(t *testing.T) {
	c := offering(t, some(1, 8), some(4, 2), some(0, 0))
	expects(t, "by cores on one, by memory on the other", c.ask("a", 3, each(1, 1)), "grant a [t1 t2 t2]")
	expects(t, "no memory is left beside the cores", c.ask("b", 1, each(0.5, 1)), "")
	expects(t, "cores alone", c.ask("c", 4, each(0.5, 0)), "grant c [t2 t2 t2 t2]")
	expects(t, "who needs nothing goes anywhere", c.ask("d", 3, each(0, 0)), "grant d [t1 t2 t3]")
	expects(t, "they are given back", c.tell(released("a")), "grant b [t1]")

	c = offering(t, some(2, 0), some(3, 0), some(8, 0))
	packed := each(1, 0)
	packed.Strategy = functions.PackTasks
	expects(t, "packed onto the smallest that takes all", c.ask("a", 3, packed), "grant a [t2 t2 t2]")
}

func TestAJobThatWaitsSaysWhetherForCoresOrMemory(t *testing.T) {
	const relieve = "lower the parallelism or placement.perTask, stop another job, or start a TaskManager with at least "
	for want, p := range map[string]functions.Placement{
		"with 2 cores each, 2 of 16 are free, and 14 without enough cores: " + relieve + "--cores 2":                                                   each(2, 0),
		"with 6GiB each, 1 of 16 are free, and 15 without enough memory: " + relieve + "--memory 6GiB":                                                 each(0, 6),
		"with 1 core and 2GiB each, 2 of 16 are free, and 7 without enough cores, and 7 without enough memory: " + relieve + "--cores 1 --memory 2GiB": each(1, 2),
		"with 8 cores each, 0 of 16 are free, and 16 without enough cores: lower placement.perTask, or start a TaskManager with at least --cores 8":    each(8, 0),
	} {
		c := offering(t, some(1, 8), some(4, 2))
		c.ask("a", 3, p)
		expects(t, "it waits", words(c.slots.step(c.now.Add(explainAfter), "", nil)), "waiting a: slots: 3 needed "+want)
	}
}

func TestWhatLargerTasksNeedIsKeptForThemAndNoMore(t *testing.T) {
	c := offering(t, some(4, 0))
	c.ask("a", 2, each(1, 0))
	next := ahead("a", 1, 7, 2)
	next.Placement = each(1.5, 0)
	expects(t, "asked ahead", c.tell(next), "reserved a 7")
	expects(t, "one core is left", c.ask("b", 1, each(1, 0)), "grant b [t1]")
	expects(t, "the other one is kept", c.ask("c", 1, each(1, 0)), "")
	expects(t, "the version is refused", c.tell(ahead("a", 1, 0, 0)), "grant c [t1]")
	_, short := c.slots.foresee(&wire.Survey{Job: "a", Tasks: 2, Placement: next.Placement})
	want := "2 slots needed with 1.5 cores each, of which the job has 1, and 0 of 8 are free, and 4 without enough cores: 1 missing; "
	if !strings.HasPrefix(short, want) {
		t.Errorf("got %q\nwant %q", short, want)
	}
}

func TestWhatWasKeptOnATaskManagerGoesWithIt(t *testing.T) {
	c := offering(t, some(2, 0))
	c.ask("a", 1, each(1, 0))
	next := ahead("a", 1, 7, 1)
	next.Placement = each(2, 0)
	expects(t, "asked ahead", c.tell(next), "reserved a 7")
	c.slots.step(c.now, "t1", &wire.Gone{})
	c.until(1)
	expects(t, "it is back", c.ask("b", 1, each(2, 0)), "grant b [t1]")
	c.tell(released("a"))
	expects(t, "nothing has become free", c.ask("c", 1, each(1, 0)), "")
}

func TestAJobIsSpreadOnlyOverTaskManagersThatHaveEnough(t *testing.T) {
	c := offering(t, some(4, 0), some(0.5, 0))
	expects(t, "one is too small", c.ask("a", 4, each(1, 0))+c.until(100), "grant a [t1 t1 t1 t1]")
	c.offers["t2"].Resources = some(1, 0)
	expects(t, "it has enough for one", c.until(200), "rebalance a; grant a [t1 t1 t1 t2]")
}

func TestNobodyLeavesATaskManagerThatIsTooSmallForWhoWaits(t *testing.T) {
	c := offering(t, some(1, 0), some(2, 0))
	c.ask("small", 1, each(0, 0))
	c.ask("large", 1, each(0, 0))
	bills := each(2, 0)
	bills.SlotGroup = "bills"
	c.ask("bills", 1, bills)
	if said := c.until(100); strings.Contains(said, "small") || !strings.Contains(said, "grant bills [t2]") {
		t.Error(said)
	}
}

func TestWhatJobsHaveIsCountedOnceBehindATakeover(t *testing.T) {
	c := offering(t, some(3, 0))
	c.ask("a", 2, each(1, 0))
	c.slots.follow("jobmanager")
	c.until(1)
	c.tell(&wire.Hold{Attempt: wire.Attempt{Job: "a", Attempt: 1}, Places: []wire.Place{{Endpoint: "t1"}, {Endpoint: "t1"}}, Placement: each(1, 0)})
	expects(t, "two cores", c.ask("b", 2, each(1, 0)), "")
	expects(t, "one core", c.ask("c", 1, each(1, 0)), "grant c [t1]")
}

func TestTaskManagersAreStartedAsCoresAndMemoryCallFor(t *testing.T) {
	r := newTroop(0, 4)
	r.Resources = some(1, 4)
	r.until(5)
	r.tell("jm", placed("many", 5, each(1, 0)))
	r.tell("jm", placed("large", 1, each(2, 0)))
	expects(t, "none would have room, and four are too few", r.until(60), "")
	r.explained(t, "lower placement.perTask, or start a TaskManager with at least --cores 2")
	r.tell("jm", placed("a", 2, each(0.5, 3)))
	expects(t, "one for each task, though it has two slots", r.until(60), "1: start tm-1, start tm-2")
	expects(t, "they come without what they were said to have", r.comes("tm-1")+r.comes("tm-2"), "")
	expects(t, "no others are started in vain", r.until(60), "10: stop tm-2, stop tm-1")
	r.obeyed("tm-1", nil)
	r.obeyed("tm-2", nil)
	expects(t, "the next ones may have it", r.goes("tm-1")+r.goes("tm-2")+r.until(60), "50: start tm-3, start tm-4")
	expects(t, "they have not", r.comes("tm-3")+r.comes("tm-4")+r.until(60), "10: stop tm-4, stop tm-3")
	r.obeyed("tm-3", nil)
	r.obeyed("tm-4", nil)
	expects(t, "and the pause is twice as long", r.goes("tm-3")+r.goes("tm-4")+r.until(120), "110: start tm-1, start tm-2")
}

func TestTheNextTaskManagersAreExpectedWithTheMostOfEachThatWasSaidOrSeen(t *testing.T) {
	for name, test := range map[string]struct {
		said, want functions.Resources
		seen       []functions.Resources
	}{
		"only cores are said":    {said: some(2, 0), seen: []functions.Resources{some(2, 4)}, want: some(2, 4)},
		"one has less":           {said: some(2, 4), seen: []functions.Resources{some(1, 8)}, want: some(2, 8)},
		"a small one comes last": {seen: []functions.Resources{some(4, 8), some(1, 1)}, want: some(4, 8)},
	} {
		r := newTroop(0, 4)
		r.Resources = test.said
		for i, resources := range test.seen {
			r.tell(fmt.Sprint("tm-", i+1), &wire.Offer{Slots: 2, Resources: resources})
		}
		if got := r.recruit().resources; got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}

func TestTaskManagersThatAnotherLeaderHasStartedTellWhatTheNextOnesHave(t *testing.T) {
	r := newTroop(1, 4)
	r.tell("tm-1", &wire.Offer{Slots: 2, Resources: some(1, 4)})
	r.alive["tm-1"] = 2
	r.until(5)
	r.tell("jm", placed("a", 1, each(1, 0)))
	expects(t, "one like the first", r.until(60), "1: start tm-2")
}

// The simulation makes no reservations, so it does not cover this.
func TestNoTaskManagerIsGivenMoreThanItHasAndAllComesBack(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := offering(t, some(1, 4), some(2.5, 2), some(4, 8))
		for step := range uint64(200) {
			job, tasks, name := fmt.Sprint(random.IntN(5)), 1+random.IntN(4), c.names[random.IntN(3)]
			p, attempt := each(float64(random.IntN(12))/10, random.Int64N(3)), c.slots.grants[job].attempt
			switch random.IntN(8) {
			case 0:
				c.tell(&wire.Release{Attempt: wire.Attempt{Job: job, Attempt: c.last}})
			case 1:
				c.slots.step(c.now, name, &wire.Gone{})
				c.slots.step(c.now, name, c.offers[name])
			case 2, 3, 4:
				if attempt == 0 { // only a running job reserves slots
					continue
				}
				next := ahead(job, attempt, step, tasks-1)
				next.Placement = p
				c.tell(next)
			default:
				c.ask(job, tasks, p)
			}
			for _, m := range c.slots.survey() {
				if m.Reserved.Cores > m.Resources.Cores || m.Reserved.Memory > m.Resources.Memory {
					t.Fatalf("seed %d, step %d: %s has %s, and %s are reserved", seed, step, m.Name, m.Resources, m.Reserved)
				}
			}
		}
		c.slots.waiting = nil
		for _, job := range slices.Sorted(maps.Keys(c.slots.grants)) {
			c.tell(&wire.Release{Attempt: wire.Attempt{Job: job, Attempt: c.last}})
		}
		for _, m := range c.slots.survey() {
			if m.Reserved != some(0, 0) {
				t.Fatalf("seed %d: %s of %s are reserved for nobody", seed, m.Reserved, m.Name)
			}
		}
	}
}
