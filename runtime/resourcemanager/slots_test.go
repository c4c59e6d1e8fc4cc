package resourcemanager

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

var start = time.Unix(1_000_000, 0)

func words(actions []action) string {
	var all []string
	for _, a := range actions {
		switch m := a.message.(type) {
		case *wire.Grant:
			var places []string
			for _, p := range m.Places {
				places = append(places, p.Endpoint)
			}
			slices.Sort(places)
			all = append(all, fmt.Sprintf("grant %s %v", m.Job, places))
		case *wire.Refuse:
			all = append(all, "refuse "+m.Job)
		case *wire.Reserved:
			all = append(all, strings.TrimSpace(fmt.Sprintf("reserved %s %d %s", m.Job, m.ID, m.Reason)))
		case *wire.Waiting:
			all = append(all, "waiting "+m.Job+": "+m.For)
		case *wire.Rebalance:
			all = append(all, "rebalance "+m.Job)
		case *wire.Yield:
			all = append(all, "yield "+m.Job)
		case *wire.Lost:
			all = append(all, "lost "+m.TaskManager)
		}
	}
	return strings.Join(all, "; ")
}

func ask(job string, attempt uint64, tasks int) *wire.Request {
	return &wire.Request{Attempt: wire.Attempt{Job: job, Attempt: attempt}, Tasks: tasks}
}

// ahead reserves slots for the next attempt.
func ahead(job string, attempt, id uint64, tasks int) *wire.Reserve {
	return &wire.Reserve{Attempt: wire.Attempt{Job: job, Attempt: attempt}, ID: id, Tasks: tasks}
}

func TestARequestWaitsForTaskManagersThatMayCome(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 2})
	if got := words(s.step(start, "jm", ask("big", 1, 3))); got != "" {
		t.Fatalf("asked for more than there is: %q", got)
	}
	if got := words(s.step(start.Add(4*time.Second), "t1", &wire.Offer{Slots: 2})); got != "waiting big: slots: 3 needed, 2 of 2 are free: lower the parallelism, stop another job, or start a TaskManager" {
		t.Fatalf("waiting: %q", got)
	}
	if got := words(s.step(start.Add(time.Minute), "t1", &wire.Offer{Slots: 2})); strings.Contains(got, "refuse") {
		t.Fatalf("waiting long: %q", got)
	}
	if got := words(s.step(start.Add(time.Minute), "t2", &wire.Offer{Slots: 2})); got != "grant big [t1 t1 t2]" && got != "grant big [t1 t2 t2]" {
		t.Fatalf("another one came: %q", got)
	}
}

func TestAJobThatHasGivenItsSlotsBackComesToWhereItsStateIs(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 4})
	s.step(start, "t2", &wire.Offer{Slots: 8})
	if got := words(s.step(start, "jm", ask("a", 1, 1))); got != "grant a [t2]" {
		t.Fatalf("a job without state: %q", got)
	}
	s.step(start, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}})
	next := ask("a", 2, 1)
	next.Before = []string{"t1"}
	if got := words(s.step(start, "jm", next)); got != "grant a [t1]" {
		t.Errorf("its state is at t1: %q", got)
	}
}

func TestAVersionWaitsLongerForSlotsThatAreOnTheirWay(t *testing.T) {
	for coming, limit := range map[int]time.Duration{0: waitLimit, 1: waitLimit, 2: startLimit} {
		s := newSlots(false, "jobmanager")
		s.recruit.slots, s.recruits = 1, coming
		s.step(start, "t1", &wire.Offer{Slots: 1})
		got := words(s.step(start, "jm", ask("a", 1, 1))) + words(s.step(start, "jm", ahead("a", 1, 1, 3)))
		waited := time.Duration(0)
		for ; got == "grant a [t1]" && waited < time.Hour; waited += time.Second {
			got += words(s.step(start.Add(waited), "t1", &wire.Offer{Slots: 1}))
		}
		if want := "grant a [t1]reserved a 1 3 slots needed, of which the job has 1, and 0 of 1 are free: 2 missing; " + byHand; got != want || waited < limit || waited > limit+3*time.Second {
			t.Errorf("%d slots may come: after %v %q", coming, waited, got)
		}
	}
}

