package weirtest_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

type player struct{ Name string }

var players = weir.UnionList[player]("players")

// field makes some players those of a team, and replies with the first three that it finds of all teams.
func field(c *weir.Call, names string) error {
	var team []player
	for name := range strings.FieldsSeq(names) {
		team = append(team, player{name})
	}
	players.Set(c, team...)
	if len(team) > 2 {
		return errors.New("a team has two players")
	}
	var found []string
	for team, p := range players.All(c) {
		if found = append(found, team+"/"+p.Name); len(found) == 3 {
			break
		}
	}
	return c.ReplyString(fmt.Sprint(found))
}

func TestEveryKeyFindsWhatEachHasLastGivenToAUnionList(t *testing.T) {
	h := weirtest.New(t)
	for i, step := range []struct{ key, names, want string }{
		{"red", "bob ann", "[]"},
		{"blue", "eve dan", "[red/bob red/ann]"},
		{"red", "x y z", ""},
		{"blue", "joe", "[blue/eve blue/dan red/bob]"},
		{"green", "kim", "[blue/joe red/bob red/ann]"},
		{"green", "", "[blue/joe green/kim red/bob]"},
	} {
		if got := h.Invoke("game/field", step.key, step.names).String(); got != step.want {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
	if got, want := weirtest.Union(h, players), (map[string][]player{"red": {{"bob"}, {"ann"}}, "blue": {{"joe"}}}); !reflect.DeepEqual(got, want) {
		t.Errorf("players %v, want %v", got, want)
	}
}
