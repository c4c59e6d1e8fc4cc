package positions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
)

func TestChoose(t *testing.T) {
	was, now := [16]byte{1}, [16]byte{2}
	partition := func(id int32) router.Partition { return router.Partition{Ingress: "in", Topic: "t", ID: id} }
	at := func(id int32, topic [16]byte, offset int64) router.Position {
		return router.Position{Partition: partition(id), TopicID: topic, Offset: offset, LeaderEpoch: 3}
	}
	logs := []router.Log{
		{Partition: partition(0), TopicID: now, Start: 10, End: 20, Group: 12, AtTime: 14},
		{Partition: partition(1), TopicID: now, Start: 0, End: 5, Group: -1, AtTime: 5},
	}
	healthy := []router.Position{at(0, now, 15), at(1, now, 5)}
	recreated := []router.Position{at(0, was, 15), at(1, was, 5), at(2, was, 9)}
	for _, c := range []struct {
		name, to  string
		old       []router.Position
		onlyFirst bool
		want      string // offset, skipped and repeated of each position, or a part of the error
	}{
		{"earliest", "earliest", healthy, false, "10 0 5, 0 0 5, repeats"},
		{"latest", "latest", healthy, false, "20 5 0, 5 0 0, "},
		{"time", "10m ago", healthy, false, "14 0 1, 5 0 0, repeats"},
		{"one partition", "20", healthy, true, "20 5 0, 5 0 0, "},
		{"group", "group", healthy, true, "12 0 3, 5 0 0, repeats"},
		{"list", " t/0=10, t/01=5", healthy, false, "10 0 5, 5 0 0, repeats"},
		{"deleted records", "earliest", []router.Position{at(0, now, 4), at(1, now, 5)}, true, "10 6 0, 5 0 0, "},
		{"lost tail", "latest", []router.Position{at(0, now, 25), at(1, now, 5)}, true, "20 0 0, 5 0 0, "},
		{"new partition", "latest", healthy[:1], false, "20 5 0, 5 5 0, "},
		{"re-created", "earliest", recreated, false, "10 0 0, 0 0 0, repeats"},
		{"re-created, at the end", "latest", recreated, false, "20 0 0, 5 0 0, "},
		{"part of a re-created topic", "latest", recreated, true, "error: t/1 of ingress in: the topic was re-created"},
		{"missing partition", "latest", append(healthy[:2:2], at(2, now, 1)), false, "error: t/2 of ingress in: it does not exist"},
		{"no group offset", "group", healthy, false, "error: t/1 of ingress in: the consumer group has no offset"},
		{"before the start", "9", healthy, true, "error: t/0 of ingress in: offset 9 is outside"},
		{"after the end", "21", healthy, true, "error: t/0 of ingress in: offset 21 is outside"},
		{"one offset for two", "5", healthy, false, "error: one offset cannot apply to 2"},
		{"incomplete list", "t/0=10", healthy, false, "error: t/1 of ingress in: no offset is given"},
		{"unknown name", "t/0=10,u/0=1", healthy, true, "error: u/0: there is no such partition"},
		{"twice", "t/0=10,t/00=11", healthy, true, "error: the offsets list t/0 twice"},
		{"negative", "t/0=-1", healthy, true, `error: "t/0=-1" is not`},
		{"misspelled", "lastest", healthy, true, `error: "lastest" is not a position`},
	} {
		table := Compare(c.old, logs)
		choice, err := ParseChoice(c.to)
		if err == nil {
			err = table.Choose(choice, func(r *offsetplan.Row) bool { return !c.onlyFirst || r.Partition == 0 })
		}
		if err != nil {
			if got := "error: " + err.Error(); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
			continue
		}
		got := ""
		for i, p := range table.Positions() {
			got += fmt.Sprintf("%d %d %d, ", p.Offset, table[i].Skipped, table[i].Repeated)
			if chosen := table[i].New != nil; p.TopicID != now || chosen != (p.LeaderEpoch == -1) {
				t.Errorf("%s: position %+v has a wrong topic ID or leader epoch", c.name, p)
			}
		}
		if len(table.Repeating()) > 0 {
			got += "repeats"
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
