package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheManualsCommandsKeepNoPlaceholder(t *testing.T) {
	page, err := os.ReadFile("../../../../" + manual)
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseSetup(string(page))
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{name: "c1", election: etcd}
	placeholder := regexp.MustCompile(`host-\d|broker:|/etc/|/var/|/mnt/|tm3|availability kafka`)
	for _, line := range append(s.operator, s.jobManager, s.taskManager) {
		if line = c.substitute(line, "tm1"); placeholder.MatchString(line) || !strings.HasPrefix(line, "weir ") {
			t.Errorf("cannot run %q on a test host; update substitute", line)
		}
	}
}

func TestASampleIsRepeatableAndStartsWithTheBaseline(t *testing.T) {
	sample := func(seed uint64) (names []string) {
		for _, e := range (&options{run: regexp.MustCompile(""), sample: 3, seed: seed}).selected() {
			names = append(names, e.name)
		}
		return names
	}
	if got := sample(1); len(got) != 4 || got[0] != baseline || !slices.Equal(got, sample(1)) || slices.Equal(got, sample(2)) {
		t.Errorf("seed 1 gives %v and then %v; seed 2 gives %v", got, sample(1), sample(2))
	}
}

func TestEachEventIsInOnePart(t *testing.T) {
	runs := map[string]int{}
	for part := 1; part <= 8; part++ {
		for _, e := range (&options{run: regexp.MustCompile(""), part: part, parts: 8}).selected() {
			runs[e.election+" "+e.name]++
		}
	}
	for _, e := range (&options{run: regexp.MustCompile("")}).selected() {
		want := 1
		if e.name == baseline {
			want = 8
		}
		if got := runs[e.election+" "+e.name]; got != want {
			t.Errorf("%s %s runs %d times, want %d", e.election, e.name, got, want)
		}
	}
}

func TestTheModelAcceptsOnlyExactResults(t *testing.T) {
	for _, test := range []struct {
		name, reply string
		output      []int
		exact       bool
	}{
		{"exact", "2", []int{1, 2}, true},
		{"wrong reply", "3", []int{1, 2}, false},
		{"last output lost", "2", []int{1}, false},
		{"first output lost", "2", []int{2}, false},
		{"duplicated output", "2", []int{1, 1, 2}, false},
		{"message applied twice", "2", []int{1, 2, 3}, false},
	} {
		m := newModel()
		m.send("key")
		m.send("key")
		m.reply("key", test.reply)
		for _, n := range test.output {
			m.output(result{"key", n})
		}
		_, problems := m.finish()
		missing := m.served(m.progress(), 0)
		if exact := problems == nil && missing == nil; exact != test.exact {
			t.Errorf("%s: got the problems %v and %v", test.name, problems, missing)
		}
	}
}

func TestALeaderIsInDoubtUntilItHearsFromTheElection(t *testing.T) {
	const doubt = "etcd is unreachable; remaining leader unless another process is elected\n"
	for log, want := range map[string]bool{
		"jobmanager leads\n": false,
		doubt:                true,
		doubt + "etcd is reachable again; this process is still the leader\n": false,
		doubt + "jobmanager lost leadership and is now a standby\n":           false,
		doubt + "jobmanager lost leadership and is now a standby\n" + doubt:   true,
	} {
		if got := leadsInDoubt(log); got != want {
			t.Errorf("got %v for %q", got, log)
		}
	}
}