func TestAVersionWaitsNoLongerForSlotsOfAnotherSlotGroup(t *testing.T) {
	for coming := range 2 { // none, and too few
		s := newSlots(false, "jobmanager")
		s.recruit.slots, s.recruits = 1, coming
		beat := func(at time.Time) string {
			return words(s.step(at, "t1", &wire.Offer{Slots: 1})) + words(s.step(at, "t2", &wire.Offer{Slots: 4, Groups: []string{"bills"}}))
		}
		got := beat(start) + words(s.step(start, "jm", ask("a", 1, 1))) + words(s.step(start, "jm", ahead("a", 1, 1, 3)))
		for waited := time.Second; waited <= waitLimit+time.Second; waited += time.Second {
			got += beat(start.Add(waited))
		}
		if want := "grant a [t1]reserved a 1 3 slots needed, of which the job has 1, and 0 of 5 are free: 2 missing; " + byHand; got != want {
			t.Errorf("%d slots may come: %q", coming, got)
		}
	}
}

type line struct {
	second int
	from   string
	m      wire.Message
	want   string
}

// slotScripts are inputs to the slot table, each with the expected output.
var slotScripts = map[string][]line{
	"a job gets all its slots or waits, and gets them when others give theirs back": {
		{0, "t1", &wire.Offer{Slots: 2}, ""},
		{0, "jm", ask("a", 1, 2), "grant a [t1 t1]"},
		{1, "jm", ask("b", 1, 1), ""},
		{2, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}}, "grant b [t1]"},
	},
	"tasks are spread": {
		{0, "t1", &wire.Offer{Slots: 2}, ""},
		{0, "t2", &wire.Offer{Slots: 2}, ""},
		{0, "jm", ask("a", 1, 2), "grant a [t1 t2]"},
	},
	"a later attempt takes the slots of the earlier one, whose late release changes nothing": {
		{0, "t1", &wire.Offer{Slots: 1}, ""},
		{0, "jm", ask("a", 1, 1), "grant a [t1]"},
		{1, "jm", ask("a", 2, 1), "grant a [t1]"},
		{1, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}}, ""},
		{1, "jm", ask("b", 1, 1), ""},
	},
	"a taskmanager whose connection breaks is lost at once": {
		{0, "t1", &wire.Offer{Slots: 1}, ""},
		{1, "t1", &wire.Gone{Cause: "reset"}, "lost t1"},
		{1, "t2", &wire.Gone{Cause: "never offered"}, ""},
	},
	"slots that an attempt has since before are not given out again": {
		{0, "t1", &wire.Offer{Slots: 2}, ""},
		{0, "jm", &wire.Hold{Attempt: wire.Attempt{Job: "a", Attempt: 4}, Places: []wire.Place{{Endpoint: "t1"}, {Endpoint: "t2"}}}, ""},
		{1, "t2", &wire.Offer{Slots: 1}, ""},
		{1, "jm", ask("b", 1, 1), "grant b [t1]"},
		{2, "jm", ask("c", 1, 1), ""},
		{3, "jm", ask("a", 5, 1), "grant a [t1]; grant c [t2]"}, // the previous attempt released both
	},
	"a request that does not fit is refused in time, and does not hold back a smaller one": {
		{0, "t1", &wire.Offer{Slots: 1}, ""},
		{0, "jm", ask("first", 1, 1), "grant first [t1]"},
		{0, "t1", &wire.Offer{Slots: 2}, ""},
		{0, "jm", ask("big", 1, 2), ""},
		{1, "jm", ask("small", 1, 1), "grant small [t1]"},
		{4, "t1", &wire.Offer{Slots: 2}, ""},
		{8, "t1", &wire.Offer{Slots: 2}, ""},
		{11, "t1", &wire.Offer{Slots: 2}, "refuse big"},
	},
	"slots that are kept for a next attempt are its own": {
		{0, "t1", &wire.Offer{Slots: 4}, ""},
		{0, "jm", ask("a", 1, 1), "grant a [t1]"},
		{0, "jm", ahead("a", 1, 7, 3), "reserved a 7"},
		{1, "jm", ask("b", 1, 2), ""},
		{1, "jm", ask("c", 1, 1), "grant c [t1]"},
		{2, "jm", ask("a", 2, 3), "grant a [t1 t1 t1]"},
		{2, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}}, ""},
		{2, "jm", ahead("a", 1, 0, 0), ""},
		{3, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 2}}, "grant b [t1 t1]"},
	},
	"slots that are kept come back when the version is refused, or the job ends": {
		{0, "t1", &wire.Offer{Slots: 3}, ""},
		{0, "jm", ask("a", 1, 1), "grant a [t1]"},
		{0, "jm", ahead("a", 1, 1, 3), "reserved a 1"},
		{1, "jm", ask("b", 1, 2), ""},
		{2, "jm", ahead("a", 1, 0, 0), "grant b [t1 t1]"},
		{3, "jm", &wire.Release{Attempt: wire.Attempt{Job: "b", Attempt: 1}}, ""},
		{3, "jm", ahead("a", 1, 2, 2), "reserved a 2"},
		{3, "jm", ask("c", 1, 3), ""},
		{4, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}}, "grant c [t1 t1 t1]"},
	},
	"who asks ahead is told what is missing: at once when it could never fit, else in time": {
		{0, "t1", &wire.Offer{Slots: 4}, ""},
		{0, "jm", ask("a", 1, 1), "grant a [t1]"},
		{0, "jm", ask("b", 1, 2), "grant b [t1 t1]"},
		{0, "jm", ahead("a", 1, 1, 5), "reserved a 1 5 slots needed, of which the job has 1, and 1 of 4 are free: 3 missing; lower the parallelism, stop another job, or add slots"},
		{0, "jm", ahead("a", 1, 2, 4), ""},
		{4, "t1", &wire.Offer{Slots: 4}, ""},
		{8, "t1", &wire.Offer{Slots: 4}, ""},
		{11, "t1", &wire.Offer{Slots: 4}, "reserved a 2 4 slots needed, of which the job has 1, and 1 of 4 are free: 2 missing; lower the parallelism, stop another job, or add slots"},
	},
	"a taskmanager that is held up is not lost: it is in this process": {
		{0, "t1", &wire.Offer{Slots: 1}, ""},
		{0, "jm", ask("a", 1, 1), "grant a [t1]"},
		{60, "t1", &wire.Offer{Slots: 1}, ""},
	},
	"a request larger than everything is refused at once": {
		{0, "t1", &wire.Offer{Slots: 2}, ""},
		{0, "jm", ask("big", 1, 3), "refuse big"},
	},
}

