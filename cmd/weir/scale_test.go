package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAPlanNamesTheKeyGroupsThatMove(t *testing.T) {
	move := jobmanager.MoveView{First: 64, Last: 127, From: "tm1", To: "tm2", Bytes: 12_345_678}
	many := &jobmanager.PlanView{}
	for range shownMoves + 3 {
		many.Moves = append(many.Moves, move)
	}
	for _, c := range []struct {
		view jobmanager.DeployedView
		want string // the end of what is printed
	}{
		{jobmanager.DeployedView{}, ""},
		{jobmanager.DeployedView{Waiting: "slots: 4 slots needed"}, "waiting for  slots: 4 slots needed\n"},
		{jobmanager.DeployedView{Plan: &jobmanager.PlanView{Stays: 2000, Moves: []jobmanager.MoveView{move}}},
			"state stays  2.0 kB\nstate moves  12.3 MB of key groups 64 to 127, from tm1 to tm2\n"},
		{jobmanager.DeployedView{Plan: many}, "and 3 more ranges, which --output json lists\n"},
	} {
		var out bytes.Buffer
		s := &shell{out: &out, output: "table"}
		if err := s.show(nil, func(t *table) { moveRows(t, &c.view) }); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(out.String(), c.want) || c.want == "" && out.Len() > 0 {
			t.Errorf("got %q, want %q", &out, c.want)
		}
	}
}
