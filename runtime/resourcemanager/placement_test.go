package resourcemanager

import (
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// offer parses a TaskManager's slots and labels, such as "4 zone=a".
func offer(t *testing.T, text string) *wire.Offer {
	t.Helper()
	slots, labels, _ := strings.Cut(text, " ")
	n, err := strconv.Atoi(slots)
	if err != nil {
		t.Fatal(err)
	}
	o := &wire.Offer{Slots: n}
	if o.Labels, err = functions.ParseLabels(labels); err != nil {
		t.Fatal(err)
	}
	return o
}

// placed is like ask, with a placement.
func placed(job string, tasks int, p functions.Placement) *wire.Request {
	r := ask(job, 1, tasks)
	r.Placement = p
	return r
}

func group(name string) functions.Placement { return functions.Placement{SlotGroup: name} }

func TestTasksComeToWhereTheirJobsAreToRun(t *testing.T) {
	zone := func(a string) functions.Placement { return functions.Placement{Labels: functions.Labels{"zone": a}} }
	pack := functions.Placement{Strategy: functions.PackTasks}
	zones := functions.Placement{SpreadOver: "zone"}
	for name, c := range map[string]struct {
		offers string
		asks   []*wire.Request
		want   string
	}{
		"labels": {"4 zone=a; 4 zone=b; 4 disk=ssd,zone=a; 4", []*wire.Request{placed("a", 6, zone("a")), placed("b", 5, zone("b"))},
			"grant a [t1 t1 t1 t3 t3 t3]; "},
		"all of several labels": {"4 zone=a; 4 disk=ssd,zone=a", []*wire.Request{placed("a", 2, functions.Placement{Labels: functions.Labels{"zone": "a", "disk": "ssd"}})},
			"grant a [t2 t2]"},
		"packed onto one that has room for all":     {"4; 8; 6", []*wire.Request{placed("a", 5, pack)}, "grant a [t3 t3 t3 t3 t3]"},
		"packed onto as few as can be":              {"2; 4; 3", []*wire.Request{placed("a", 6, pack)}, "grant a [t1 t1 t2 t2 t2 t2]"},
		"packed beside others while there is room":  {"4; 4", []*wire.Request{placed("a", 1, pack), placed("b", 2, pack), placed("c", 2, pack)}, "grant a [t1]; grant b [t1 t1]; grant c [t2 t2]"},
		"spread over zones first":                   {"4 zone=a; 4 zone=b; 4 zone=b", []*wire.Request{placed("a", 4, zones)}, "grant a [t1 t1 t2 t3]"},
		"spread over zones as far as there is room": {"1 zone=a; 4 zone=b; 4 zone=b", []*wire.Request{placed("a", 5, zones)}, "grant a [t1 t2 t2 t3 t3]"},
		"a slot group shares with itself alone": {"4; 4", []*wire.Request{placed("a", 1, group("bills")), ask("b", 1, 1), placed("c", 3, group("bills")), ask("d", 1, 4)},
			"grant a [t1]; grant b [t2]; grant c [t1 t1 t1]; "},
		"the default group by its name": {"4", []*wire.Request{ask("a", 1, 1), placed("b", 1, group("default"))}, "grant a [t1]; grant b [t1]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlots(false, "jobmanager")
			for i, text := range strings.Split(c.offers, "; ") {
				s.step(start, "t"+strconv.Itoa(i+1), offer(t, text))
			}
			var said []string
			for _, r := range c.asks {
				said = append(said, words(s.step(start, "jm", r)))
			}
			if got := strings.Join(said, "; "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestSlotsOfAJobAreNoneForAVersionWithOtherLabels(t *testing.T) {
	zone := func(a string) functions.Placement { return functions.Placement{Labels: functions.Labels{"zone": a}} }
	next := ahead("a", 1, 7, 2)
	next.Placement = zone("b")
	again := placed("a", 2, zone("b"))
	again.Attempt.Attempt = 2
	s := newSlots(false, "jobmanager")
	for i, line := range []struct {
		from string
		m    wire.Message
		want string
	}{
		{"t1", offer(t, "2 zone=a"), ""},
		{"t2", offer(t, "2 zone=b"), ""},
		{"jm", placed("a", 1, zone("a")), "grant a [t1]"},
		{"jm", placed("b", 1, zone("b")), "grant b [t2]"},
		{"jm", next, ""},
		{"jm", &wire.Release{Attempt: wire.Attempt{Job: "b", Attempt: 1}}, "reserved a 7"},
		{"jm", placed("c", 1, zone("b")), ""},
		{"jm", again, "grant a [t2 t2]"},
	} {
		if got := words(s.step(start, line.from, line.m)); strings.TrimSpace(got) != line.want {
			t.Fatalf("line %d: got %q, want %q", i, got, line.want)
		}
	}
}

func TestATaskManagerWithoutTasksBelongsToNobody(t *testing.T) {
	s := newSlots(false, "jobmanager")
	at := func(second int, from string, m wire.Message) string {
		return words(s.step(start.Add(time.Duration(second)*time.Second), from, m))
	}
	busy := &wire.Offer{Slots: 2, Running: 1, Groups: []string{"default"}}
	at(0, "t1", &wire.Offer{Slots: 2})
	expects(t, "it is free", at(0, "jm", ask("a", 1, 1)), "grant a [t1]")
	expects(t, "of another group", at(0, "jm", placed("b", 1, group("bills"))), "")
	expects(t, "the tasks run", at(1, "t1", busy), "")
	expects(t, "its slot is given back, and the task may still end", at(1, "jm", released("a")), "")
	expects(t, "it has ended", at(2, "t1", &wire.Offer{Slots: 2}), "grant b [t1]")
	expects(t, "of the first group again", at(2, "jm", ask("a", 2, 1)), "")
}

func TestTasksOfAnotherGroupAreSeenBeforeATakeoverHasFoundTheirJob(t *testing.T) {
	s := newSlots(false, "jobmanager")
	running := &wire.Offer{Slots: 4, Running: 2, Groups: []string{"bills"}}
	s.step(start, "t1", running)
	expects(t, "the default group", words(s.step(start, "jm", ask("a", 1, 1))), "")
	hold := &wire.Hold{Attempt: wire.Attempt{Job: "b", Attempt: 7}, Places: []wire.Place{{Endpoint: "t1"}, {Endpoint: "t1"}}, Placement: group("bills")}
	expects(t, "the job is found", words(s.step(start, "jm", hold)), "")
	expects(t, "another one of the group", words(s.step(start, "jm", placed("c", 2, group("bills")))), "grant c [t1 t1]")
	for _, job := range []string{"b", "c"} {
		s.step(start, "jm", &wire.Release{Attempt: wire.Attempt{Job: job, Attempt: 7}})
	}
	expects(t, "both have ended", words(s.step(start, "t1", &wire.Offer{Slots: 4})), "grant a [t1]")
}

func TestWhoWaitsIsToldWhichSlotsAreMissing(t *testing.T) {
	zone := functions.Placement{Labels: functions.Labels{"zone": "a"}}
	for name, c := range map[string]struct {
		offers string
		first  *wire.Request
		waits  *wire.Request
		want   string
	}{
		"nobody has the label": {"4; 4 zone=b; 4", ask("first", 1, 1), placed("a", 4, zone),
			"waiting a: slots: 4 needed with zone=a, which none of 3 TaskManagers has: lower the parallelism, stop another job, or start a TaskManager with --labels zone=a"},
		"too few have it": {"4; 2 zone=a; 2 zone=a", placed("first", 1, zone), placed("a", 4, zone),
			"waiting a: slots: 4 needed with zone=a, 3 of 4 are free: lower the parallelism, stop another job, or start a TaskManager with --labels zone=a"},
		"the rest is another group's": {"4; 2", placed("first", 2, group("bills")), ask("a", 1, 3),
			"waiting a: slots: 3 needed, 0 of 6 are free, and 4 on TaskManagers used by other slot groups: lower the parallelism, stop another job, or start a TaskManager"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlots(false, "jobmanager")
			for i, text := range strings.Split(c.offers, "; ") {
				s.step(start, "t"+strconv.Itoa(i+1), offer(t, text))
			}
			if got := words(s.step(start, "jm", c.first)); !strings.HasPrefix(got, "grant first") {
				t.Fatal(got)
			}
			s.step(start, "jm", c.waits)
			if got := words(s.step(start.Add(explainAfter), "", nil)); got != c.want {
				t.Errorf("got %q\nwant %q", got, c.want)
			}
		})
	}
}

func TestTaskManagersAreToldWithWhatTheyHave(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "t2", offer(t, "4"))
	s.step(start, "t1", &wire.Offer{Slots: 2, Address: "host-1:6124", Labels: functions.Labels{"zone": "a"}})
	s.step(start, "jm", placed("b", 2, functions.Placement{Labels: functions.Labels{"zone": "a"}, SlotGroup: "bills"}))
	s.step(start, "jm", ask("a", 1, 1))
	want := []action{{to: "jobmanager", message: &wire.Surveyed{ID: 7, TaskManagers: []wire.TaskManager{
		{Name: "t1", Address: "host-1:6124", Labels: functions.Labels{"zone": "a"}, Slots: 2, Used: 2, SlotGroup: "bills", Jobs: []string{"b"}},
		{Name: "t2", Labels: functions.Labels{}, Slots: 4, Used: 1, SlotGroup: "default", Jobs: []string{"a"}},
	}}}}
	if got := s.step(start, "jm", &wire.Survey{ID: 7}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got[0].message, want[0].message)
	}
}

func TestOneProcessTakesEveryJob(t *testing.T) {
	s := newSlots(true, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 2})
	s.step(start, "jm", ask("a", 1, 1))
	p := functions.Placement{Labels: functions.Labels{"zone": "a"}, SlotGroup: "bills"}
	expects(t, "there is nothing to choose from", words(s.step(start, "jm", placed("b", 1, p))), "grant b [t1]")
	s.step(start, "t1", &wire.Offer{Slots: 3, Running: 2, Groups: []string{"bills", "default"}})
	expects(t, "beside two slot groups", words(s.step(start, "jm", ask("c", 1, 1))), "grant c [t1]")
}

func TestAJobThatChangesItsSlotGroupKeepsItsTaskManager(t *testing.T) {
	s := newSlots(false, "jobmanager")
	busy := &wire.Offer{Slots: 2, Running: 2, Groups: []string{"default"}}
	s.step(start, "t1", &wire.Offer{Slots: 2})
	s.step(start, "jm", ask("a", 1, 2))
	s.step(start, "t1", busy)
	s.step(start, "jm", ask("waits", 1, 1))
	next := ahead("a", 1, 7, 2)
	next.Placement = group("bills")
	expects(t, "asked ahead", strings.TrimSpace(words(s.step(start, "jm", next))), "reserved a 7")
	s.step(start, "t1", busy)
	again := placed("a", 2, group("bills"))
	again.Attempt.Attempt = 2
	expects(t, "the next attempt", words(s.step(start, "jm", again)), "grant a [t1 t1]")
}

func TestJobsAreNotMovedAgainAndAgain(t *testing.T) {
	for name, c := range map[string]struct {
		placement functions.Placement
		moved     int
	}{
		"packed":                {functions.Placement{Strategy: functions.PackTasks}, 0},
		"spread":                {functions.Placement{}, 1},
		"spread over zones":     {functions.Placement{SpreadOver: "zone"}, 1},
		"where there is no one": {functions.Placement{Labels: functions.Labels{"zone": "a"}}, 0},
	} {
		s := newSlots(false, "jobmanager")
		s.step(start, "t1", offer(t, "8 zone=a"))
		s.step(start, "jm", placed("a", 8, c.placement))
		moved := 0
		for second := range 600 {
			now := start.Add(time.Duration(second) * time.Second)
			said := words(s.step(now, "t1", offer(t, "8 zone=a")))
			if second > 10 {
				said += words(s.step(now, "t2", offer(t, "8 zone=b"))) + words(s.step(now, "t3", offer(t, "8 zone=b")))
			}
			if said != "" {
				moved++
				again := placed("a", 8, c.placement)
				again.Attempt.Attempt += uint64(moved)
				s.step(now, "jm", again)
			}
		}
		if moved != c.moved {
			t.Errorf("%s: it is moved %d times, want %d", name, moved, c.moved)
		}
	}
}