// silenceScripts are like slotScripts, with TaskManagers in separate processes.
var silenceScripts = map[string][]line{
	"a taskmanager that holds slots and does not come is lost": {
		{0, "jm", &wire.Hold{Attempt: wire.Attempt{Job: "a", Attempt: 4}, Places: []wire.Place{{Endpoint: "t1"}}}, ""},
		{4, "", nil, ""},
		{6, "", nil, "lost t1"},
	},
	"a silent taskmanager is lost": {
		{0, "t1", &wire.Offer{Slots: 1}, ""},
		{4, "", nil, ""},
		{6, "", nil, "lost t1"},
	},
	"a taskmanager that comes back is not overfilled by what it had lost": {
		{0, "t1", &wire.Offer{Slots: 1}, ""},
		{0, "jm", ask("a", 1, 1), "grant a [t1]"},
		{6, "", nil, "lost t1"},
		{7, "t1", &wire.Offer{Slots: 1}, ""},
		{7, "jm", &wire.Release{Attempt: wire.Attempt{Job: "a", Attempt: 1}}, ""},
		{8, "jm", ask("a", 2, 1), "grant a [t1]"},
		{8, "jm", ask("b", 1, 1), ""},
	},
}

func TestSlotScripts(t *testing.T) {
	for fixed, scripts := range map[bool]map[string][]line{true: slotScripts, false: silenceScripts} {
		for name, lines := range scripts {
			t.Run(name, func(t *testing.T) {
				s, passed := newSlots(fixed, "jobmanager"), 0
				for i, l := range lines {
					for ; passed < l.second; passed++ {
						if got := words(s.step(start.Add(time.Duration(passed)*time.Second), "", nil)); got != "" {
							t.Fatalf("before line %d: %q", i, got)
						}
					}
					if got := words(s.step(start.Add(time.Duration(l.second)*time.Second), l.from, l.m)); got != l.want {
						t.Fatalf("line %d: got %q, want %q", i, got, l.want)
					}
				}
			})
		}
	}
}

func TestAPauseOfThisProcessIsNoSilenceOfOthers(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 1})
	s.step(start, "t2", &wire.Offer{Slots: 1})
	woken := start.Add(time.Hour)
	if got := words(s.step(woken, "t1", &wire.Offer{Slots: 1})); got != "" {
		t.Errorf("what t2 has sent is still to be read: %q", got)
	}
	lost := ""
	for second := 1; second <= 6 && lost == ""; second++ {
		lost = words(s.step(woken.Add(time.Duration(second)*time.Second), "t1", &wire.Offer{Slots: 1}))
	}
	if lost != "lost t2" {
		t.Errorf("t2 has sent nothing: %q", lost)
	}
}

