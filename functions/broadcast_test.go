package functions_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

// declaring describes functions that each have a state "rules" of some type.
func declaring(rules map[string]string) *functions.Description {
	d := &functions.Description{}
	for _, name := range []string{"broadcast", "impression", "click"} {
		if kind, ok := rules[name]; ok {
			namespace := "ads"
			if name == "broadcast" {
				namespace = "weir"
			}
			d.Functions = append(d.Functions, functions.FunctionSpec{
				Type: functions.TypeName{Namespace: namespace, Name: name}, States: []functions.StateSpec{{Name: "rules", Type: kind}},
			})
		}
	}
	return d
}

func TestABroadcastStateIsOneForAllFunctions(t *testing.T) {
	job := func(rules map[string]string) *functions.Job {
		return &functions.Job{Modules: []functions.Module{{Description: declaring(rules)}}}
	}
	const shared = "broadcast[string]json"
	both := job(map[string]string{"impression": shared, "click": shared})
	dictionary := new(functions.Dictionary).Extend(both)
	rules := functions.StateKey{Function: functions.TypeName{Namespace: "weir", Name: "broadcast"}, State: "rules"}
	same(t, dictionary.States, []functions.StateKey{rules})
	same(t, functions.Dropped(both, job(map[string]string{"click": shared})), []functions.StateKey{})
	same(t, functions.Dropped(both, job(nil)), []functions.StateKey{rules})

	old := job(map[string]string{"impression": shared})
	for _, next := range []map[string]string{{"click": "broadcast[string]int64"}, {"impression": "map[string]json"}} {
		if err := new(functions.Dictionary).Compatible(old, job(next)); err == nil || !strings.Contains(err.Error(), `state "rules"`) {
			t.Errorf("%v: %v", next, err)
		}
	}
}

func TestABroadcastStateThatFunctionsDoNotAgreeUponIsRefused(t *testing.T) {
	for _, c := range []struct {
		rules map[string]string
		want  string
	}{
		{map[string]string{"impression": "broadcast[string]json", "click": "broadcast[int64]json"},
			`state "rules" is broadcast[string]json in function ads/impression, but broadcast[int64]json in function ads/click`},
		{map[string]string{"impression": "broadcast[json]json"}, `is broadcast[json]json; map keys must be string or int64`},
		{map[string]string{"impression": "int64", "broadcast": "int64"}, `weir/broadcast is reserved for shared state`},
	} {
		err := parsed(t, billing, nil).Bind([]*functions.Description{declaring(c.rules)})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got\n%v\nwant\n%s", c.rules, err, c.want)
		}
	}
}

func TestEveryKeyGroupHasACopy(t *testing.T) {
	for _, groups := range []int{1, 16, functions.DefaultKeyGroups, functions.MaxKeyGroups} {
		keys := functions.CopyKeys(groups)
		for group, key := range keys {
			if got := functions.GroupOf(functions.Hash(key), groups); int(got) != group {
				t.Fatalf("of %d key groups %d has its copy at %q, which is in %d", groups, group, key, got)
			}
		}
	}
	// Copies are found again where earlier versions of Weir have put them.
	same(t, functions.CopyKeys(4), [][]byte{[]byte("0"), []byte("4"), []byte("9"), []byte("2")})
}