func TestAJobIsSpreadOverTaskManagersThatHaveCome(t *testing.T) {
	s := newSlots(false, "jobmanager")
	at := func(second int, from string, m wire.Message) string {
		return words(s.step(start.Add(time.Duration(second)*time.Second), from, m))
	}
	at(0, "t1", &wire.Offer{Slots: 8})
	if got := at(0, "jm", ask("a", 1, 4)); got != "grant a [t1 t1 t1 t1]" {
		t.Fatal(got)
	}
	at(4, "t1", &wire.Offer{Slots: 8})
	at(8, "t1", &wire.Offer{Slots: 8})
	at(10, "t2", &wire.Offer{Slots: 8})
	for second := 11; second < 40; second++ {
		if got := at(second, "t1", &wire.Offer{Slots: 8}) + at(second, "t2", &wire.Offer{Slots: 8}); got != "" {
			t.Fatalf("second %d: %q", second, got)
		}
	}
	if got := at(40, "t1", &wire.Offer{Slots: 8}); got != "rebalance a" {
		t.Fatalf("when it has settled: %q", got)
	}
	if got := at(41, "jm", ask("a", 2, 4)); got != "grant a [t1 t1 t2 t2]" {
		t.Fatal(got)
	}
	for second := 41; second < 200; second++ {
		if got := at(second, "t1", &wire.Offer{Slots: 8}) + at(second, "t2", &wire.Offer{Slots: 8}); got != "" {
			t.Fatalf("second %d: %q, and it is spread", second, got)
		}
	}
	at(200, "t2", &wire.Gone{})
	if got := at(200, "jm", ask("a", 3, 4)); got != "grant a [t1 t1 t1 t1]" {
		t.Fatal(got)
	}
	at(201, "t2", &wire.Offer{Slots: 0}) // it is shutting down
	for second := 201; second < 300; second++ {
		if got := at(second, "t1", &wire.Offer{Slots: 8}) + at(second, "t2", &wire.Offer{Slots: 0}); got != "" {
			t.Fatalf("second %d: %q, and there is no room elsewhere", second, got)
		}
	}
}

// The JobManager may still reach a TaskManager that a standalone ResourceManager cannot.
func TestATaskManagerIsNotLostToJobsBecauseOneConnectionIs(t *testing.T) {
	s := newSlots(false, "jobmanager/1")
	s.apart = true
	held := wire.Hold{Attempt: wire.Attempt{Job: "job", Attempt: 1}, Places: []wire.Place{{Endpoint: "t1"}, {Endpoint: "t2"}}}
	offer := wire.Offer{Slots: 1, Leader: "jobmanager/1", Address: "host:1"}
	s.step(start, "t1", &offer)
	s.step(start, "jobmanager/1", &held)
	told := words(s.step(start.Add(time.Second), "t1", &wire.Gone{}))
	for second := range 30 {
		told += words(s.step(start.Add(time.Duration(second)*time.Second), "", nil))
	}
	if told != "" {
		t.Errorf("the JobManager is told %q", told)
	}
	at := start.Add(time.Minute)
	s.step(at, "t1", &offer)
	for second := range 30 {
		told += words(s.step(at.Add(time.Duration(second)*time.Second), "", nil))
	}
	if told != "lost t1" {
		t.Errorf("of one that is silent the JobManager is told %q", told)
	}
}

func TestJobsThatAreAboutToMoveAreEachToldOfSlotsOfTheirOwn(t *testing.T) {
	s := newSlots(false, "jobmanager")
	s.step(start, "t1", &wire.Offer{Slots: 3})
	for _, job := range []string{"a", "b", "c"} {
		s.step(start, "jm", ask(job, 1, 1))
	}
	s.step(start, "t2", &wire.Offer{Slots: 1})
	s.step(start, "t3", &wire.Offer{Slots: 1})
	s.step(start, "t1", &wire.Offer{Running: 3}) // it is shutting down
	var told []string
	for _, job := range []string{"a", "b", "c"} {
		actions := s.step(start, "jm", &wire.Reserve{Attempt: wire.Attempt{Job: job, Attempt: 1}, Move: true})
		told = append(told, fmt.Sprint(actions[0].message.(*wire.Reserved).Places))
	}
	if got := strings.Join(told, " "); got != "[t2] [t3] []" {
		t.Errorf("told %s", got)
	}
	if got := words(s.step(start, "jm", ask("b", 2, 1))); got != "grant b [t3]" {
		t.Errorf("the second moves first: %q", got)
	}
}
